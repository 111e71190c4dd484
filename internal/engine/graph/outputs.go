package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// Head is an output of the model, together with its target and its loss. If several networks are trained, as in a GAN,
// it is an output of the last one.
type Head struct {
	schema.Output
	// Layer is the name of the layer that computes the output. It differs from Output.From if the job refers to the
	// output by the name of a block.
	Layer string
	Value int // the index of the output in Plan.Values
	// Logits is the index in Plan.Values of the tensor that the loss reads. That is either the output itself, or the
	// input of the final activation.
	Logits    int
	Column    int // the index of the target in Plan.Targets
	Truth     record.Target
	Objective objective.Loss
	Factor    float64
	// Whole means that the final activation, such as a softmax, must be computed because metrics read its output. The
	// loss itself reads the activation's input.
	Whole bool
	// Ensemble is the node that computes the logits, if it is an ensemble whose members have their own losses.
	// Otherwise it is nil.
	Ensemble *Node
}

// planMetric is a metric, together with the index of the output that it measures.
type planMetric struct {
	metric.Metric
	head int
}

// MultiOutput reports whether the job lists its outputs, each with its own loss. Each loss is then divided by its
// number of terms before the backward pass. With a single loss, the gradient is divided after the all-reduce instead.
func (p *Plan) MultiOutput() bool { return len(p.Spec.Outputs) > 0 }

// SumsLoss reports whether training minimizes the sum of the loss over a batch, and not its mean.
func (p *Plan) SumsLoss() bool {
	l, ok := p.Heads[0].Objective.(objective.Raw)
	return ok && l.Sum
}

// HasRawLoss reports whether the job's only loss is a custom function of a whole record (objective.Raw).
func (p *Plan) HasRawLoss() bool {
	_, ok := p.Heads[0].Objective.(objective.Raw)
	return ok && p.Losses() == 1
}

// Gathers reports whether the ranks must gather data from the whole global batch to compute the loss, as for the
// contrastive loss.
func (p *Plan) Gathers() bool {
	_, ok := p.Heads[0].Objective.(objective.Gatherer)
	return ok
}

// HasBatchLoss reports whether the loss is a custom function of the whole batch. Such a loss may be undefined for a
// small number of records, so the trainer cannot estimate anything from a trial run on a few.
func (p *Plan) HasBatchLoss() bool {
	_, ok := p.Heads[0].Objective.(objective.OfBatch)
	return ok
}

// Losses returns the number of losses that are accumulated separately: one for each network or for each output.
func (p *Plan) Losses() int { return max(len(p.Nets), len(p.Heads)) }

// LengthsOf returns the index of the variable-length input that has the same length as target i in every record. It
// returns -1 if the target has a fixed size.
func (p *Plan) LengthsOf(i int) int {
	return slices.IndexFunc(p.Features, func(f record.Feature) bool { return f.Variable && f.Name == p.Targets[i].Along })
}

// OutputValue returns the index in Plan.Values of the model's output i.
func (p *Plan) OutputValue(i int) int {
	if i == 0 {
		return p.Nets[0].Output
	}
	return p.Heads[i].Value
}

// Terms returns how many terms one row of output h contributes to its loss. The mean loss is the sum divided by the
// total number of terms.
func (p *Plan) Terms(h *Head) float64 {
	if p.Recipe.PerRecord {
		return 1
	}
	return float64(h.Objective.Count())
}

// ExpectedTerms returns the weighted number of terms that the loss of output i has on average in a batch with the given
// number of records. It returns 0 if the job does not state the output's mean weight.
//
// This is the right divisor for the gradient of a weighted loss. Dividing by a batch's own weights would scale down
// exactly those batches that contain a heavy record, so rare and heavy records would get less than their weight.
func (p *Plan) ExpectedTerms(i int, records float64) float64 {
	if i >= len(p.Spec.MeanWeights) || p.HasRawLoss() {
		return 0
	}
	h := &p.Heads[i]
	return records * p.Spec.MeanWeights[i] * float64(h.Objective.Rows()) * p.Terms(h)
}
