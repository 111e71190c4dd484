package worker

import (
	"context"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/trainloop/verify"
)

// verifier chooses the work of a generation that a second rank recomputes. Package verify compares the results.
type verifier struct {
	verify.Verifier
	steps, evaluations sampler
	started            bool // a step was verified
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
	if !g.verifier.Recomputing() {
		g.times.Enter(phase)
	}
}

// verifierIn returns the verifier of the generation, whose exchanges from now on end with ctx.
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
