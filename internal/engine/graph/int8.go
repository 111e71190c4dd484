package graph

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// minInt8Table is the smallest number of elements for which an embedding table is quantized, if no layer multiplies by
// it. Quantizing such a table saves memory but no time, so smaller tables keep their exact values.
const minInt8Table = 1 << 26

// constantPrefix is the name prefix of tensors that must never be quantized. Such a tensor implements an operator, like
// the triangular matrix of a cumulative sum, and its results may be counts or indices.
//
// Release 0.6 named these tensors "constant:…" and quantized them. The prefix does not match those names, so the models
// of that release keep their predictions.
const constantPrefix = "constant:exact:"

// quantizable reports whether the parameter can be stored in int8. Matrices that are narrower than a quantization block
// are excluded. They would consist mostly of padding, and they are often output layers, whose rounding errors no later
// layer averages out.
func (p *Param) quantizable() bool {
	return p.filters || p.bf16 && min(p.Shape[0], p.Shape[1]) >= tensor.Int8Block && (p.multiplied || p.Size() >= minInt8Table)
}

// markInt8 chooses the parameters that are stored in int8, if the job asks for int8. Only frozen parameters qualify,
// unless trained is set.
func (p compiler) markInt8(trained bool) {
	for j := range p.Params {
		prm := &p.Params[j]
		prm.Int8 = p.Spec.Int8 && (trained || prm.Factor == 0) && prm.quantizable() && !strings.HasPrefix(prm.FullName, constantPrefix)
	}
}

// inInt8 reports whether a node reads its first parameter in int8.
func (p Precision) inInt8(n *Node) bool {
	return len(n.ParamIndices) > 0 && p.Params[n.ParamIndices[0]].Int8
}

// OnlyInt8 reports whether layers read nothing but the int8 form of a parameter, so that its original values can stay
// in their file.
func (p Precision) OnlyInt8(prm *Param) bool {
	return prm.Int8 && !p.Spec.Int8OnlyInTraining && layer.Taps(prm.Param) == nil
}

// Int8Convolutions describes, for a message, which convolutions can compute in int8.
func (p Precision) Int8Convolutions() string {
	if p.Spec.Int8Taps {
		return fmt.Sprintf("conv2d layers with at least %d channels and %d weights that are not grouped", tensor.Int8Block, tensor.MinTapWeights)
	}
	return fmt.Sprintf("conv2d layers with at least %d channels that are neither grouped nor 3 x 3 with stride 1", tensor.Int8Channels)
}

// byTaps reports whether node n is a convolution that multiplies tap by tap in int8, at least in training.
func (p Precision) byTaps(n *Node) bool {
	return (n.Mixed || p.inInt8(n)) && layer.Taps(n.Params[0]) != nil
}

// TapFractions implements nn.Plan.TapFractions.
func (p Precision) TapFractions() (taps, slower float64) {
	total := 0.0
	for i := range p.Nodes {
		n := &p.Nodes[i]
		macs := float64(float64(n.Each) * float64(n.MACs))
		total += macs
		if !p.byTaps(n) {
			continue
		}

		taps += macs
		if conv, ok := n.Layer.(layer.Conv); ok && conv.FasterInFloat32() {
			slower += macs
		}
	}
	return taps / max(total, 1), slower / max(total, 1)
}

// Int8Weights returns the number of weights that are stored in int8.
func (p Precision) Int8Weights() (n int) {
	for _, prm := range p.Params {
		if prm.Int8 {
			n += prm.Size()
		}
	}
	return n
}

// quantizePiece limits the number of elements that are converted to float32 and quantized at once. A piece also has at
// most one block of rows for each thread, so that it stays in the CPU caches.
const quantizePiece = 1 << 20

// quantized is the int8 form of a weight matrix, together with a float32 copy of the weights for its outlier channels.
// Those are the input channels whose activations are too large to quantize accurately.
type quantized struct {
	matrix   *tensor.Int8Matrix // each filter of a convolution is one row, in channels-last order
	outliers tensor.Outliers
}

// complete brings the int8 form q up to date for the weights t and the given outlier channels, which are the input
// channels that stay in float32. It quantizes the matrix unless q already has it, and extracts the float32 weights of
// the channels, in a single pass over t. It can fail only if t is read from a file through a Stream.
func (q *quantized) complete(eng *tensor.Engine, t Tensor, channels []int) error {
	hasMatrix := q.matrix != nil
	if hasMatrix && slices.Equal(q.outliers.Channels, channels) {
		return nil
	}

	rows, cols, taps := t.Shape[0], shapes.Size(t.Shape[1:]), shapes.Size(t.Shape[2:])
	if !hasMatrix {
		q.matrix = tensor.NewInt8Matrix(rows, cols)
	}
	q.outliers = tensor.Outliers{Channels: channels, Weights: make([]float32, len(channels)*rows)}

	filter, done := make([]float32, cols), 0
	each := min(max(quantizePiece/cols/tensor.Int8Block, 1)*tensor.Int8Block, eng.Threads()*tensor.Int8Block, rows)
	return pieces(eng, t, each*cols, func(piece []float32) {
		for at := 0; at < len(piece) && taps > 1; at += cols {
			copy(filter, piece[at:])
			eng.Transpose(piece[at:][:cols], filter, cols/taps, taps)
		}
		if !hasMatrix {
			eng.QuantizeInt8(q.matrix, piece, done, len(piece)/cols)
		}

		for i, channel := range channels {
			for r := range len(piece) / cols {
				q.outliers.Weights[i*rows+done+r] = piece[r*cols+channel]
			}
		}
		done += len(piece) / cols
	})
}

// Quantize computes the int8 form of all parameters that are stored in int8. It must be called after every change of
// their values or of their outlier channels.
//
// Quantize caches the int8 form of the initial weights (Plan.Start), with the first outlier channels that they get.
// Returning to those weights therefore reads no file, and cannot fail.
func (s *Store) Quantize(eng *tensor.Engine) error {
	for j := range s.Plan.Params {
		if err := s.quantize(eng, j); err != nil {
			return err
		}
	}
	return nil
}

// quantize does the work of Quantize for parameter j. It may run concurrently for different parameters.
func (s *Store) quantize(eng *tensor.Engine, j int) error {
	p := &s.Plan.Params[j]
	if !p.Int8 {
		return nil
	}
	if c := layer.Taps(p.Param); c != nil {
		s.Packed[j] = cmp.Or(s.Packed[j], new(tensor.Packed))
		eng.PackTaps(s.Packed[j], s.Values[j], *c)
		return nil
	}

	t := s.Tensor("", j)
	initial := p.Shared && sameNumbers(t, s.Plan.Start[p.FullName])
	var q quantized
	if initial {
		q = s.initial[j]
	}
	if err := q.complete(eng, t, s.Outliers[j].Channels); err != nil {
		return err
	}

	s.Int8[j], s.Outliers[j] = q.matrix, q.outliers
	if initial && s.initial[j].outliers.Channels == nil {
		s.initial[j] = q
	}
	return nil
}
