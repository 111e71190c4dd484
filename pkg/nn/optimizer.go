package nn

import (
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// updateRule turns a gradient into new parameters. Its memory is in slots, which are part
// of the replicated state.
type updateRule interface {
	// slots names the arrays that it keeps, each as large as the parameters.
	slots() []string
	// update changes the parameter tensor u.w.
	update(u *update)
}

// update is one optimiser step of one parameter tensor.
type update struct {
	eng   *tensor.Engine
	w, g  []float32   // the parameters, and the mean gradient, which update may overwrite
	slots [][]float32 // in the order of updateRule.slots
	t     int         // number of the update, from 1
	lr    float32
	decay float64 // factor of the weight decay
}

// share returns the weight decay for this tensor.
func (u *update) share(decay float32) float32 { return float32(float64(decay) * u.decay) }

type optimizerKind struct {
	Entry
	fit func(a Args) updateRule
}

// training holds the settings that all optimisers have.
type training struct {
	lr                  float64
	l1                  float32
	clipNorm, clipValue float64
	ema                 float64
	maxNorm             float64
}

// optimizerEntry returns an entry with the fields that all optimisers have.
func optimizerEntry(name, summary string, lr float64, fields ...Field) Entry {
	all := []Field{number("lr", lr, "learning rate").min(0).short()}
	all = append(all, fields...)
	all = append(all,
		number("l1", 0, "L1: adds l1*sign(w) to the gradient of weights, but not of biases").min(0),
		number("clip_norm", 0, "gradient clipping: scales the gradient down to this norm; 0 disables it").min(0),
		number("clip_value", 0, "gradient clipping: limits the absolute value of each element; 0 disables it").min(0),
		number("max_norm", 0, "scales the weights of each output down to this norm after every update; 0 disables it").min(0),
		number("ema", 0, "decay of an exponential moving average of the parameters, which becomes the model; 0 disables it").min(0).below(1))
	return Entry{Name: name, Class: classOptimizer, Summary: summary, Fields: all}
}
