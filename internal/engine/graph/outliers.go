package graph

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// In a pretrained transformer, a few input channels of a layer are much larger than the others. If they were quantized
// together, these outliers would determine the rounding error of all channels. Quantized products therefore compute the
// largest input channels of each wide matrix in float32.
//
// Changing these constants would change the results of training, and the format of model files.
const (
	// OutlierTensor is the name of the tensor that lists the input channels which int8 layers compute in float32. It
	// has one row for each weight matrix that is large enough to have such channels. Each row holds outlierChannels
	// channel numbers.
	OutlierTensor   = "lockstep.outlier_channels"
	outlierChannels = 16
	// minOutlierInputs is the smallest number of inputs for which a matrix gets outlier channels. With fewer, the
	// float32 part would cost too much of the time that int8 saves.
	minOutlierInputs = 256
)

// wide reports whether the parameter is a matrix that is large enough to have outlier channels, and so has a row in the
// OutlierTensor. The answer does not depend on the precision or on which parameters are frozen, so the tensor fits
// every plan with the same layers.
func (p *Param) wide() bool {
	return p.multiplied && p.bf16 && p.Shape[0] >= tensor.Int8Block && p.Shape[1] >= minOutlierInputs
}

// wideMatrices returns the indices of the weight matrices that are large enough to have outlier channels, which are
// input channels that int8 products compute in float32.
func (p Precision) wideMatrices() (all []int) {
	for j := range p.Params {
		if p.Params[j].wide() {
			all = append(all, j)
		}
	}
	return all
}

// HasOutliers implements nn.Plan.HasOutlierChannels. It reports whether some int8 layer computes its largest input
// channels in float32.
func (p Precision) HasOutliers() bool {
	if !p.Spec.OutlierChannels || !p.Recipe.Supervised {
		return false
	}
	return slices.ContainsFunc(p.Nodes, func(n Node) bool {
		return slices.ContainsFunc(n.ParamIndices, func(j int) bool { return p.Params[j].wide() && (n.Mixed || p.Params[j].Int8) })
	})
}

// Channels lists, for each parameter of a plan, the input channels that int8 products compute in float32. It is nil for
// a model without such outlier channels.
type Channels [][]int

// InputSquares accumulates the sum of squares of each input channel of a matrix, in order to find the outlier channels.
// It is indexed by parameter, and is nil for parameters that are too small to have any.
type InputSquares [][]float64

// NewInputSquares returns zeroed sums for the matrices of p that can have outlier channels.
func NewInputSquares(p *Plan) InputSquares {
	s := make(InputSquares, len(p.Params))
	for _, j := range p.Precision().wideMatrices() {
		s[j] = make([]float64, p.Params[j].Shape[1])
	}
	return s
}

// Add accumulates the squares of some input rows that a layer multiplies by parameter j.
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

// Largest returns, for each matrix, the input channels with the largest sums of squares. The lower channel wins a tie,
// and NaN counts as the smallest value.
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

// ReadChannels decodes and validates the outlier channels in the OutlierTensor. It returns nil if tensors does not
// include that tensor.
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
				return nil, fmt.Errorf("nn: tensor %q is damaged: it lists the invalid channel %v for %s (channels must be ascending "+
					"integers below %d); restore the file from a copy", t.Name, x, p.Params[j].FullName, inputs)
			}
			channels[j] = append(channels[j], int(x))
			last = x
		}
	}
	return channels, nil
}

// SetChannels sets the outlier channels (the input channels that stay in float32) of the store, and of the stores that
// Variant has derived from it. If it reports a change, the caller must call Quantize.
func (s *Store) SetChannels(channels Channels) (changed bool) {
	for j, own := range channels {
		if !slices.Equal(own, s.Outliers[j].Channels) {
			s.Outliers[j] = tensor.Outliers{Channels: own}
			changed = true
		}
	}
	return changed
}

// OutlierTensors returns a slice that holds the OutlierTensor, or nil if the store has no outlier channels. The tensor
// is a copy. It stores the channel numbers as float32, like the other tensors of a model file.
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

// MatchOutliers adapts the tensors of a model file to this store, so that weights can be loaded across numerics
// versions and precisions. It drops the OutlierTensor if the store has no outlier channels. If the store has some and
// the tensor is missing, it adds the store's own.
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
