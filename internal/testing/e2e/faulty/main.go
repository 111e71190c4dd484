// Command faulty is lockstep with one more layer, for tests. The layer "unreliable" copies its input, but
// errs at random while the file exists that the variable FAULTY names.
package main

import (
	"math/rand/v2"
	"os"

	"github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

type unreliable struct{ trigger string }

func (l unreliable) Forward(p *nn.Pass) {
	y := p.Y()
	copy(y, p.X(0))
	if _, err := os.Stat(l.trigger); err == nil && len(y) > 0 {
		y[rand.N(len(y))] += float32(rand.Float32()) // the conversion keeps arm64 from fusing
	}
}

func (unreliable) Backward(p *nn.Pass) { copy(p.DX(0), p.DY()) }

func main() {
	lockstep.Main(nn.Kinds{Layers: []nn.LayerKind{{
		Entry: nn.Entry{Name: "unreliable", Class: "activation", Summary: "copies its input"},
		Fit: func(s *nn.Site) nn.Fitted {
			return nn.Fitted{Layer: unreliable{os.Getenv("FAULTY")}, Out: s.In[0].Shape}
		},
	}}})
}
