package objective

import (
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// Loss is the function that training minimizes. It works on rows: a record has Rows() of
// them, one for each position with a target.
type Loss interface {
	// Rows returns the number of rows per record, Count the number of terms in the loss
	// of one row. The loss of a batch is the weighted sum over its rows, divided by the
	// weighted sum of Count.
	Rows() int
	Count() int
	// Compute fills p.Loss and, unless it is nil, p.DX with the derivative of the sum of
	// p.Loss with respect to p.X. It may scale p.Weight, which is applied later, and set
	// p.Counts to 0 for rows without a target.
	Compute(p *LossPass)
}

// LossPass is a loss function's view of a batch with n = records * Rows() rows.
type LossPass struct {
	*layer.Pass
	X      []float32 // (n, columns), output of the network
	DX     []float32 // like X; nil when only the loss is wanted
	Loss   []float32 // (n), not weighted
	Weight []float32 // (n), the weights of the records; 1 without weights
	Counts []float32 // (n), like Weight, for the metrics
	// Classes or Y is the target. Shares and Others are as in Batch.
	Classes []int32
	Y       []float32
	Shares  []float32
	Others  []int32
	// Scratch is as large as X, except for cross_entropy, which needs none. Work is as large as
	// the loss asks. Both are valid during Compute.
	Scratch []float32
	Work    []float64

	divisors []float32 // (n), factors of Count; nil unless the loss is Raw
}

// ClassWeigher is a loss that multiplies the weight of a row by that of its class.
type ClassWeigher interface {
	Weigh(class int32) float32
}

// Estimator is a loss that reads several outputs for each number of the target.
type Estimator interface {
	// Estimates makes the metrics of a batch read one of them. scratch is as large as the outputs.
	Estimates(b *metric.Batch, scratch []float32)
}

// Worker is a loss that needs LossPass.Work.
type Worker interface {
	Work() int
}

// Gatherer is a loss for which the ranks gather the global batch. Its Compute also runs on a rank without records,
// and weights the gradient itself.
type Gatherer interface {
	// Values counts the numbers that it keeps.
	Values(lanes int) float64
}

type lossKind struct {
	schema.Entry
	// Contains reports whether an activation is part of the loss. At the end of the
	// network it is then skipped in training. nil means that none is.
	Contains func(l layer.Layer) bool
	// Mixes means that the loss supports records that are mixtures of two classes.
	Mixes bool
	Fit   func(s *LossSite) Loss
}

// LossSite is the place where a loss or a metric is to be fitted.
type LossSite struct {
	schema.Args
	// Out is the shape of the network's output for one record.
	Out []int
	// Target describes the target that the output is compared with.
	Target record.Target

	at         LossPlace
	targetName string // by which the layers of a composed loss read their second input
}

// LossPlace is what the plan tells a loss besides the exported fields of LossSite.
type LossPlace struct {
	Path, Last  string // of the loss, and of the last layer
	Errs        *schema.Errors
	Features    []record.Feature
	Towers      []int // with the contrastive loss: the feature that each tower reads
	LaneRecords int   // the most that a lane has in a step
	Single      bool  // it is the only loss of a supervised job, so its gradient is divided after the all-reduce
}

// NewLossSite returns the site of a loss or a metric.
func NewLossSite(a schema.Args, out []int, t record.Target, at LossPlace) *LossSite {
	return &LossSite{Args: a, Out: out, Target: t, at: at, targetName: "target"}
}

// Fail reports why the loss does not fit.
func (s *LossSite) Fail(format string, args ...any) { s.at.Errs.Addf(s.at.Path, format, args...) }

// FailModel reports that the last layer does not fit the loss.
func (s *LossSite) FailModel(format string, args ...any) { s.at.Errs.Addf(s.at.Last, format, args...) }

// WeighGradient multiplies the rows of DX, which may be nil, by their weights.
func WeighGradient(p *LossPass) {
	cols := len(p.DX) / len(p.Weight)
	for r, w := range p.Weight {
		if w != 1 {
			p.Engine().Scale(p.DX[r*cols:][:cols], w)
		}
	}
}

// AddLosses adds rows from to to, exclusive, to a weighted loss and its weighted number of terms.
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

// targetUnit returns Scale or its default.
func targetUnit(t record.Target) float64 {
	if t.Scale == 0 {
		return 1
	}
	return t.Scale
}
