package nn

import (
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/numerics/randominput"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// randomRecords is the number of random records on which the outlier channels are measured. Random records are used
// because every worker can generate the same ones by itself. Changing this number would change the results of training.
const randomRecords = 2

// HasOutlierChannels reports whether some int8 layer computes its largest input channels in float32, as requested by
// Spec.OutlierChannels.
func (p *Plan) HasOutlierChannels() bool { return p.g.Precision().HasOutliers() }

// chooseOutliers selects the input channels that each int8 layer computes in float32, and returns them. It runs the
// model on random records, and picks the channels with the largest activations. The parameters must already be
// quantized, and must not have outlier channels yet.
//
// Every worker makes this choice by itself before the first step. That costs the worker two forward passes, and a
// second read of the frozen weights.
func (s *Parameters) chooseOutliers(eng *tensor.Engine) (graph.Channels, error) {
	e, err := NewExecutor(eng, s.shortened(), 1, 1)
	if err != nil {
		return nil, err
	}

	squares := graph.NewInputSquares(s.of.g)
	e.run.Mem.Room.WatchInput = squares.Add
	for i := range randomRecords {
		// Ignore the error, because a layer may reject random inputs. Nothing is then measured for the later layers, so
		// their lowest-numbered channels are chosen as outliers. That only costs accuracy.
		_, _ = e.Predict(e.of.randomRecord(i), 1)
	}

	channels := squares.Largest()
	s.store.SetChannels(channels)
	return channels, s.store.Quantize(eng)
}

// shortened returns the same parameters for sequences of at most randominput.MaxLength positions, so that their
// executor needs less memory. If the network does not allow that, it returns s.
func (s *Parameters) shortened() *Parameters {
	if f := s.of.g.Features[0]; f.Variable && f.Shape[0] > randominput.MaxLength {
		if short, err := s.WithLength(randominput.MaxLength); err == nil {
			return short
		}
	}
	return s
}

// randomRecord returns a batch with the inputs of one pseudo-random record. The same number always gives the same
// record.
func (p *Plan) randomRecord(number int) *Batch {
	b := new(Batch)
	for i, f := range p.g.Features {
		b.Inputs = append(b.Inputs, Column(randominput.Draw(number, i, f.Shape, f.Tokens, f.Variable)))
	}
	return b
}
