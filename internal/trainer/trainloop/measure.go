package trainloop

import "github.com/lockstep-ml/lockstep/pkg/nn"

// Measure lets a benchmark time the gradient computation separately from the parameter update. From now on, the loop
// calls gradient instead of its learner's Gradient method. The loop must not be connected to a ring.
func (l *Loop) Measure(gradient func(of Learner, b *nn.Batch) error) {
	l.Learner = measured{l.Learner, gradient}
}

type measured struct {
	Learner
	gradient func(Learner, *nn.Batch) error
}

// Gradient implements Learner.
func (m measured) Gradient(b *nn.Batch, _ func(int)) error { return m.gradient(m.Learner, b) }
