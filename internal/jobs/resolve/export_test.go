package resolve

import (
	"context"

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

func (p *planner) WithMuon() (*planner, bool) { return p.withMuon() }

func (p *planner) StepsPerEpoch(batch int) int { return p.stepsPerEpoch(batch) }

func (p *planner) UnchangedSeconds() float64 { return p.base.estimateUnchanged(p.scale).seconds }

func (p *planner) VariantSeconds(j *Fitted, machines int) float64 {
	return p.variantSeconds(j, machines)
}
