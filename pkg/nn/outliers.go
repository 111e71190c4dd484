package nn

import (
	"github.com/lockstep-ml/lockstep/internal/numerics/randominput"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// OutlierTensor names the last tensor of a model that was trained with Spec.OutlierChannels. It lists those
// channels. It is not a weight, so Plan.Tensors leaves it out, and so should a conversion for another program.
const OutlierTensor = graph.OutlierTensor

// The channels are chosen on random records, which every worker can draw by itself. Their number is part of the numerics.
const randomRecords = 2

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
		_, _ = e.Predict(e.of.randomRecord(i), 1)
	}

	channels := squares.Largest()
	s.store.SetChannels(channels)
	return channels, s.store.Quantize(eng)
}

// shortened returns the store for sequences of at most randominput.MaxLength if the network allows that, to save memory.
func (s *Parameters) shortened() *Parameters {
	if f := s.of.g.Features[0]; f.Variable && f.Shape[0] > randominput.MaxLength {
		if short, err := s.WithLength(randominput.MaxLength); err == nil {
			return short
		}
	}
	return s
}

// randomRecord returns the inputs of a record that depends on its number alone.
func (p *Plan) randomRecord(number int) *Batch {
	b := new(Batch)
	for i, f := range p.g.Features {
		b.Inputs = append(b.Inputs, Column(randominput.Draw(number, i, f.Shape, f.Tokens, f.Variable)))
	}
	return b
}
