package worker

import (
	"context"
	"fmt"
	"io"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// agreeWords is the number of words that each rank contributes to the agreement: 1 if it
// has a state, the state's epoch, step, attempt and edition, and how many of the last steps it has
// measured.
const agreeWords = 6

// agree brings all ranks to the same state: the most advanced one, from the lowest rank
// that has it. One sum over the ring, to which each rank contributes only its own words,
// tells every rank what all have. So all take the same decision without a leader. Ranks
// that are behind copy the state. The comparison of all replicas that follows is also the
// barrier: no rank takes a step, which would change the state that others still copy.
//
// A rank that is ahead used the same sums that the others missed, so every rank has
// contributed to the state that all adopt.
func (g *generation) agree(ctx context.Context) error {
	best, source, err := g.furthest(ctx)
	if err != nil {
		return err
	}
	floor := positionOf(g.assignment.GetCheckpoint().GetCursor())
	switch {
	case source < 0 && floor != position{}:
		return &brokenError{err: fmt.Errorf("no member has a state of job %s; workers %v have its checkpoint at %s: start one of them",
			g.task.job, g.assignment.Checkpoint.WorkerIds, floor)}
	case source >= 0 && best.compare(floor) < 0:
		return &brokenError{err: fmt.Errorf("the members of job %s have only a state at %s; workers %v have its checkpoint at %s: start one of them",
			g.task.job, best, g.assignment.Checkpoint.WorkerIds, floor)}
	case source < 0:
		g.replica.start()
	case source == g.rank:
		withdraw, err := g.offer()
		if err != nil {
			return err
		}
		defer withdraw()
	case !g.replica.held || g.replica.at != best:
		if err := g.copyFrom(ctx, source, best); err != nil {
			return err
		}
	}
	if err := g.compareReplicas(ctx); err != nil {
		return err
	}
	g.log.Info("generation started", zap.Stringer("at", g.replica.at), zap.Int("rank", g.rank), zap.Int("size", len(g.members)))
	return nil
}

// furthest returns the highest position of all ranks, and the lowest rank that has it. The
// rank is -1 if none has a state. Of those that have it, the one that measured most steps speaks.
func (g *generation) furthest(ctx context.Context) (best position, source int, err error) {
	words := make([]int32, agreeWords*len(g.members))
	if r := g.replica; r.held {
		copy(words[agreeWords*g.rank:], []int32{1, int32(r.at.Epoch), int32(r.at.Step), int32(r.at.Attempt), int32(r.at.Edition), int32(g.reporter.measured(g.task, r.at))})
	}
	if err := g.ring.SumInt32(ctx, words); err != nil {
		return best, -1, broken(g.members, fmt.Errorf("agree on the position: %w", err))
	}
	source = -1
	speaker := 0
	for rank := range g.members {
		w := words[agreeWords*rank:]
		at := position{Epoch: int(w[1]), Step: int(w[2]), Attempt: int(w[3]), Edition: int(w[4])}
		if w[0] == 1 && (source < 0 || at.compare(best) > 0) {
			best, source, speaker = at, rank, rank
		} else if w[0] == 1 && at == best && w[5] > words[agreeWords*speaker+5] {
			speaker = rank
		}
	}
	g.speaks = g.rank == speaker
	return best, source, nil
}

func (g *generation) wanted(at position) *pb.FetchStateRequest {
	return &pb.FetchStateRequest{JobId: g.task.job, Generation: g.assignment.Generation, Cursor: at.cursor()}
}

// offer lets other ranks copy the replica's state, which must not change until withdraw is called.
func (g *generation) offer() (withdraw func(), err error) {
	state, err := g.replica.view(g.task)
	if err != nil {
		return nil, err
	}
	size, err := state.Size()
	if err != nil {
		return nil, err
	}
	return g.publish(g.wanted(g.replica.at), size, func(to io.Writer) error {
		_, _, err := checkpoint.Encode(to, state)
		return err
	}), nil
}

// copyFrom replaces the replica's state by that of another rank. A state that the replica holds is overwritten
// only when the whole transfer has succeeded: if the source is lost, it may be the most advanced one left.
func (g *generation) copyFrom(ctx context.Context, source int, at position) error {
	who := g.members[source]
	var state *checkpoint.State
	err := g.fetch(ctx, who.Address, g.wanted(at), g.replica.held, func(from io.Reader) (err error) {
		state, err = g.replica.decoder(g.task)(from)
		return err
	})
	if err != nil {
		return &brokenError{suspect: who.WorkerId, err: fmt.Errorf("copy the state at %s from worker %s (%s): %w", at, who.WorkerId, who.Address, err)}
	}
	if err := g.replica.restore(g.task, state); err != nil {
		return &brokenError{suspect: who.WorkerId, err: fmt.Errorf("state from worker %s (%s): %w", who.WorkerId, who.Address, err)}
	}
	if g.replica.at != at {
		return &brokenError{suspect: who.WorkerId, err: fmt.Errorf("the state from worker %s (%s) is at %s, want %s", who.WorkerId, who.Address, g.replica.at, at)}
	}
	g.log.Info("state copied", zap.String("from", who.WorkerId), zap.Stringer("at", at), zap.Int64("bytes", bytesOf(state.Tensors)))
	return nil
}
