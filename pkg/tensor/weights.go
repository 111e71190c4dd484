package tensor

// Weights is the weight matrix or the filters of a layer, together with the precision in which they are multiplied. The
// operations in this file choose their kernel from it, so a layer is written once for all precisions.
//
// The first of Int8, BF16 and Float32 that is set holds the weights.
type Weights struct {
	Int8    *Int8Matrix
	BF16    []uint16
	Float32 []float32

	// Packed may hold a copy of Float32 that is ready for the kernel. It never changes a result.
	Packed *Packed
	// Outliers lists the input channels that an int8 product computes in float32. It may be nil.
	Outliers *Outliers

	// Mixed selects the mixed products, for Int8 or Float32. MixedGradient does so for the gradient of the weights.
	Mixed, MixedGradient bool
	// Taps makes a mixed convolution multiply tap by tap, instead of patch by patch.
	Taps bool
}

// Multiply is Gemm with the weights as B. It also adds g.LowRank, if that is set.
func (e *Engine) Multiply(c, a []float32, w *Weights, g Gemm) {
	g.Outliers = w.Outliers
	switch {
	case w.Int8 != nil && w.Mixed:
		e.GemmInt8Mixed(c, a, w.Int8, g)
	case w.Int8 != nil:
		e.GemmInt8(c, a, w.Int8, g)
	case w.BF16 != nil:
		e.GemmBF16(c, a, w.BF16, g)
	case w.Mixed:
		e.GemmMixed(c, a, w.Float32, g)
	case g.TransB && w.Packed.Serves(e):
		e.GemmPacked(c, a, w.Packed, g)
	default:
		e.Gemm(c, a, w.Float32, g)
	}

	if g.LowRank != nil && w.Int8 == nil { // An int8 product has added the update itself.
		e.AddLowRank(c, a, g)
	}
}

// Adds reports whether MultiplyAdd supports the weights. Only a mixed product can add to its result with the same
// rounding as a separate Add.
func (w *Weights) Adds() bool { return w.Mixed && w.Int8 == nil && w.BF16 == nil }

// MultiplyAdd adds the result of Multiply to c. w.Adds must be true.
func (e *Engine) MultiplyAdd(c, a []float32, w *Weights, g Gemm) {
	g.Outliers = w.Outliers
	e.AddGemmMixed(c, a, w.Float32, g)
}

// MultiplyLanes adds the gradient of Multiply's weights to dst, as GemmLanes does. It also adds the column sums of dy to
// bias, unless that is nil.
func (e *Engine) MultiplyLanes(dst, bias *Grad, dy, x []float32, w *Weights, out, in int, rows []int) {
	switch {
	case w.MixedGradient && bias != nil:
		e.GemmLanesMixedBias(dst, bias, dy, x, out, in, rows)
	case w.MixedGradient:
		e.GemmLanesMixed(dst, dy, x, out, in, rows)
	default:
		if bias != nil {
			e.ColSumLanes(bias, dy, out, rows)
		}
		e.GemmLanes(dst, dy, x, out, in, rows)
	}
}

// Lookup is Gather with the weights as its table.
func (e *Engine) Lookup(dst []float32, w *Weights, ids []int32, dim int) {
	switch {
	case w.Int8 != nil:
		e.GatherInt8(dst, w.Int8, ids)
	case w.BF16 != nil:
		e.GatherBF16(dst, w.BF16, ids, dim)
	default:
		e.Gather(dst, w.Float32, ids, dim)
	}
}

// Convolve is ConvForward with the weights as its filters.
func (e *Engine) Convolve(y, x []float32, w *Weights, bias []float32, c Conv, act Act) {
	switch {
	case w.Int8 != nil:
		e.ConvForwardInt8(y, x, w.Int8, bias, c, act)
	case w.Mixed && w.Taps:
		e.ConvForwardTaps(y, x, w.Float32, w.Packed, bias, c, act)
	case w.Mixed:
		e.ConvForwardMixed(y, x, w.Float32, bias, c, act)
	default:
		e.ConvForward(y, x, w.Float32, bias, c, act)
	}
}

// AddsBack reports whether ConvolveBack can add to the input gradient of the convolution c.
func (w *Weights) AddsBack(c Conv) bool { return w.Adds() && w.Taps && c.XLast }

// ConvolveBack computes the input gradient dx of Convolve. If add is set, which w.AddsBack must allow, it adds to dx.
func (e *Engine) ConvolveBack(dx, dy []float32, w *Weights, c Conv, add bool) {
	switch {
	case w.Int8 != nil:
		e.ConvBackwardInputInt8(dx, dy, w.Int8, c)
	case w.Mixed && w.Taps:
		e.ConvBackwardInputTaps(dx, dy, w.Float32, c, add)
	case w.Mixed:
		e.ConvBackwardInputMixed(dx, dy, w.Float32, c)
	default:
		e.ConvBackwardInput(dx, dy, w.Float32, c)
	}
}

// ConvolveLanes adds the gradient of Convolve's filters to dst, as ConvBackwardWeightLanes does.
func (e *Engine) ConvolveLanes(dst *Grad, x, dy []float32, w *Weights, c Conv, rows []int) {
	switch {
	case w.MixedGradient && w.Taps:
		e.ConvBackwardWeightLanesTaps(dst, x, dy, c, rows)
	case w.MixedGradient:
		e.ConvBackwardWeightLanesMixed(dst, x, dy, c, rows)
	default:
		e.ConvBackwardWeightLanes(dst, x, dy, c, rows)
	}
}
