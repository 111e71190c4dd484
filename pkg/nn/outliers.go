package nn

import (
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// OutlierTensor names the last tensor of a model that was trained with Spec.OutlierChannels. It lists those
// channels. It is not a weight, so Plan.Tensors leaves it out, and so should a conversion for another program.
const OutlierTensor = graph.OutlierTensor

// The channels are chosen on random records, which every worker can draw by itself. Their sizes are part of the numerics.
const (
	randomRecords = 2
	randomLength  = 64 // of a sequence of variable length
)

// HasOutlierChannels reports whether Spec.OutlierChannels is set, and affects some layer.
func (p *Plan) HasOutlierChannels() bool { return p.g.Precision().HasOutliers() }

// chooseOutliers gives a quantized store without outlier channels those of its weights, and returns them.
func (s *Parameters) chooseOutliers(eng *tensor.Engine) (graph.Channels, error) {
	e, err := NewExecutor(eng, s.shortened(), 1, 1)
	if err != nil {
		return nil, err
	}

	squares := graph.NewInputSquares(s.of.g)
	e.run.Mem.Room.WatchInput = squares.Add
	for i := range randomRecords {
		// A layer may refuse random numbers. Those after it then get their first channels, which only costs accuracy.
		_, _ = e.Predict(e.of.RandomRecord(i), 1)
	}

	channels := squares.Largest()
	s.store.SetChannels(channels)
	return channels, s.store.Quantize(eng)
}

// shortened returns the store for sequences of at most randomLength if the network allows that, to save memory.
func (s *Parameters) shortened() *Parameters {
	if f := s.of.g.Features[0]; f.Variable && f.Shape[0] > randomLength {
		if short, err := s.WithLength(randomLength); err == nil {
			return short
		}
	}
	return s
}

// RandomRecord returns the inputs of a record that depends on its number alone: tokens, or numbers from 0 to 1.
// It serves to try a network without data. Sequences of variable length have at most 64 positions.
func (p *Plan) RandomRecord(number int) *Batch {
	b := &Batch{Inputs: make([]Column, len(p.g.Features))}
	for i, f := range p.g.Features {
		c, size := &b.Inputs[i], shapes.Size(f.Shape)
		if f.Variable {
			length := min(f.Shape[0], randomLength)
			c.Offsets = []int{0, length}
			size = length * shapes.Size(f.Shape[1:])
		}

		draws := philox.New(0, philox.Tokens+2, 0, number, i)
		for at := range uint64(size) {
			if f.Tokens > 0 {
				c.I32 = append(c.I32, int32(draws.Uint32(at)%uint32(f.Tokens)))
			} else {
				c.F32 = append(c.F32, draws.Float32(at))
			}
		}
	}
	return b
}
