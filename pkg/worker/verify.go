package worker

import (
	"context"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop/verify"
)

// verifier selects the steps and evaluations that a second rank recomputes in order to detect faulty hardware. Package
// verify compares the results.
type verifier struct {
	verify.Verifier
	steps, evaluations sampler
	// started is true once [generation.verifies] has been called for the first step on this ring.
	started bool
}

// sampler selects a given fraction of events, evenly spaced. It is deterministic, so all ranks select the same events.
type sampler struct{ credit float64 }

func (s *sampler) due(fraction float64) bool {
	s.credit += fraction
	if s.credit < 1 {
		return false
	}
	s.credit--
	return true
}

// verifies reports whether the next parameter update, which spans the given number of steps, is recomputed by a second
// rank.
//
// Normally only a sample of the updates is verified. If verification is on and the job has several workers, two more
// updates are always verified. One is the first update on a new ring, to catch a faulty new worker before it does harm.
// The other is the job's last update.
func (g *generation) verifies(steps int) bool {
	v := &g.verifier
	first, last := !v.started, g.span().globalStep(g.replica.at)+steps >= g.span().Steps
	v.started = true
	return v.steps.due(g.task.verify) || g.task.verify > 0 && len(g.members) > 1 && (first || last)
}

// widest returns the largest set of lanes (slices of the global batch) that this rank may have to compute at once. If
// the job verifies its work, this rank may also recompute the lanes of the next two ranks, so their sets count too.
func (g *generation) widest() []int {
	if g.task.verify == 0 {
		return g.lanes()
	}
	return slices.MaxFunc([][]int{g.lanes(), g.lanesAt(1), g.lanesAt(2)}, func(a, b []int) int { return len(a) - len(b) })
}

// enter records the start of a phase of the step in the timeline. It does nothing while another rank's work is being
// recomputed, so that verification is not counted as training time.
func (g *generation) enter(phase timeline.Phase) {
	if !g.verifier.Recomputing() {
		g.times.Enter(phase)
	}
}

// verifierIn returns the verifier, set up so that its communication with the other ranks is cancelled when ctx is done.
func (g *generation) verifierIn(ctx context.Context) *verify.Verifier {
	v := &g.verifier.Verifier
	v.Times, v.Always = g.times, g.task.verify == 1
	v.AllGather = func(values ...uint64) ([][]uint64, error) { return g.allGather(ctx, values...) }
	return v
}

// withSuspects turns a verify.Mismatch into a mismatchError, and returns other errors as they are.
func (g *generation) withSuspects(err error) error {
	m, ok := errors.AsType[*verify.Mismatch](err)
	if !ok {
		return err
	}
	wrong := &mismatchError{what: m.What + " at " + g.replica.at.String(), outvoted: m.Outvoted}
	for _, rank := range m.Ranks {
		wrong.suspects = append(wrong.suspects, g.members[rank])
	}
	return wrong
}
