package worker

import (
	"context"
	"fmt"
	"io"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// agreeWords is the number of int32 values that each rank contributes when the ranks compare their training states. In
// order, the values are:
//
//   - 1 if the rank has a training state, and 0 otherwise
//   - the state's epoch, step, attempt and edition (numerics version)
//   - the number of recent steps for which the rank has metrics
const agreeWords = 6

// agree brings all ranks to the most advanced training state that any of them has.
//
// Each rank writes its position into its own slots of a vector, and one all-reduce gives the whole vector to every
// rank. All ranks therefore reach the same decision without a leader. Ranks that are behind then copy the state (see
// chain). The final comparison of all states also acts as a barrier: no rank may take a step while others are still
// copying its state.
//
// It is safe to adopt the state of a rank that is ahead. That rank got ahead by completing an all-reduce to which all
// ranks had contributed. The others merely did not receive the result.
func (g *generation) agree(ctx context.Context) error {
	best, holders, behind, err := g.furthest(ctx)
	if err != nil {
		return err
	}
	// Training must not restart from a state older than the job's last checkpoint.
	floor := positionOf(g.assignment.GetCheckpoint().GetCursor())
	switch {
	case len(holders) == 0 && floor != position{}:
		return &brokenError{err: fmt.Errorf("job %s cannot continue, because none of its current workers has its training state. Start one of the workers %v, which have its checkpoint at %s",
			g.task.job, g.assignment.Checkpoint.WorkerIds, floor)}
	case len(holders) > 0 && best.compare(floor) < 0:
		return &brokenError{err: fmt.Errorf("job %s cannot continue, because its current workers have only an outdated training state, "+
			"from %s. Start one of the workers %v, which have its latest checkpoint, from %s",
			g.task.job, best, g.assignment.Checkpoint.WorkerIds, floor)}
	case len(holders) == 0:
		g.replica.start()
		// If the job evaluates its initial weights, the new training state is not valid until evaluateStart has added
		// that result.
		g.replica.held = !g.task.evaluatesStart
	default:
		withdraw, err := g.share(ctx, best, holders, behind)
		defer withdraw()
		if err != nil {
			return err
		}
	}
	if err := g.compareReplicas(ctx); err != nil {
		return err
	}
	g.log.Info("generation started", zap.Stringer("at", g.replica.at), zap.Int("rank", g.rank), zap.Int("size", len(g.members)))
	return nil
}

// share does this rank's part in copying the most advanced training state to the ranks that are behind. This rank may
// serve the state, download it, or do both. The two lists hold the ranks that have the state and the ranks that need
// it.
//
// The caller must call the returned function once all ranks have the state, and also after an error.
func (g *generation) share(ctx context.Context, at position, holders, behind []int) (withdraw func(), err error) {
	through, withdraw := func(r io.Reader) io.Reader { return r }, func() {}
	source, copied := chain(holders, behind, g.rank)
	switch {
	case source < 0 && copied:
		return g.offer()
	case source < 0:
		return withdraw, nil
	case copied:
		through, withdraw = g.relay(ctx, at)
	}
	return withdraw, g.copyFrom(ctx, source, at, through)
}

// furthest exchanges how far each rank's training state has advanced. It returns the most advanced position, the ranks
// whose state is at that position, and the remaining ranks.
//
// It also chooses the rank that reports progress: of the most advanced ranks, the one that has metrics for the most
// steps.
func (g *generation) furthest(ctx context.Context) (best position, holders, behind []int, err error) {
	words := make([]int32, agreeWords*len(g.members))
	if r := g.replica; r.held {
		copy(words[agreeWords*g.rank:], []int32{1, int32(r.at.Epoch), int32(r.at.Step), int32(r.at.Attempt), int32(r.at.Edition), int32(g.reporter.measured(g.task, r.at))})
	}
	if err := g.ring.SumInt32(ctx, words); err != nil {
		return best, nil, nil, broken(g.members, fmt.Errorf("the workers could not agree on the step to continue from: %w", err))
	}
	if g.allowStripes != nil {
		g.allowStripes()
	}

	// Every rank now has the same vector, so all ranks reach the same result.
	reportingRank := 0
	for rank := range g.members {
		w := words[agreeWords*rank:]
		at := position{Epoch: int(w[1]), Step: int(w[2]), Attempt: int(w[3]), Edition: int(w[4])}
		switch {
		case w[0] == 1 && (len(holders) == 0 || at.compare(best) > 0):
			best, reportingRank, behind, holders = at, rank, append(behind, holders...), []int{rank}
		case w[0] == 1 && at == best:
			holders = append(holders, rank)
			if w[5] > words[agreeWords*reportingRank+5] {
				reportingRank = rank
			}
		default:
			behind = append(behind, rank)
		}
	}
	g.reportsProgress = g.rank == reportingRank
	return best, holders, behind, nil
}

func (g *generation) wanted(at position) *pb.FetchStateRequest {
	return &pb.FetchStateRequest{JobId: g.task.job, Generation: g.assignment.Generation, Cursor: at.cursor()}
}

// offer lets other ranks download this rank's training state. The state must not change until the returned function has
// been called, which withdraws the offer.
func (g *generation) offer() (withdraw func(), err error) {
	state, err := g.replica.view(g.task)
	if err != nil {
		return func() {}, err
	}
	size, err := state.Size()
	if err != nil {
		return func() {}, err
	}
	return g.publish(g.wanted(g.replica.at), size, func(to io.Writer) error {
		_, _, err := checkpoint.Encode(to, state)
		return err
	}), nil
}

// copyFrom replaces this rank's training state with a download from another rank, the source. An existing state is
// overwritten only after the whole transfer has succeeded. If the source fails midway, this rank's own state may be the
// most advanced one left.
func (g *generation) copyFrom(ctx context.Context, source int, at position, through func(io.Reader) io.Reader) error {
	who := g.members[source]
	var state *checkpoint.State
	g.reporter.work.pause()
	err := g.fetch(ctx, who, g.wanted(at), g.replica.held, through, func(from io.Reader) (err error) {
		state, err = g.replica.decoder(g.task)(from)
		return err
	})
	g.reporter.work.resume()
	if err != nil {
		failure := &brokenError{err: fmt.Errorf("cannot copy the training state at %s from worker %s (%s): %w", at, who.WorkerId, who.Address, err)}
		// Blame the rank that was to send the state, unless it replied with FailedPrecondition. That reply means that
		// the rank is alive, but has left the ring or could not get the state itself.
		if status.Code(err) != codes.FailedPrecondition {
			failure.suspect = who.WorkerId
		}
		return failure
	}
	if err := g.replica.restore(g.task, state); err != nil {
		return &brokenError{suspect: who.WorkerId, err: fmt.Errorf("cannot load the training state from worker %s (%s): %w", who.WorkerId, who.Address, err)}
	}
	if g.replica.at != at {
		return &brokenError{suspect: who.WorkerId, err: fmt.Errorf("the training state from worker %s (%s) is at %s, but it should be at %s", who.WorkerId, who.Address, g.replica.at, at)}
	}
	g.log.Info("state copied", zap.String("from", who.WorkerId), zap.Stringer("at", at), zap.Int64("bytes", disk.BytesOf(state.Tensors)))
	return nil
}
