package worker

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A supervised job pauses after each epoch's evaluation, and after selected steps (see callbacks.go), until its client
// decides whether to continue or stop:
//
//	client --Poll, Weights--> leader --> rank 0 --all-gather, every second--> the other ranks
//
// The training state changes only after the decision. If the ring breaks during the pause, the next ring simply pauses
// at the same point. Only the client remembers its decisions, and it repeats the latest one in every poll.

// maxClientSilence is how long a paused job waits for a poll from its client before it fails. Time during which rank 0
// has no leader does not count. The leader polls on the client's behalf, and suspends a job whose
// client has gone away.
const maxClientSilence = 10 * time.Minute

// These are the values that the ranks all-gather while a job waits for its client's decision.
const (
	undecided = iota
	// clientLives means that the client has not decided yet, but is presumed to be alive. Either it has polled
	// recently, or there is no leader through which it could poll.
	clientLives
	goOn
	halt
	rankLeaves
)

// supervision passes results and decisions between a job's client and the training goroutine. The goroutine publishes a
// result and waits, and the client's polls fetch the result and bring back the decision to continue or stop.
type supervision struct {
	pb.UnimplementedSupervisionServer
	hasLeader func() bool

	mu sync.Mutex // guards the fields below
	// last is the poll with the client's latest decision, or nil.
	last *pb.PollEpochRequest
	// polled is true if the client has polled since the last time that supervision.decision checked.
	polled bool
	job    string
	// waiting is the result that awaits the client's decision, or nil.
	waiting *pb.EpochResult
	changed chan struct{} // closed and replaced whenever the fields above change
}

func newSupervision(hasLeader func() bool) *supervision {
	return &supervision{hasLeader: hasLeader, changed: make(chan struct{})}
}

func (s *supervision) change(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
	close(s.changed)
	s.changed = make(chan struct{})
}

// forget drops the client's last decision. The job may later return to this worker at an earlier epoch and with another
// client, to which the decision does not apply. s may be nil.
func (s *supervision) forget() {
	if s != nil {
		s.change(func() { s.last = nil })
	}
}

// await blocks until the given condition is true, or for at most pollInterval. It checks the condition with s.mu held,
// once at the start and again whenever the fields of s change.
func (s *supervision) await(ctx context.Context, done func() bool) {
	ctx, cancel := context.WithTimeout(ctx, pollInterval)
	defer cancel()
	for {
		s.mu.Lock()
		ok, changed := done(), s.changed
		s.mu.Unlock()
		if ok {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// Poll implements the Supervision gRPC service, through which the leader forwards the client's polls. It records the
// client's decision, and waits briefly for a result that the client has not decided on yet.
func (s *supervision) Poll(ctx context.Context, r *pb.PollEpochRequest) (*pb.PollEpochResponse, error) {
	s.change(func() {
		s.polled = true
		late := cmp.Or(cmp.Compare(r.Decided, s.last.GetDecided()), cmp.Compare(r.DecidedStep, s.last.GetDecidedStep())) < 0
		if r.JobId != s.last.GetJobId() || !late {
			s.last = r
		}
	})
	answer := &pb.PollEpochResponse{}
	s.await(ctx, func() bool {
		if s.job == r.JobId && s.waiting != nil && decisionOn(r, s.waiting) == undecided {
			answer.Epoch = s.waiting
		}
		return answer.Epoch != nil
	})
	return answer, nil
}

// decisionOn returns what the client's poll has decided about a given epoch or step result: to continue (goOn), to stop
// (halt), or nothing yet (undecided).
func decisionOn(r *pb.PollEpochRequest, e *pb.EpochResult) uint64 {
	// The client's poll says which result it answers in its fields Decided and DecidedStep. Compute the values that
	// these fields would have for result e, so that they can be compared.
	epochs, step := e.Epoch+1, int64(0)
	if e.Partial {
		epochs, step = e.Epoch, e.GlobalStep
	}

	switch order := cmp.Or(cmp.Compare(r.Decided, epochs), cmp.Compare(r.DecidedStep, step)); {
	case order < 0:
		return undecided
	case order == 0 && r.Stop:
		return halt
	}
	return goOn
}

// decision waits up to pollInterval for the client to decide whether the paused job continues. It returns goOn or halt
// if the client has decided. Otherwise it returns clientLives if the client seems to be alive, and undecided if it has
// been silent.
func (s *supervision) decision(ctx context.Context) (word uint64) {
	s.await(ctx, func() bool {
		if s.last.GetJobId() != s.job {
			return false
		}
		if decided := decisionOn(s.last, s.waiting); decided != undecided {
			word = decided
		} else if s.polled {
			word, s.polled = clientLives, false
		}
		return word > clientLives
	})
	if word == undecided && !s.hasLeader() {
		return clientLives
	}
	return word
}

// awaitClient offers a result to the job's client, and pauses all ranks until the client has decided whether to
// continue. It returns true if the client stops the job.
func (g *generation) awaitClient(ctx, softStop context.Context, result *pb.EpochResult) (stop bool, err error) {
	defer g.times.Enter(g.times.Enter(timeline.Idle))
	began := time.Now()
	// Exclude the wait from the training time that schedules checkpoints.
	defer func() { g.poller.ended = g.poller.ended.Add(time.Since(began)) }()
	if g.rank == 0 {
		defer g.showEpoch(result)()
	}
	for silence := time.Duration(0); silence < maxClientSilence; silence += pollInterval {
		word, err := g.shareDecision(ctx, softStop)
		if err != nil || word > clientLives {
			return word == halt, err
		}
		if word == clientLives {
			silence = 0
		}
	}
	// The client has been silent for too long. Save a checkpoint before failing the job, so that it can be resumed.
	if err := g.checkpoint(ctx); err != nil {
		return false, err
	}
	if err := g.synced(ctx); err != nil {
		return false, err
	}
	return false, fmt.Errorf("the job stopped after step %d, because your program's callback did not answer for %s. Check that your "+
		"program is still running and connected, and that the leader can reach worker %s (see the leader's log). To continue the job "+
		"without the callback, run `lockstep resume`",
		result.GlobalStep, maxClientSilence, g.members[0].WorkerId)
}

// shareDecision has rank 0 wait up to pollInterval for the client's decision, and shares the outcome with all ranks. It
// returns an error if any rank is leaving the ring.
func (g *generation) shareDecision(ctx, softStop context.Context) (word uint64, err error) {
	g.reporter.work.advance()
	if g.rank == 0 {
		g.reporter.work.pause()
		word = g.supervision.decision(softStop)
		g.reporter.work.resume()
	}
	leaves := context.Cause(softStop)
	if leaves != nil {
		word = rankLeaves
	}
	all, err := g.allGather(ctx, word)
	if err != nil {
		return undecided, err
	}
	if rank := slices.Index(all[0], rankLeaves); rank >= 0 && leaves == nil {
		leaves = &brokenError{err: fmt.Errorf("training was interrupted, because worker %s is leaving the job at %s",
			g.members[rank].WorkerId, g.replica.at)}
	}
	return all[0][0], leaves
}

// showEpoch offers the current weights and the result of an epoch, which may be unfinished, to the client, until the
// returned function is called. If the client has asked for them, it adds the optimizer state, the order of the
// remaining records and the losses of single steps.
func (g *generation) showEpoch(result *pb.EpochResult) (withdraw func()) {
	l := g.replica.learner
	tensors := evaluatedTensors(l.ParamTensors(), l.Checkpoint())
	if g.assignment.WithOptimizer {
		tensors = append(tensors, slotTensors(l)...)
	}

	wanted := g.assignment.StepCallbacks
	if wanted.GetWithOrder() && result.Partial && g.task.remaining != nil {
		records := g.task.remaining(g.replica.at)
		tensors = append(tensors, nn.Tensor{Name: remainingRecords, Shape: []int{len(records)}, I32: records})
	}
	if wanted.GetWithLosses() {
		result.Points, g.shown = g.reporter.pointsAfter(g.shown), result.GlobalStep
	}
	return g.showTensors(result, tensors)
}

// showTensors offers a result and tensors to the client, until the returned function is called. The leader downloads
// the tensors with the same RPC that ranks use to copy a training state. That RPC takes a generation (ring) number, so
// the tensors are published under the number 0, which no ring uses.
func (g *generation) showTensors(result *pb.EpochResult, tensors []nn.Tensor) (withdraw func()) {
	at := &pb.Cursor{Epoch: result.Epoch}
	if result.Partial {
		at.Step = result.GlobalStep
	}

	s, trained := g.supervision, tensorsOf(tensors)
	unpublish := g.publish(&pb.FetchStateRequest{JobId: g.task.job, Cursor: at}, disk.BytesOf(trained),
		func(to io.Writer) error { return safetensors.Write(to, trained, nil) })
	s.change(func() { s.job, s.waiting = g.task.job, result })
	return func() {
		s.change(func() { s.waiting = nil })
		unpublish()
	}
}

// evaluatedTensors selects the model's tensors from the tensors of a checkpoint. If the trainer keeps a moving average
// of a parameter, the average is returned instead, because the evaluation used it.
func evaluatedTensors(model, checkpoint []nn.Tensor) (all []nn.Tensor) {
	state := map[string]nn.Tensor{}
	for _, t := range checkpoint {
		state[t.Name] = t
	}
	for _, m := range model {
		if t, ok := state[m.Name]; ok {
			all = append(all, t)
			// Remove the model's tensors from the map, so that a layer named "mean" is not mistaken for a moving
			// average below.
			delete(state, m.Name)
		}
	}
	for i, t := range all {
		if average, ok := state["mean."+t.Name]; ok {
			average.Name = t.Name
			all[i] = average
		}
	}
	return all
}

// haltedAt returns the global step after which the client stopped the job early, or 0 if the client has not stopped it.
func (r *replica) haltedAt() int {
	if n := len(r.history); n > 0 && r.history[n-1].Halted {
		return r.history[n-1].GlobalStep
	}
	return 0
}
