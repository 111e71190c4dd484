package worker

import (
	"context"
	"fmt"
	"io"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// agreeWords is the number of words that each rank contributes to the agreement: 1 if it
// has a state, the state's epoch, step, attempt and edition, and how many of the last steps it has
// measured.
const agreeWords = 6

// releaseVote is added to the last word of every rank by each rank of release 0.9 or later. It exceeds reporterPoints, so
// the sum counts those ranks. Release 0.8 only compares these words with each other, and so does not notice it.
const releaseVote = 1 << 16

// stagesVote is added likewise by each rank of release 0.10 or later, which can gather Muon's updates in stages. The sum of
// these votes stays below releaseVote, so release 0.9 does not notice it.
const stagesVote = 1

// agree brings all ranks to the same state: the most advanced one.
// One sum over the ring, to which each rank contributes only its own words,
// tells every rank what all have. So all take the same decision without a leader. Ranks
// that are behind copy the state (see chain). The comparison of all replicas that follows is also the
// barrier: no rank takes a step, which would change the state that others still copy.
//
// A rank that is ahead used the same sums that the others missed, so every rank has
// contributed to the state that all adopt.
func (g *generation) agree(ctx context.Context) error {
	best, holders, behind, err := g.furthest(ctx)
	if err != nil {
		return err
	}
	floor := positionOf(g.assignment.GetCheckpoint().GetCursor())
	switch {
	case len(holders) == 0 && floor != position{}:
		return &brokenError{err: fmt.Errorf("no member has a state of job %s; workers %v have its checkpoint at %s: start one of them",
			g.task.job, g.assignment.Checkpoint.WorkerIds, floor)}
	case len(holders) > 0 && best.compare(floor) < 0:
		return &brokenError{err: fmt.Errorf("the members of job %s have only a state at %s; workers %v have its checkpoint at %s: start one of them",
			g.task.job, best, g.assignment.Checkpoint.WorkerIds, floor)}
	case len(holders) == 0:
		g.replica.start()
		g.replica.held = !g.task.evaluatesStart // see evaluateStart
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

// share takes this rank's part in passing on the state at a position. The caller must call withdraw when all
// ranks have the state, and after an error.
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

// furthest returns the highest position of all ranks, the ranks that have it, and the others. Of
// those that have it, the one that measured most steps speaks. It also enables what earlier releases lack, if no rank runs those.
func (g *generation) furthest(ctx context.Context) (best position, holders, behind []int, err error) {
	words := make([]int32, agreeWords*len(g.members))
	if r := g.replica; r.held {
		copy(words[agreeWords*g.rank:], []int32{1, int32(r.at.Epoch), int32(r.at.Step), int32(r.at.Attempt), int32(r.at.Edition), int32(g.reporter.measured(g.task, r.at))})
	}
	own := &words[agreeWords*g.rank+5]
	measured := *own
	for rank := range g.members {
		words[agreeWords*rank+5] += releaseVote + stagesVote
	}
	if err := g.ring.SumInt32(ctx, words); err != nil {
		return best, nil, nil, broken(g.members, fmt.Errorf("agree on the position: %w", err))
	}
	g.withRelease08 = int(words[5]/releaseVote) != len(g.members)
	g.stages = int((*own-measured)%releaseVote) == len(g.members)
	if !g.withRelease08 && g.allowStripes != nil {
		g.allowStripes()
	}

	speaker := 0
	for rank := range g.members {
		w := words[agreeWords*rank:]
		at := position{Epoch: int(w[1]), Step: int(w[2]), Attempt: int(w[3]), Edition: int(w[4])}
		switch {
		case w[0] == 1 && (len(holders) == 0 || at.compare(best) > 0):
			best, speaker, behind, holders = at, rank, append(behind, holders...), []int{rank}
		case w[0] == 1 && at == best:
			if holders = append(holders, rank); w[5] > words[agreeWords*speaker+5] {
				speaker = rank
			}
		default:
			behind = append(behind, rank)
		}
	}
	g.speaks = g.rank == speaker
	return best, holders, behind, nil
}

func (g *generation) wanted(at position) *pb.FetchStateRequest {
	return &pb.FetchStateRequest{JobId: g.task.job, Generation: g.assignment.Generation, Cursor: at.cursor()}
}

// offer lets other ranks copy the replica's state, which must not change until withdraw is called.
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

// copyFrom replaces the replica's state by that of another rank. A state that the replica holds is overwritten
// only when the whole transfer has succeeded: if the source is lost, it may be the most advanced one left.
func (g *generation) copyFrom(ctx context.Context, source int, at position, through func(io.Reader) io.Reader) error {
	who := g.members[source]
	var state *checkpoint.State
	g.reporter.work.pause()
	err := g.fetch(ctx, who, g.wanted(at), g.replica.held, through, func(from io.Reader) (err error) {
		state, err = g.replica.decoder(g.task)(from)
		return err
	})
	if g.reporter.work.resume(); err != nil {
		failure := &brokenError{err: fmt.Errorf("copy the state at %s from worker %s (%s): %w", at, who.WorkerId, who.Address, err)}
		if status.Code(err) != codes.FailedPrecondition { // otherwise it answered: its own source or its generation has failed
			failure.suspect = who.WorkerId
		}
		return failure
	}
	if err := g.replica.restore(g.task, state); err != nil {
		return &brokenError{suspect: who.WorkerId, err: fmt.Errorf("state from worker %s (%s): %w", who.WorkerId, who.Address, err)}
	}
	if g.replica.at != at {
		return &brokenError{suspect: who.WorkerId, err: fmt.Errorf("the state from worker %s (%s) is at %s, want %s", who.WorkerId, who.Address, g.replica.at, at)}
	}
	g.log.Info("state copied", zap.String("from", who.WorkerId), zap.Stringer("at", at), zap.Int64("bytes", disk.BytesOf(state.Tensors)))
	return nil
}
