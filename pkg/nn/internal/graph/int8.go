package graph

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// minInt8Table is the number of elements from which a table that is only looked up is quantized. That
// saves memory but no time, so smaller ones stay exact.
const minInt8Table = 1 << 26

// constantPrefix begins the names of tensors that are never quantized. They stand for an operator, as the triangular
// matrix of a cumulative sum does, whose results may be counts or indices. Release 0.6 named them
// "constant:…" and quantized them, so its models keep their predictions.
const constantPrefix = "constant:exact:"

// quantizable reports whether the parameter can be held in int8. A matrix that is narrower than a block
// would be mostly padding, and is often a head, whose error nothing averages out.
func (p *Param) quantizable() bool {
	return p.filters || p.bf16 && min(p.Shape[0], p.Shape[1]) >= tensor.Int8Block && (p.multiplied || p.Size() >= minInt8Table)
}

// markInt8 chooses the parameters that are held in int8: frozen ones if the job asks for that, and with
// trained, the others too.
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

// Int8Weights is that of nn.Plan.
func (p Precision) Int8Weights() (n int) {
	for _, prm := range p.Params {
		if prm.Int8 {
			n += prm.Size()
		}
	}
	return n
}

// quantizePiece bounds the elements that are widened and quantized at once. Each thread gets at most one block of
// their rows, so that a piece stays in the caches.
const quantizePiece = 1 << 20

// quantized is what layers read of a parameter in int8.
type quantized struct {
	matrix   *tensor.Int8Matrix // filters are rows, with their channels last
	outliers tensor.Outliers
}

// complete adds what q lacks for a tensor with these outlier channels, in one pass. Only a tensor with a Stream can fail.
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
	return pieces(t, each*cols, func(piece []float32) {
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

// Quantize makes the int8 form of the parameters that have one. It must follow every change of their values or
// outlier channels. It remembers those of Plan.Start with their first channels, so a return to them reads no file and cannot fail.
func (s *Store) Quantize(eng *tensor.Engine) error {
	for j, p := range s.Plan.Params {
		if !p.Int8 {
			continue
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
	}
	return nil
}
