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

// A supervised job waits after the evaluation of each epoch, and after some steps (callbacks.go), until its client
// lets it go on, or stops it:
//
//	client --Poll, Weights--> leader --> rank 0 --all-gather, every second--> the other ranks
//
// The replica changes only afterwards, so a later generation simply arrives at the same point. Only the
// client remembers its decisions, and repeats the last in every poll.

// maxClientSilence is how long a job waits without a poll while rank 0 has a leader. Leaders poll by themselves
// since 0.8, and suspend a job whose client is away.
const maxClientSilence = 10 * time.Minute

// What a rank says while the job waits.
const (
	undecided   = iota
	clientLives // undecided, but it has polled, or there is no leader to pass a poll on
	goOn
	halt
	rankLeaves
)

// supervision connects the polls of a client with the generation that waits for it.
type supervision struct {
	pb.UnimplementedSupervisionServer
	hasLeader func() bool

	mu      sync.Mutex           // guards what follows
	last    *pb.PollEpochRequest // may be nil
	polled  bool                 // since the last call of decision
	job     string
	waiting *pb.EpochResult // of job; may be nil
	changed chan struct{}   // closed and replaced by change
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

// forget drops the last decision, because the job may return at an earlier epoch, with another client. s may be nil.
func (s *supervision) forget() {
	if s != nil {
		s.change(func() { s.last = nil })
	}
}

// await calls done with the lock after each change, until it returns true or pollInterval has passed.
func (s *supervision) await(ctx context.Context, done func() bool) {
	ctx, cancel := context.WithTimeout(ctx, pollInterval)
	defer cancel()
	for {
		s.mu.Lock()
		ok, changed := done(), s.changed
		if s.mu.Unlock(); ok {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// Poll implements the service Supervision for the leader.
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
		if s.job == r.JobId && s.waiting != nil && wordOf(r, s.waiting) == undecided {
			answer.Epoch = s.waiting
		}
		return answer.Epoch != nil
	})
	return answer, nil
}

// wordOf returns what a poll says about a result that waits.
func wordOf(r *pb.PollEpochRequest, e *pb.EpochResult) uint64 {
	epochs, step := e.Epoch+1, int64(0) // as in the poll that answers it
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

// decision waits a moment for the decision on the result that waits.
func (s *supervision) decision(ctx context.Context) (word uint64) {
	s.await(ctx, func() bool {
		if s.last.GetJobId() != s.job {
			return false
		}
		if decided := wordOf(s.last, s.waiting); decided != undecided {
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

// awaitClient shows a result to the client of a supervised job, and returns whether that stops the job.
func (g *generation) awaitClient(ctx, softStop context.Context, result *pb.EpochResult) (stop bool, err error) {
	defer g.times.Enter(g.times.Enter(timeline.Idle))
	began := time.Now()
	defer func() { g.poller.ended = g.poller.ended.Add(time.Since(began)) }() // this was no training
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
	if err := g.checkpoint(ctx); err != nil {
		return false, err
	}
	if err := g.synced(ctx); err != nil {
		return false, err
	}
	return false, fmt.Errorf("after step %d, nothing was heard from the job's callback for %s: its program has ended or is cut off, "+
		"or the leader cannot reach worker %s, as its log then says; `lockstep resume` continues the job without the callback",
		result.GlobalStep, maxClientSilence, g.members[0].WorkerId)
}

// shareDecision tells all ranks what rank 0 hears within pollInterval. It returns an error if one of them leaves.
func (g *generation) shareDecision(ctx, softStop context.Context) (word uint64, err error) {
	if g.reporter.work.advance(); g.rank == 0 {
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
		leaves = &brokenError{err: fmt.Errorf("worker %s leaves at %s", g.members[rank].WorkerId, g.replica.at)}
	}
	return all[0][0], leaves
}

// showEpoch offers the results and the weights of an epoch, and the optimizer's state if the client wants that.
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

// showTensors offers results and tensors to the client. The leader fetches the tensors as the state of generation 0, which no ring has.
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

// evaluatedTensors returns the tensors of a checkpoint that belong to the model. Moving averages replace their
// parameters, because the evaluation has measured them.
func evaluatedTensors(model, checkpoint []nn.Tensor) (all []nn.Tensor) {
	state := map[string]nn.Tensor{}
	for _, t := range checkpoint {
		state[t.Name] = t
	}
	for _, m := range model {
		if t, ok := state[m.Name]; ok {
			all = append(all, t)
			delete(state, m.Name) // a layer may be named mean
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

// haltedAt returns the step after which the client has stopped the job before its end, or 0.
func (r *replica) haltedAt() int {
	if n := len(r.history); n > 0 && r.history[n-1].Halted {
		return r.history[n-1].GlobalStep
	}
	return 0
}
