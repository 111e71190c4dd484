package draft

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Goal is the kind of target that a job predicts. It determines the default loss and metrics, regardless of the kind of
// model.
type Goal int

// These are the possible goals. The zero value means that the goal is unknown.
const (
	Classes    Goal = iota + 1 // one of several classes, predicted with a softmax
	TwoClasses                 // one of two classes, predicted with a softmax
	Logit                      // one of two classes, predicted with a single logit for the second class
	Labels                     // multi-label classification, with an independent probability per label
	Numbers
)

// BinaryLoss is the name of the loss for outputs that are independent probabilities.
const BinaryLoss = "binary_cross_entropy"

// Objective is a default loss with its metrics.
type Objective struct {
	Loss    string
	Metrics []any
}

// Objective returns the default loss and metrics for the goal.
func (g Goal) Objective() Objective {
	return map[Goal]Objective{
		Classes:    {"cross_entropy", list{"accuracy"}},
		TwoClasses: {"cross_entropy", list{"accuracy"}},
		Logit:      {BinaryLoss, list{"accuracy"}},
		Labels:     {BinaryLoss, list{"micro_f1"}},
		Numbers:    {"mse", list{"rmse", "mae"}},
	}[g]
}

// IsNumericLoss reports whether a loss is a regression loss.
func IsNumericLoss(loss nn.Node) bool {
	return slices.Contains([]string{"mse", "mae", "huber", "quantile"}, objective.BaseLoss(loss))
}

// MinimizesLogLoss reports whether a classifier uses plain cross-entropy, which is the default loss. Only then is
// calibration a suitable default: a user who chooses another loss, such as label smoothing, deliberately changes the
// predicted probabilities. It returns false for a job with an "outputs" section.
func (d *Draft) MinimizesLogLoss() bool {
	return !d.Has("outputs") && (!d.Has("loss") || d.Net.Loss.Kind == Classes.Objective().Loss && len(d.Net.Loss.Fields) == 0)
}
