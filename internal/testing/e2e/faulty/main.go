// Command faulty is a build of lockstep with additional, deliberately broken layers for tests. The layer "unreliable"
// copies its input, but adds random errors while the file named by the environment variable FAULTY exists. The other
// layers fail while the network is being built: they exhaust memory, hang or panic.
package main

import (
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

type unreliable struct{ trigger string }

func (l unreliable) Forward(p *nn.Pass) {
	y := p.Y()
	copy(y, p.X(0))
	if _, err := os.Stat(l.trigger); err == nil && len(y) > 0 {
		y[rand.N(len(y))] += float32(rand.Float32()) // The explicit conversion prevents a fused multiply-add on arm64.
	}
}

func (unreliable) Backward(p *nn.Pass) { copy(p.DX(0), p.DY()) }

// unfit returns a broken layer type. When the network is built, the layer calls the given function and then hangs.
func unfit(name string, fault func()) nn.LayerKind {
	return nn.LayerKind{Entry: nn.Entry{Name: name, Class: "activation", Summary: "fails"}, Fit: func(*nn.Site) nn.Fitted {
		fault()
		time.Sleep(time.Hour)
		return nn.Fitted{}
	}}
}

func exhaustMemory() {
	for all := []string{}; len(all) < 1024; { // Stop at 1 GiB, in case the memory limit does not work.
		all = append(all, strings.Repeat("x", 1<<20))
	}
	panic("there is no limit on memory")
}

func main() {
	lockstep.Main(nn.Kinds{Layers: []nn.LayerKind{{
		Entry: nn.Entry{Name: "unreliable", Class: "activation", Summary: "copies its input"},
		Fit: func(s *nn.Site) nn.Fitted {
			return nn.Fitted{Layer: unreliable{os.Getenv("FAULTY")}, Out: s.In[0].Shape}
		},
	},
		unfit("greedy", exhaustMemory), unfit("hanging", func() {}), unfit("panicking", func() { panic("boom") }),
		unfit("crashing", func() { go func() { panic("boom elsewhere") }() }),
	}})
}
