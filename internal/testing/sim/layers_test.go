package sim

import (
	"math"
	"time"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// kinds returns the layers with which a tiny network takes the time and the bytes of a large one. They declare
// what they cost, so the scheduler knows it.
func kinds(on *machine, in *process) nn.Kinds {
	work := nn.LayerKind{
		Entry: nn.Entry{Name: "work", Class: "layer", Summary: "takes time", Fields: []nn.Field{
			{Name: "seconds", Type: nn.TypeNumber, Required: true, Short: true, Summary: "to train on a record or token, at the typical speed"}}},
		Fit: func(s *nn.Site) nn.Fitted {
			pass := s.Float("seconds") / 2 * cost.TypicalSpeed
			return nn.Fitted{Layer: workLayer{on, in, pass}, Out: s.In[0].Shape, MACs: int(pass / 2)}
		},
	}
	ballast := nn.LayerKind{
		Entry: nn.Entry{Name: "ballast", Class: "layer", Summary: "takes bytes", Fields: []nn.Field{
			{Name: "gradient", Type: nn.TypeInteger, Default: 4, Summary: "bytes of parameters; the optimizer's state comes on top"},
			{Name: "state", Type: nn.TypeInteger, Default: 4, Summary: "further bytes of the state, which are not trained"},
			{Name: "noise", Type: nn.TypeBoolean, Default: false, Summary: "the gradient is random instead of zero, which packed sums would not send"}}},
		Fit: func(s *nn.Site) nn.Fitted {
			return nn.Fitted{Layer: ballastLayer{s.Bool("noise")}, Out: s.In[0].Shape,
				Params:  []nn.Param{{Name: "weight", Shape: []int{max(s.Int("gradient")/4, 1)}, Init: nn.Init{Kind: "constant", Value: 1}}},
				Buffers: []layer.Buffer{{Name: "state", Shape: []int{max(s.Int("state")/4, 1)}, Value: 1}}}
		},
	}
	return nn.Kinds{Layers: []nn.LayerKind{nn.Positionwise(work), nn.Positionwise(ballast)}}
}

// workLayer passes everything unchanged, and takes some time for it: in a simulation, arithmetic takes none.
// As with frozen weights, the backward pass takes as long as the forward pass.
type workLayer struct {
	on         *machine
	in         *process
	operations float64 // per row and pass
}

// kernelTime is the longest time of one operation of the tensor engine.
const kernelTime = 2 * time.Second

// compute takes the time of a pass. Like a real layer, it completes operations of the engine meanwhile.
func (l workLayer) compute(p *nn.Pass) {
	left := time.Duration(l.operations * float64(p.Rows()) / l.on.speed * float64(time.Second))
	var x [1]float32
	for left > 0 && !l.in.killed.Load() {
		time.Sleep(min(left, kernelTime))
		if !l.on.hung.Load() {
			l.on.busy.Add(int64(min(left, kernelTime)))
			left -= kernelTime
			p.Engine().Scale(x[:], 2)
		}
	}
}

func (l workLayer) Forward(p *nn.Pass) {
	l.compute(p)
	copy(p.Y(), p.X(0))
	if bits := l.on.nan.Load(); bits != 0 && len(p.Y()) > 0 {
		p.Y()[0] = math.Float32frombits(bits)
	}
	if l.on.wrong.Load() != 0 && len(p.Y()) > 0 {
		p.Y()[0] += float32(l.on.wrong.Add(1)) / 64
	}
}

func (l workLayer) Backward(p *nn.Pass) {
	l.compute(p)
	copy(p.DX(0), p.DY())
}

// ballastLayer passes everything unchanged. Its tensors only travel.
type ballastLayer struct{ noise bool }

func (ballastLayer) Forward(p *nn.Pass) { copy(p.Y(), p.X(0)) }

func (l ballastLayer) Backward(p *nn.Pass) {
	copy(p.DX(0), p.DY())
	if !l.noise {
		return
	}
	g := make([]float32, len(p.Param(0)))
	for lane := range p.LaneCount() {
		if from, to := p.Lane(lane); from < to {
			p.Engine().Normal(g, 0, 1, p.Stream(lane), 0)
			p.Engine().AddLane(p.Grad(0), lane, g)
		}
	}
}
