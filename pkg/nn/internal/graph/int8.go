package graph

import (
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// minInt8Table is the number of elements from which a table that is only looked up is quantized. That
// saves memory but no time, so smaller ones stay exact.
const minInt8Table = 1 << 26

// quantizable reports whether the parameter can be held in int8. A matrix that is narrower than a block
// would be mostly padding, and is often a head, whose error nothing averages out.
func (p *Param) quantizable() bool {
	return p.filters || p.bf16 && min(p.Shape[0], p.Shape[1]) >= tensor.Int8Block && (p.multiplied || p.Size() >= minInt8Table)
}

// markInt8 chooses the parameters that are held in int8: frozen ones if the job asks for that, and with
// trained, the others too.
func (p *Plan) markInt8(trained bool) {
	for j := range p.Params {
		prm := &p.Params[j]
		prm.Int8 = p.Spec.Int8 && (trained || prm.Factor == 0) && prm.quantizable()
	}
}

// inInt8 reports whether a node reads its first parameter in int8.
func (p *Plan) inInt8(n *Node) bool {
	return len(n.ParamIndices) > 0 && p.Params[n.ParamIndices[0]].Int8
}

// checkInt8 refuses int8 if it would have no effect. Mixed precision only warns, because its effect depends on the batch.
func (p *Plan) checkInt8(errs *schema.Errors) {
	switch {
	case !p.Spec.Int8 || p.Int8Weights() > 0 || p.MixedWeights() > 0:
	case p.Spec.Mixed:
		p.Warnings.Addf("precision", "mixed has no effect: it applies to dense, attention and conv2d layers with at least %d inputs and outputs "+
			"and %d rows in a step, except for heads and convolutions that are grouped or 3 x 3 with stride 1", minMixedWidth, minMixedRows)
	case p.Trained == p.Size:
		errs.Addf("precision", "int8 is for frozen weights, and this job trains all; use precision: mixed, use mode: lora or mode: frozen for a pretrained model, "+
			"freeze layers with lr_factor: 0, or remove precision. To apply a trained model in int8, use --precision int8")
	default:
		errs.Addf("precision", "int8 is for frozen dense and attention layers with at least %d inputs and outputs, and frozen conv2d layers "+
			"with at least %d, unless they are grouped or 3 x 3 with stride 1; this job has none, so remove precision", tensor.Int8Block, tensor.Int8Channels)
	}
}

// Int8Weights is that of nn.Plan.
func (p *Plan) Int8Weights() (n int) {
	for _, prm := range p.Params {
		if prm.Int8 {
			n += prm.Size()
		}
	}
	return n
}

// WithInt8 returns the plan with another precision: see markInt8.
func (p *Plan) WithInt8(frozen, trained bool) (*Plan, error) {
	spec := p.Spec
	spec.Int8, spec.Mixed = frozen, false
	return p.rebuild(spec, trained)
}

// rebuild returns the plan of a spec that differs in its precision.
func (p *Plan) rebuild(spec Spec, trained bool) (*Plan, error) {
	out, err := build(spec, p.Recipe, p.In, trained) // the layouts of images depend on the precision
	if err != nil {
		return nil, err
	}
	return out.startFrom(slices.Collect(maps.Values(p.Start)), !p.IsOutline)
}

// weightBytes returns the memory that the values of a parameter take.
func (p *Plan) weightBytes(prm *Param) (bytes float64) {
	if prm.Int8 {
		bytes = float64(tensor.Int8Bytes(prm.Shape[0], prm.Size()/prm.Shape[0]))
	}
	switch start := p.Start[prm.FullName]; {
	case prm.Shared && prm.Int8 && (p.IsOutline && !prm.filters || start.Stream != nil): // the original stays in its file
		return bytes
	case prm.Shared && start.BF16 != nil:
		return bytes + float64(2*float64(prm.Size()))
	}
	return bytes + float64(4*float64(prm.Size()))
}

// quantizePiece is the number of elements that are widened and quantized at once.
const quantizePiece = 1 << 20

// quantize returns a matrix in int8, or filters as rows with their channels last. Only a tensor with a Stream can fail.
func quantize(eng *tensor.Engine, t Tensor) (*tensor.Int8Matrix, error) {
	rows, cols, taps := t.Shape[0], shapes.Size(t.Shape[1:]), shapes.Size(t.Shape[2:])
	filter := make([]float32, cols)
	m, done := tensor.NewInt8Matrix(rows, cols), 0
	each := min(max(quantizePiece/cols/tensor.Int8Block, 1)*tensor.Int8Block, rows)
	return m, pieces(t, each*cols, func(piece []float32) {
		for at := 0; at < len(piece) && taps > 1; at += cols {
			copy(filter, piece[at:])
			eng.Transpose(piece[at:][:cols], filter, cols/taps, taps)
		}
		eng.QuantizeInt8(m, piece, done, len(piece)/cols)
		done += len(piece) / cols
	})
}

// Quantize makes the int8 form of the parameters that have one. It must follow every change of their
// values. Those of Plan.Start are quantized once, so only the first call reads files and can fail.
func (s *Store) Quantize(eng *tensor.Engine) (err error) {
	for j, p := range s.Plan.Params {
		if !p.Int8 {
			continue
		}
		t := s.Tensor("", j)
		initial := p.Shared && sameNumbers(t, s.Plan.Start[p.FullName])
		if s.Int8[j] = s.initialInt8[j]; initial && s.Int8[j] != nil {
			continue
		}
		if s.Int8[j], err = quantize(eng, t); err != nil {
			return err
		}
		if initial {
			s.initialInt8[j] = s.Int8[j]
		}
	}
	return nil
}
