package draft

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Goal is a kind of target. It decides the loss and the metrics, for every kind of model.
type Goal int

// The goals. The zero value is none.
const (
	Classes    Goal = iota + 1 // one class, by a softmax
	TwoClasses                 // the same, of two
	Logit                      // the second of two classes, by one output
	Labels                     // independent probabilities
	Numbers
)

// BinaryLoss is the loss of independent probabilities.
const BinaryLoss = "binary_cross_entropy"

// Objective is a default loss with its metrics.
type Objective struct {
	Loss    string
	Metrics []any
}

// Objective returns the objective of a goal.
func (g Goal) Objective() Objective {
	return map[Goal]Objective{
		Classes:    {"cross_entropy", list{"accuracy"}},
		TwoClasses: {"cross_entropy", list{"accuracy"}},
		Logit:      {BinaryLoss, list{"accuracy"}},
		Labels:     {BinaryLoss, list{"micro_f1"}},
		Numbers:    {"mse", list{"rmse", "mae"}},
	}[g]
}

// IsNumericLoss reports whether a loss compares numbers.
func IsNumericLoss(loss nn.Node) bool {
	return slices.Contains([]string{"mse", "mae", "huber", "quantile"}, nn.BaseLoss(loss))
}

// MinimizesLogLoss reports whether a classifier has the default loss. Another one asks for other probabilities than calibrated ones.
func (d *Draft) MinimizesLogLoss() bool {
	return !d.Has("outputs") && (!d.Has("loss") || d.Net.Loss.Kind == Classes.Objective().Loss && len(d.Net.Loss.Fields) == 0)
}
