package graph

import (
	"github.com/lockstep-ml/lockstep/internal/engine/optim"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// optimizerKind describes the fields of an optimizer in job files, and creates its update rule from their values.
type optimizerKind struct {
	schema.Entry
	fit func(a schema.Args) optim.Rule
}

// training holds the settings that all optimizers have.
type training struct {
	LR                  float64
	L1                  float32
	ClipNorm, ClipValue float64
	EMA                 float64
	MaxNorm             float64
	lazy                bool
}

// optimizerEntry returns the catalogue entry of an optimizer. It adds the fields that all optimizers have, such as lr,
// to the given ones.
func optimizerEntry(name, summary string, lr float64, fields ...schema.Field) schema.Entry {
	all := []schema.Field{schema.Number("lr", lr, "learning rate").AtLeast(0).Nameless()}
	all = append(all, fields...)
	all = append(all,
		schema.Number("l1", 0, "L1 regularization, which adds l1*sign(w) to the gradients of weights, but not of biases").AtLeast(0),
		schema.Number("clip_norm", 0, "gradient clipping: scales the gradient down to this norm; 0 disables it").AtLeast(0),
		schema.Number("clip_value", 0, "gradient clipping: limits the absolute value of each element; 0 disables it").AtLeast(0),
		schema.Number("max_norm", 0, "max-norm constraint: after every update, limits the norm of each output unit's weights to this value. 0 disables it").AtLeast(0),
		schema.Number("ema", 0, "the decay of an exponential moving average of the parameters. Evaluations and the saved model use the averaged parameters. 0 disables averaging").AtLeast(0).Under(1))
	return schema.Entry{Name: name, Class: schema.ClassOptimizer, Summary: summary, Fields: all}
}

// lazyField returns the field "lazy", which is offered by the optimizers that update each element independently.
func lazyField() schema.Field {
	return schema.Boolean("lazy", false, "updates only the embedding rows that the batch looks up, as PyTorch's SparseAdam does. Other rows keep "+
		"their weights and optimizer state, and get no `weight_decay` or `l1` in that step")
}

func sgdKind() optimizerKind {
	return optimizerKind{
		Entry: optimizerEntry("sgd", "stochastic gradient descent, with optional momentum", 0.01,
			schema.Number("momentum", 0, "fraction of the previous update that is added to the next").AtLeast(0).Under(1),
			schema.Boolean("nesterov", false, "Nesterov momentum"),
			schema.Number("weight_decay", 0, "L2 regularization, which adds weight_decay*w to the gradient").AtLeast(0), lazyField()),
		fit: func(a schema.Args) optim.Rule {
			return optim.SGD{Momentum: float32(a.Float("momentum")), Decay: float32(a.Float("weight_decay")), Nesterov: a.Bool("nesterov")}
		},
	}
}

func adamFields(more ...schema.Field) []schema.Field {
	return append([]schema.Field{
		schema.Number("beta1", 0.9, "decay of the running mean of the gradient").AtLeast(0).Under(1),
		schema.Number("beta2", 0.999, "decay of the running mean of the squared gradient").AtLeast(0).Under(1),
		schema.Number("epsilon", 1e-8, "added to the denominator to avoid a division by zero").Over(0),
	}, more...)
}

func newAdam(a schema.Args, decoupled bool) optim.Adam {
	return optim.Adam{Beta1: a.Float("beta1"), Beta2: a.Float("beta2"), Epsilon: a.Float("epsilon"),
		Decay: a.Float("weight_decay"), Decoupled: decoupled}
}

func adamKind() optimizerKind {
	decay := schema.Number("weight_decay", 0, "L2 regularization, which adds weight_decay*w to the gradient").AtLeast(0)
	return optimizerKind{
		Entry: optimizerEntry("adam", "adapts the rate of each parameter to the running mean and variance of its gradient", 0.001, adamFields(decay, lazyField())...),
		fit:   func(a schema.Args) optim.Rule { return newAdam(a, false) },
	}
}

func adamWKind() optimizerKind {
	decay := schema.Number("weight_decay", 0.01, "decoupled weight decay, which subtracts lr*weight_decay*w in every update").AtLeast(0)
	return optimizerKind{
		Entry: optimizerEntry("adamw", "adam with decoupled weight decay", 0.001, adamFields(decay, lazyField())...),
		fit:   func(a schema.Args) optim.Rule { return newAdam(a, true) },
	}
}

func muonKind() optimizerKind {
	fields := append([]schema.Field{
		schema.Number("momentum", 0.9, "decay of the Nesterov momentum of the matrices").AtLeast(0).Under(1),
		schema.Number("weight_decay", 0.01, "decoupled weight decay, which subtracts lr*weight_decay*w in every update").AtLeast(0),
		schema.Number("adamw_lr_factor", 1, "multiplies `lr` for the parameters that AdamW updates. `beta1`, `beta2`, `epsilon` and `lazy` also apply only to those parameters").Over(0),
	}, adamFields(lazyField())...)
	return optimizerKind{
		Entry: optimizerEntry("muon", "orthogonalizes the updates of hidden matrices and convolutions, and uses adamw for all other parameters", 0.004, fields...),
		fit: func(a schema.Args) optim.Rule {
			return optim.Muon{Momentum: a.Float("momentum"), Decay: a.Float("weight_decay"), Others: newAdam(a, true), OthersFactor: a.Float("adamw_lr_factor")}
		},
	}
}

func lambKind() optimizerKind {
	decay := schema.Number("weight_decay", 0.01, "adds weight_decay*w to the update before it is scaled").AtLeast(0)
	return optimizerKind{
		Entry: optimizerEntry("lamb", "adam with an adaptive rate for each tensor, for very large batches", 0.001, adamFields(decay)...),
		fit:   func(a schema.Args) optim.Rule { return optim.LAMB(newAdam(a, true)) },
	}
}

func lionKind() optimizerKind {
	return optimizerKind{
		Entry: optimizerEntry("lion", "updates by the sign of a running mean of the gradient", 0.0001,
			schema.Number("beta1", 0.9, "weight of the running mean in an update; the gradient has the remaining weight").AtLeast(0).Under(1),
			schema.Number("beta2", 0.99, "decay of the running mean").AtLeast(0).Under(1),
			schema.Number("weight_decay", 0, "decoupled weight decay, which subtracts lr*weight_decay*w in every update").AtLeast(0), lazyField()),
		fit: func(a schema.Args) optim.Rule {
			b1, b2 := a.Float("beta1"), a.Float("beta2")
			return optim.Lion{Beta1: float32(b1), Rest1: float32(1 - b1), Beta2: float32(b2), Rest2: float32(1 - b2), Decay: float32(a.Float("weight_decay"))}
		},
	}
}

func rmspropKind() optimizerKind {
	return optimizerKind{
		Entry: optimizerEntry("rmsprop", "divides the gradient by the root of its running mean square", 0.01,
			schema.Number("rho", 0.99, "decay of the running mean square").AtLeast(0).Under(1),
			schema.Number("momentum", 0, "fraction of the previous update that is added to the next").AtLeast(0).Under(1),
			schema.Number("epsilon", 1e-8, "added to the denominator to avoid a division by zero").Over(0),
			schema.Boolean("centred", false, "divides by the root of the running variance instead of the mean square"),
			schema.Number("weight_decay", 0, "L2 regularization, which adds weight_decay*w to the gradient").AtLeast(0), lazyField()),
		fit: func(a schema.Args) optim.Rule {
			rho := a.Float("rho")
			return optim.RMSProp{Rho: float32(rho), Rest: float32(1 - rho), Momentum: float32(a.Float("momentum")),
				Epsilon: float32(a.Float("epsilon")), Decay: float32(a.Float("weight_decay")), Centred: a.Bool("centred")}
		},
	}
}

func adagradKind() optimizerKind {
	return optimizerKind{
		Entry: optimizerEntry("adagrad", "divides the gradient by the root of the sum of its squares", 0.01,
			schema.Number("epsilon", 1e-10, "added to the denominator to avoid a division by zero").Over(0),
			schema.Number("initial", 0, "initial value of the sum of squares").AtLeast(0),
			schema.Number("lr_decay", 0, "the learning rate of update t is lr/(1 + lr_decay*(t-1))").AtLeast(0),
			schema.Number("weight_decay", 0, "L2 regularization, which adds weight_decay*w to the gradient").AtLeast(0), lazyField()),
		fit: func(a schema.Args) optim.Rule {
			return optim.RMSProp{Rho: 1, Rest: 1, Epsilon: float32(a.Float("epsilon")), Decay: float32(a.Float("weight_decay")),
				Initial: float32(a.Float("initial")), LRDecay: float32(a.Float("lr_decay"))}
		},
	}
}

func adadeltaKind() optimizerKind {
	return optimizerKind{
		Entry: optimizerEntry("adadelta", "like RMSprop, but also multiplies each update by the root mean square of recent updates", 1,
			schema.Number("rho", 0.9, "decay of the running mean squares of the gradients and the updates").AtLeast(0).Under(1),
			schema.Number("epsilon", 1e-6, "added to both running mean squares, for numerical stability").Over(0),
			schema.Number("weight_decay", 0, "L2 regularization, which adds weight_decay*w to the gradient").AtLeast(0), lazyField()),
		fit: func(a schema.Args) optim.Rule {
			rho := a.Float("rho")
			return optim.Adadelta{Rho: float32(rho), Rest: float32(1 - rho), Epsilon: float32(a.Float("epsilon")), Decay: float32(a.Float("weight_decay"))}
		},
	}
}

// Optimizers lists the optimizers that a job can use.
func Optimizers() []optimizerKind {
	return []optimizerKind{sgdKind(), adamKind(), adamWKind(), muonKind(), lambKind(), lionKind(), rmspropKind(), adagradKind(), adadeltaKind()}
}
