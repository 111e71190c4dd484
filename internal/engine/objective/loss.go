package objective

import (
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// Loss is the function that training minimizes. It is computed per row. A record has one row for each position that has
// a target.
type Loss interface {
	// Rows returns the number of predictions (rows) per record for which the loss is computed. The method Count returns
	// the number of terms that are summed in the loss of one row. The loss of a batch is the weighted sum of its rows'
	// losses, divided by the weighted number of terms.
	Rows() int
	Count() int
	// Compute writes the loss of each row to p.Loss. If p.DX is not nil, it also writes the gradient of the summed
	// losses with respect to p.X there. Compute may scale p.Weight, which the caller applies afterwards. It may also
	// set p.Counts to 0 for rows that have no target.
	Compute(p *LossPass)
}

// LossPass holds the inputs and results of a loss function for one batch. The batch has n rows, where n is the number
// of records times Loss.Rows().
type LossPass struct {
	*layer.Pass
	X      []float32 // X is the output of the network, with the shape (rows, columns).
	DX     []float32 // DX receives the gradient of X. It is nil if only the loss is needed.
	Loss   []float32 // Loss receives the unweighted loss of each row.
	Weight []float32 // Weight holds each row's weight, which comes from its record. It is 1 if the data has no weights.
	Counts []float32 // Counts holds the weight of each row in the metrics. It starts as a copy of Weight.
	// Classes holds the targets of classification, and Y holds the targets of regression. With mixup, Others holds the
	// second class of each target, and Shares holds the fraction of the mixture that belongs to the first class.
	Classes []int32
	Y       []float32
	Shares  []float32
	Others  []int32
	// Scratch and Work are temporary buffers that are valid during Compute. Scratch is as large as X, except for
	// cross_entropy, which does not need it. Work has the size that the loss requests with its Work method.
	Scratch []float32
	Work    []float64

	// divisors holds one divisor per row. It is set only for a custom loss that defines its own denominator (see
	// [Raw]). The batch loss is then divided by the weighted sum of these divisors, each multiplied by Loss.Count.
	divisors []float32
}

// ClassWeigher is a loss with class weights. It multiplies the weight of each row by the weight of the row's target
// class.
type ClassWeigher interface {
	Weigh(class int32) float32
}

// Estimator is a loss that reads several outputs for each regression target, such as a set of quantiles.
type Estimator interface {
	// Estimates selects one point estimate for each regression target from the network's outputs. It stores the
	// estimates in b, where the metrics read them. scratch is as large as the outputs.
	Estimates(b *metric.Batch, scratch []float32)
}

// Worker is a loss that needs the temporary buffer LossPass.Work. Its Work method returns the required number of
// elements.
type Worker interface {
	Work() int
}

// Gatherer is a loss that depends on the whole global batch, which the workers therefore gather inside Compute. Compute
// is called even on a worker that has no records, and must apply the row weights to the gradient itself.
type Gatherer interface {
	// Values returns the number of 32-bit values that the loss allocates for the global batch, for memory estimates.
	Values(lanes int) float64
}

type lossKind struct {
	schema.Entry
	// Contains reports whether the loss already includes the activation l, as cross-entropy includes softmax. If that
	// activation ends the network, training skips it. Contains is nil if the loss includes no activation.
	Contains func(l layer.Layer) bool
	// Mixes means that the loss supports mixup, in which the target of a record is a mixture of two classes.
	Mixes bool
	Fit   func(s *LossSite) Loss
}

// LossSite holds what is needed to set up a loss or a metric: its fields from the job file, the shape of the network's
// output, and the target.
type LossSite struct {
	schema.Args
	// Out is the shape of the network's output for one record.
	Out []int
	// Target describes the target that the output is compared with.
	Target record.Target

	at         LossPlace
	targetName string // targetName is the name by which the layers of a custom loss refer to their second input.
}

// LossPlace is the part of a [LossSite] that only built-in losses can read. It holds facts about the network and the
// job.
type LossPlace struct {
	Path, Last  string // Path and Last locate the loss and the network's last layer in the job file, for error messages.
	Errs        *schema.Errors
	Features    []record.Feature
	Towers      []int // Towers lists the input features that the contrastive loss embeds. The model is applied once to each.
	LaneRecords int   // LaneRecords is the largest number of records that a lane can have in one step.
	// Single means that this is the only loss of a supervised job. Its gradient is then divided by the number of loss
	// terms after the all-reduce, instead of before the backward pass.
	Single bool
}

// NewLossSite returns the LossSite for setting up a loss or a metric, given its fields from the job file, the shape of
// the network's output and the target.
func NewLossSite(a schema.Args, out []int, t record.Target, at LossPlace) *LossSite {
	return &LossSite{Args: a, Out: out, Target: t, at: at, targetName: "target"}
}

// Fail records an error in the configuration of the loss or metric.
func (s *LossSite) Fail(format string, args ...any) { s.at.Errs.Addf(s.at.Path, format, args...) }

// FailModel records an error at the network's last layer, for an output that does not match the loss.
func (s *LossSite) FailModel(format string, args ...any) { s.at.Errs.Addf(s.at.Last, format, args...) }

// WeighGradient multiplies each row of the gradient p.DX by the weight of that row. p.DX may be nil.
func WeighGradient(p *LossPass) {
	cols := len(p.DX) / len(p.Weight)
	for r, w := range p.Weight {
		if w != 1 {
			p.Engine().Scale(p.DX[r*cols:][:cols], w)
		}
	}
}

// AddLosses accumulates the rows in [from, to). It adds their weighted losses to sums[0] and their weighted number of
// terms to sums[1]. terms is the number of terms per row.
func AddLosses(p *LossPass, sums []float64, from, to int, terms float64) {
	for r := from; r < to; r++ {
		w := float64(p.Weight[r])
		sums[0] += float64(w * float64(p.Loss[r]))
		if p.divisors != nil {
			w *= float64(p.divisors[r])
		}
		sums[1] += float64(w * terms)
	}
}

// targetUnit returns the factor that converts normalized targets to the units of the data: t.Scale, or 1 if that is not
// set.
func targetUnit(t record.Target) float64 {
	if t.Scale == 0 {
		return 1
	}
	return t.Scale
}
