package resolve

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Size runs the stages that need only the number and the lengths of the records.
func Size(ctx context.Context, spec *job.Spec, data dataset.Manifests) (*job.Spec, error) {
	r := newResolver(spec, "")
	r.data = data
	err := r.run(ctx, []stage{{run: (*resolver).objective}, {run: (*resolver).size}, {run: (*resolver).optimizer}, {run: (*resolver).length}})
	return r.spec, err
}

var (
	LeavesPrecisionOpen = leavesPrecisionOpen
	NewPlanner          = newPlanner
	LearningRate        = learningRate
	Number              = number
	RoundedPower        = roundedPower
)

const (
	LocalSteps  = localSteps
	MinRounds   = minRounds
	NormRecords = normRecords
)

func (p *planner) Variant(lanes, growth int) (*Fitted, bool) {
	return p.fit(variant{machines: lanes, lanes: lanes, growth: growth})
}

func (p *planner) BestGrowth(lanes int) int {
	return p.bestGrowth(variant{machines: lanes, lanes: lanes}).growth
}

func FittedOf(j Resolved) *Fitted { return j.resolvedJob() }

// Best returns the estimated seconds of the best plan, and its settings.
func (p *planner) Best() (seconds float64, settings string) {
	c := p.fastest()
	return c.seconds, c.describe()
}

func (c choice) describe() string {
	return fmt.Sprintf("%+v with %s", c.variant, c.job.Spec.Net.Optimizer.Kind)
}

// SampleCandidates returns the bound and the estimated seconds of up to n random valid candidates, by their settings.
func (p *planner) SampleCandidates(random *rand.Rand, n int) map[string][2]float64 {
	all, times := p.candidates(), map[string][2]float64{}
	for _, i := range random.Perm(len(all)) {
		if c, ok := all[i].estimate(); ok {
			times[c.describe()] = [2]float64{all[i].bound, c.seconds}
		}
		if len(times) == n {
			break
		}
	}
	return times
}

func (p *planner) WithMuon() (*planner, bool) { return p.withMuon() }

func (p *planner) StepsPerEpoch(batch int) int { return p.stepsPerEpoch(batch) }

func (p *planner) UnchangedSeconds() float64 { return p.base.estimateUnchanged(p.scale).seconds }

func (p *planner) VariantSeconds(j *Fitted, machines int) float64 {
	return p.variantSeconds(j, machines)
}
