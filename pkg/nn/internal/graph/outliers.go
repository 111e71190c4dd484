package graph

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// In a pretrained transformer, a few input channels of a layer hold most of the norm of a row, and so set the rounding
// error of all others. Quantized products therefore compute the largest channels of each wide matrix in float32.
// The constants are part of the numerics, and of the format of model files.
const (
	// OutlierTensor is the name of the tensor (wide matrices, outlierChannels) that lists the channels.
	OutlierTensor   = "lockstep.outlier_channels"
	outlierChannels = 16
	// With fewer inputs, the float32 part would cost too much of what int8 saves.
	minOutlierInputs = 256
)

// wide reports whether the parameter has a row in the OutlierTensor. That does not depend on the precision
// or on what is frozen, so the tensor fits every plan of the same layers.
func (p *Param) wide() bool {
	return p.multiplied && p.bf16 && p.Shape[0] >= tensor.Int8Block && p.Shape[1] >= minOutlierInputs
}

// wideMatrices returns the indices of the wide parameters.
func (p Precision) wideMatrices() (all []int) {
	for j := range p.Params {
		if p.Params[j].wide() {
			all = append(all, j)
		}
	}
	return all
}

// HasOutliers implements nn.Plan.HasOutlierChannels.
func (p Precision) HasOutliers() bool {
	if !p.Spec.OutlierChannels || !p.Recipe.Supervised {
		return false
	}
	return slices.ContainsFunc(p.Nodes, func(n Node) bool {
		return slices.ContainsFunc(n.ParamIndices, func(j int) bool { return p.Params[j].wide() && (n.Mixed || p.Params[j].Int8) })
	})
}

// Channels lists the outlier channels of each of Plan.Params. It is nil for a model without any.
type Channels [][]int

// InputSquares sums the squares of each input channel, for the wide ones of Plan.Params.
type InputSquares [][]float64

// NewInputSquares returns sums of zero.
func NewInputSquares(p *Plan) InputSquares {
	s := make(InputSquares, len(p.Params))
	for _, j := range p.Precision().wideMatrices() {
		s[j] = make([]float64, p.Params[j].Shape[1])
	}
	return s
}

// Add adds rows that are multiplied by parameter j.
func (s InputSquares) Add(j int, rows []float32) {
	if s[j] == nil {
		return
	}
	for row := range slices.Chunk(rows, len(s[j])) {
		for i, x := range row {
			s[j][i] += float64(float64(x) * float64(x))
		}
	}
}

// Largest returns the channels with the greatest sums. The first one wins a tie, and NaN counts least.
func (s InputSquares) Largest() Channels {
	chosen := make(Channels, len(s))
	for j, sums := range s {
		if sums == nil {
			continue
		}

		order := make([]int, len(sums))
		for i := range order {
			order[i] = i
		}
		slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(sums[b], sums[a]) })
		chosen[j] = slices.Sorted(slices.Values(order[:outlierChannels]))
	}
	return chosen
}

func isOutlierTensor(t Tensor) bool { return t.Name == OutlierTensor }

// ReadChannels returns the channels in the OutlierTensor, if that is among the tensors.
func (p Precision) ReadChannels(tensors []Tensor) (Channels, error) {
	at := slices.IndexFunc(tensors, isOutlierTensor)
	if at < 0 {
		return nil, nil
	}
	t, err := tensors[at].Load()
	if err != nil {
		return nil, err
	}

	wide := p.wideMatrices()
	if want := []int{len(wide), outlierChannels}; !slices.Equal(t.Shape, want) || len(t.F32) != shapes.Size(want) {
		return nil, fmt.Errorf("nn: tensor %q has shape %s; the network needs %s, in float32", t.Name, shapes.String(t.Shape), shapes.String(want))
	}

	channels := make(Channels, len(p.Params))
	for i, j := range wide {
		last, inputs := float32(-1), p.Params[j].Shape[1]
		for _, x := range t.F32[i*outlierChannels:][:outlierChannels] {
			if !(x > last && x < float32(inputs)) || x != float32(int(x)) {
				return nil, fmt.Errorf("nn: tensor %q is damaged: it has %v for %s; expected ascending integers below %d", t.Name, x, p.Params[j].FullName, inputs)
			}
			channels[j] = append(channels[j], int(x))
			last = x
		}
	}
	return channels, nil
}

// SetChannels sets the outlier channels of the store and its variants. If it reports a change, Quantize must follow.
func (s *Store) SetChannels(channels Channels) (changed bool) {
	for j, own := range channels {
		if !slices.Equal(own, s.Outliers[j].Channels) {
			s.Outliers[j] = tensor.Outliers{Channels: own}
			changed = true
		}
	}
	return changed
}

// OutlierTensors returns a copy of the channels as the OutlierTensor, or nothing if the store has none. Its numbers
// are float32, like the other tensors of a model file.
func (s *Store) OutlierTensors() []Tensor {
	var all []float32
	for _, o := range s.Outliers {
		for _, channel := range o.Channels {
			all = append(all, float32(channel))
		}
	}
	if all == nil {
		return nil
	}
	return []Tensor{{Name: OutlierTensor, Shape: []int{len(all) / outlierChannels, outlierChannels}, F32: all}}
}

// MatchOutliers returns the tensors of a model with an OutlierTensor exactly if the store has one, so that
// weights can move between editions and precisions.
func (s *Store) MatchOutliers(tensors []Tensor) []Tensor {
	own := s.OutlierTensors()
	switch {
	case own == nil:
		return slices.DeleteFunc(slices.Clone(tensors), isOutlierTensor)
	case !slices.ContainsFunc(tensors, isOutlierTensor):
		return slices.Concat(tensors, own)
	}
	return tensors
}
