package layer

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// layerNorm normalizes the last axis to mean 0 and variance 1, then scales and shifts it:
//
//	x, y, dx, dy  (rows, cols)      weight, bias  (cols)
type layerNorm struct {
	each, cols int // each is the number of rows per record, and cols is the length of a row.
	epsilon    float32
}

func layerNormKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "layer_norm", Class: schema.ClassLayer, Shapes: "(…, n) -> (…, n)",
			Summary: "layer normalization: normalizes the last axis to mean 0 and variance 1, then applies a trained scale and shift",
			Fields:  []schema.Field{schema.Number("epsilon", 1e-5, "added to the variance").Over(0), schema.Boolean("bias", true, "adds a trained shift after scaling"), affineField()}},
		Fit: fitLayerNorm,
	}
}

func fitLayerNorm(s *Site) Fitted {
	in, ok := s.one("layer_norm")
	if !ok {
		return Fitted{}
	}
	if len(in) == 0 {
		s.Fail("", "layer_norm needs an axis to normalize, but its input is a single number")
		return Fitted{}
	}
	cols := in[len(in)-1]
	l := layerNorm{each: shapes.Size(in) / cols, cols: cols, epsilon: float32(s.Float("epsilon"))}
	params := s.normParams(cols)
	if !s.Bool("bias") {
		params = params[:min(len(params), 1)]
	}
	return Fitted{Layer: l, Out: in, Params: params,
		// Save the normalized input and the inverse standard deviation of each row for the backward pass.
		Keep: []int{shapes.Size(in), l.each},
		// The work buffer holds a default bias and a default weight, in case the layer lacks these parameters.
		Work: 2 * cols,
	}
}

func affineField() schema.Field {
	return schema.Boolean("affine", true, "with `false`, the layer only normalizes, and has no trained parameters")
}

// normParams returns the weight and bias parameters of a normalization layer with n channels, or nil if the field
// affine is false.
func (s *Site) normParams(n int) []Param {
	if !s.Bool("affine") {
		return nil
	}
	return []Param{
		{Name: "weight", Shape: []int{n}, Init: Init{Kind: "ones"}},
		{Name: "bias", Shape: []int{n}, Init: Init{Kind: "zeros"}},
	}
}

// normWeight returns the weight of a normalization layer. If the layer has no weight, it fills the given buffer with
// ones and returns that.
func (p *Pass) normWeight(fallback []float32) []float32 {
	if len(p.v.Node.Params) > 0 {
		return p.Param(0)
	}
	p.Engine().Fill(fallback, 1)
	return fallback
}

// normBias returns the bias of a normalization layer. If the layer has no bias, it fills the given buffer with zeros
// and returns that.
func (p *Pass) normBias(fallback []float32) []float32 {
	if len(p.v.Node.Params) > 1 {
		return p.Param(1)
	}
	clear(fallback)
	return fallback
}

// normGrad returns the gradient accumulator of parameter j. If the layer lacks that parameter, it returns an empty
// accumulator, which the kernels skip.
func (p *Pass) normGrad(j int) *tensor.Grad {
	if j < len(p.v.Node.Params) {
		return p.Grad(j)
	}
	return &p.v.Room.none
}

func (l layerNorm) bias(p *Pass) []float32   { return p.normBias(p.Work()[:l.cols]) }
func (l layerNorm) weight(p *Pass) []float32 { return p.normWeight(p.Work()[l.cols:]) }

func (l layerNorm) Forward(p *Pass) {
	p.Engine().RowNorm(p.Y(), p.Keep(0), p.Keep(1), p.X(0), l.weight(p), l.bias(p), p.Rows()*l.each, l.cols, l.epsilon)
}

func (l layerNorm) Backward(p *Pass) {
	eng, dy, hat, rows := p.Engine(), p.DY(), p.Keep(0), p.LaneRows(l.each)
	eng.ColDotLanes(p.normGrad(0), dy, hat, l.cols, rows)
	eng.ColSumLanes(p.normGrad(1), dy, l.cols, rows)
	if dx := p.DX(0); dx != nil {
		eng.RowNormBackward(dx, dy, hat, p.Keep(1), l.weight(p), p.Rows()*l.each, l.cols, p.adds(0))
	}
}

func (layerNorm) Recomputes(bool) bool { return true }

func (l layerNorm) Recompute(p *Pass) {
	shift := p.Work()[:l.cols]
	for c, b := range l.bias(p) {
		shift[c] = -b
	}
	p.Engine().ChannelAffine(p.Y(), p.Keep(0), l.weight(p), shift, tensor.Channels{Rows: p.Rows() * l.each, Count: l.cols, Plane: 1})
}

func (layerNorm) KeepsDY() bool { return true }
func (layerNorm) Adds() bool    { return true }

// groupNorm normalizes groups of a record's channels to mean 0 and variance 1, and then scales and shifts every
// channel:
//
//	x, y, dx, dy  (B, C, plane)      weight, bias  (C)
//
// It reuses the batch normalization kernels by presenting the batch as B*groups channels with C/groups*plane elements
// each.
type groupNorm struct {
	channels, groups, plane int
	epsilon                 float32
}

func groupNormKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "group_norm", Class: schema.ClassLayer, Shapes: "(c, …) -> (c, …)",
			Summary: "group normalization: normalizes each group of channels in a record to mean 0 and variance 1, then applies a trained scale and shift to each channel",
			Fields: []schema.Field{
				schema.Integer("groups", 8, "number of groups; 1 takes all channels together").AtLeast(1).Nameless(),
				schema.Number("epsilon", 1e-5, "added to the variance").Over(0),
				affineField(),
			}},
		Fit: fitGroupNorm,
	}
}

func fitGroupNorm(s *Site) Fitted {
	in, ok := s.one("group_norm")
	if !ok {
		return Fitted{}
	}
	groups := s.Int("groups")
	if len(in) == 0 || in[0]%groups != 0 {
		s.Fail("groups", "the number of channels (the first axis of the input shape %s) is not divisible by %d groups; change groups", shapes.String(in), groups)
		return Fitted{}
	}
	l := groupNorm{channels: in[0], groups: groups, plane: shapes.Size(in[1:]), epsilon: float32(s.Float("epsilon"))}
	return Fitted{Layer: l, Out: in, Params: s.normParams(l.channels), Work: l.channels,
		Keep: []int{groups, groups}, // Save the mean and the variance of each group for the backward pass.
		// For each record, Scratch holds the weight and bias gradients of every channel, and the two sums per group
		// that ChannelNormBackward returns besides dx. It also holds one shift per channel, which is -bias or 0.
		Scratch: 2*l.channels + 2*groups + l.channels,
	}
}

func (l groupNorm) norm(p *Pass) tensor.ChannelNorm {
	return tensor.ChannelNorm{Epsilon: l.epsilon, Mean: p.Keep(0), Variance: p.Keep(1), X: p.X(0),
		Channels: tensor.Channels{Rows: 1, Count: p.Rows() * l.groups, Plane: l.channels / l.groups * l.plane}}
}

func (l groupNorm) shape(p *Pass) tensor.Channels {
	return tensor.Channels{Rows: p.Rows(), Count: l.channels, Plane: l.plane}
}

func (l groupNorm) Forward(p *Pass) {
	shift := p.Scratch()[:l.channels]
	for c, b := range p.normBias(shift) {
		shift[c] = -b
	}
	p.Engine().ChannelNormForward(p.Y(), l.norm(p))
	p.Engine().ChannelAffine(p.Y(), p.Y(), p.normWeight(p.Work()), shift, l.shape(p))
}

func (l groupNorm) Backward(p *Pass) {
	if len(p.v.Node.Params) > 0 {
		l.backwardParams(p)
	}
	dx := p.DX(0)
	if dx == nil {
		return
	}
	n := p.Rows() * l.groups
	zeros, dw, db := p.Scratch()[:l.channels], p.Scratch()[l.channels:][:n], p.Scratch()[l.channels+n:][:n]
	clear(zeros)
	p.Engine().ChannelAffine(dx, p.DY(), p.normWeight(p.Work()), zeros, l.shape(p))
	p.Engine().ChannelNormBackward(dx, dw, db, dx, nil, l.norm(p))
}

// backwardParams accumulates the gradients of the weight (dy times the normalized input) and of the bias (dy). It sums
// first over the plane of each channel and then over the records.
func (l groupNorm) backwardParams(p *Pass) {
	n, perGroup := p.Rows()*l.channels, l.channels/l.groups
	dw, db := p.Scratch()[:n], p.Scratch()[n:2*n]
	p.Engine().PlaneDots(db, dw, p.DY(), p.X(0), p.Keep(0), l.plane, perGroup)
	for i, v := range p.Keep(1) {
		root := 1 / float32(math.Sqrt(float64(v+l.epsilon)))
		for c := i * perGroup; c < (i+1)*perGroup; c++ {
			dw[c] *= root
		}
	}
	p.Engine().ColSumLanes(p.Grad(0), dw, l.channels, p.LaneRows(1))
	p.Engine().ColSumLanes(p.Grad(1), db, l.channels, p.LaneRows(1))
}
