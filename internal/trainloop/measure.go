package trainloop

import "github.com/lockstep-ml/lockstep/pkg/nn"

// Measure lets a benchmark time the gradient apart from the update: from now on the loop, which must train alone, calls
// gradient in place of the method of its learner.
func (l *Loop) Measure(gradient func(of Learner, b *nn.Batch) error) {
	l.Learner = measured{l.Learner, gradient}
}

type measured struct {
	Learner
	gradient func(Learner, *nn.Batch) error
}

// Gradient implements Learner.
func (m measured) Gradient(b *nn.Batch, _ func(int)) error { return m.gradient(m.Learner, b) }
