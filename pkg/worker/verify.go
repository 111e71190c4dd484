package worker

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/timeline"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Verification catches a machine that computes wrongly. Comparing replicas cannot, because a wrong
// gradient reaches all of them. So in a sample of the steps every rank first computes the lanes of
// its right neighbour, then its own, and the ranks compare digests before they commit:
//
//	offset 1   lanes of rank+1    digest
//	offset 0   own lanes          digest, all-reduce, checksum of the all-reduce
//	offset 2   lanes of rank+2    only after a mismatch: the third result decides
//
// The parts of an update that ranks divide among them are then verified in the same way: see checkedLearner.
//
// With fewer than three ranks there is no third result. Each rank then repeats its work, and only
// one that contradicts itself is identified.

// verifier holds what a generation needs for verification.
type verifier struct {
	tap                tap
	steps, evaluations sampler
	started            bool // a step was verified
	extra              bool // the lanes that are computed now belong to another rank, or are repeated
}

// sampler selects an evenly spread fraction of events, the same on all ranks.
type sampler struct{ credit float64 }

func (s *sampler) due(fraction float64) bool {
	if s.credit += fraction; s.credit < 1 {
		return false
	}
	s.credit--
	return true
}

// verifies reports whether the next steps are verified. The first ones of a generation are, before
// a faulty newcomer does harm, and so are the last ones of the job.
func (g *generation) verifies(steps int) bool {
	v := &g.verifier
	first, last := !v.started, g.span().globalStep(g.replica.at)+steps >= g.span().Steps
	v.started = true
	return v.steps.due(g.task.verify) || g.task.verify > 0 && len(g.members) > 1 && (first || last)
}

// widest returns the largest set of lanes that this rank may have to compute at once.
func (g *generation) widest() []int {
	if g.task.verify == 0 {
		return g.lanes()
	}
	return slices.MaxFunc([][]int{g.lanes(), g.lanesAt(1), g.lanesAt(2)}, func(a, b []int) int { return len(a) - len(b) })
}

// enter records the phase of a step. Extra work does not count as training.
func (g *generation) enter(phase timeline.Phase) {
	if !g.verifier.extra {
		g.times.Enter(phase)
	}
}

// verified calls own, and returns a mismatchError if another rank gets a different result for the
// same lanes. recompute does the work of own for the rank some places further in the ring, but without
// the all-reduce. Both pass their results through the tap.
func (g *generation) verified(ctx context.Context, what string, own func() error, recompute func(offset int) error) error {
	v := &g.verifier
	v.tap.open()
	defer v.tap.close()
	again := func(offset int) (uint64, error) {
		defer g.times.Enter(g.times.Enter(timeline.Verification))
		v.extra = true
		err := recompute(offset)
		v.extra = false
		return v.tap.take(), err
	}
	second, err := again(1)
	if err != nil {
		return err
	}
	if err := own(); err != nil {
		return err
	}
	sent, received := v.tap.checksums()
	all, err := g.allGather(ctx, v.tap.take(), second, uint64(sent), uint64(received))
	if err != nil {
		return err
	}
	if !slices.Equal(all[0], byOwner(all[1], 1)) {
		return g.blame(ctx, what+" at "+g.replica.at.String(), all[0], all[1], again)
	}
	var sum uint32
	for _, part := range all[2] {
		sum += uint32(part)
	}
	if slices.ContainsFunc(all[3], func(got uint64) bool { return uint32(got) != sum }) {
		return &mismatchError{what: "the all-reduce at " + g.replica.at.String(), suspects: g.members}
	}
	return nil
}

// byOwner orders digests that the ranks computed at an offset by the rank that owns the lanes.
func byOwner(digests []uint64, offset int) []uint64 {
	cut := len(digests) - offset%len(digests)
	return slices.Concat(digests[cut:], digests[:cut])
}

// blame finds out who has caused a mismatch between the digests at the offsets 0 and 1. If the ring
// breaks meanwhile, all who took part in the mismatch remain suspects.
func (g *generation) blame(ctx context.Context, what string, first, second []uint64, again func(offset int) (uint64, error)) error {
	n := len(g.members)
	if n == 1 {
		return &mismatchError{what, g.members, true}
	}
	third, err := again(2) // with two ranks, their own lanes
	var repeated uint64
	if err == nil {
		repeated, err = again(1)
	}
	var all [][]uint64
	if err == nil {
		all, err = g.allGather(ctx, third, repeated)
	}
	if err != nil && g.task.verify == 1 {
		return err // nothing wrong was committed, and the next generation verifies the step again
	}
	var suspects, faulty []*pb.Member
	for rank, m := range g.members {
		left, right := (rank+n-1)%n, (rank+1)%n
		asOwner, asChecker := first[rank] != second[left], second[rank] != first[right]
		if asOwner || asChecker {
			suspects = append(suspects, m)
		}
		if err != nil {
			continue
		}
		votes := byOwner(all[0], 2)
		contradicts := all[1][rank] != second[rank] || n == 2 && votes[rank] != first[rank]
		outvoted := n > 2 && (asOwner && votes[rank] == second[left] || asChecker && votes[right] == first[right])
		if contradicts || outvoted {
			faulty = append(faulty, m)
		}
	}
	if len(faulty) > 0 {
		return &mismatchError{what, faulty, true}
	}
	return &mismatchError{what: what, suspects: suspects}
}
