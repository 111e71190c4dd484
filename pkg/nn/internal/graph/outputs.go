package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// Head is an output of the last network with its loss.
type Head struct {
	schema.Output
	Layer     string // the layer that From names, or that computes the output of that block
	Value     int    // the value that is predicted
	Logits    int    // the value that the loss reads: the output, or the input of its activation
	Column    int    // of Plan.Targets
	Truth     record.Target
	Objective objective.Loss
	Factor    float64
	Whole     bool // metrics read the output behind an activation that is part of the loss
	// Ensemble computes the logits if its members have their own losses; otherwise it is nil.
	Ensemble *Node
}

// planMetric is a metric of an output.
type planMetric struct {
	metric.Metric
	head int
}

// MultiOutput reports whether the job lists its outputs. Each loss is then divided by its number
// of terms before the backward pass; a single loss is divided afterwards.
func (p *Plan) MultiOutput() bool { return len(p.Spec.Outputs) > 0 }

// SumsLoss reports whether training minimizes the sum of the loss over a batch, and not its mean.
func (p *Plan) SumsLoss() bool {
	l, ok := p.Heads[0].Objective.(objective.Raw)
	return ok && l.Sum
}

// HasRawLoss reports whether the only loss is one of whole records.
func (p *Plan) HasRawLoss() bool {
	_, ok := p.Heads[0].Objective.(objective.Raw)
	return ok && p.Losses() == 1
}

// Gathers reports whether the loss reads the whole global batch.
func (p *Plan) Gathers() bool {
	_, ok := p.Heads[0].Objective.(objective.Gatherer)
	return ok
}

// HasBatchLoss reports whether the loss is a composed function of the whole batch. That may be undefined for a few
// records, so nothing is estimated from a probe.
func (p *Plan) HasBatchLoss() bool {
	_, ok := p.Heads[0].Objective.(objective.OfBatch)
	return ok
}

// Losses returns the number of losses that are accumulated apart.
func (p *Plan) Losses() int { return max(len(p.Nets), len(p.Heads)) }

// LengthsOf returns the feature whose offsets target i has, or -1 if it has a fixed size.
func (p *Plan) LengthsOf(i int) int {
	return slices.IndexFunc(p.Features, func(f record.Feature) bool { return f.Variable && f.Name == p.Targets[i].Along })
}

// OutputValue returns the value of output i of the model.
func (p *Plan) OutputValue(i int) int {
	if i == 0 {
		return p.Nets[0].Output
	}
	return p.Heads[i].Value
}

// Terms returns the number of terms in the loss of a row.
func (p *Plan) Terms(h *Head) float64 {
	if p.Recipe.PerRecord {
		return 1
	}
	return float64(h.Objective.Count())
}
