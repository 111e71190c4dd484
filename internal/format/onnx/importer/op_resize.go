package importer

import "math"

// resize converts a Resize or Upsample node that enlarges an image by repeating pixels. Many combinations of attributes
// have that effect, so it checks directly which source pixel each output pixel copies.
func (o *operator) resize() {
	x, mode := o.variable(0), o.string("mode", "nearest")
	rounding, place := o.string("nearest_mode", "round_prefer_floor"), o.string("coordinate_transformation_mode", "half_pixel")
	o.float("cubic_coeff_a", 0)
	if o.node.GetOpType() == "Upsample" || o.im.m.Opset < 11 {
		rounding, place = "floor", "asymmetric"
	}
	scales := o.scales(x)
	if o.err != nil {
		return
	}
	factor := int(scales[2])
	same := mode == "nearest" && factor >= 1 && factor <= 64 && scales[0] == 1 && scales[1] == 1 && scales[2] == float32(factor) && scales[3] == scales[2]
	for axis := 1; same && axis < 3; axis++ {
		n := x.value.Shape[axis]
		for i := range n * factor {
			same = same && source(i, n, factor, rounding, place) == i/factor
		}
	}
	if !same {
		o.failf("resizing by %v (mode %s, coordinates %s, rounding %s) is not supported; "+
			"lockstep supports only nearest-neighbor upsampling by the same integer factor in height and width", scales, mode, place, rounding)
		return
	}
	o.emit("upsample", map[string]any{"factor": int64(factor)}, nil, x)
}

// scales returns the resize factor for each of the four axes of an image batch. The file specifies either the factors
// or the output sizes.
func (o *operator) scales(x variable) []float32 {
	at := 2
	if o.node.GetOpType() == "Upsample" || o.im.m.Opset < 11 {
		at = 1
	}
	var scales []float32
	if o.has(3) {
		o.allowDynamic = !o.isDynamic(3, 1) && !o.isDynamic(3, 2) && !o.isDynamic(3, 3)
		batch, sizes := o.im.batchShape(x), o.intsInput(3)
		if len(sizes) == len(batch) {
			scales = fill(len(sizes), func(i int) float32 { return float32(sizes[i]) / float32(batch[i]) })
			if o.im.dynamicBatch && !o.isDynamic(3, 0) {
				scales[0] = 1 // The file hard-codes the batch size that was used during export, so ignore it.
			}
		}
	} else {
		scales = o.constant(at).F32
	}
	if o.err == nil && (len(scales) != 4 || len(x.value.Shape) != 3) {
		o.failf("its scales are %v for records of shape %v; only images can be resized", scales, x.value.Shape)
	}
	return scales
}

// source returns the index of the source pixel that nearest-neighbor resizing copies to the output pixel i. The source
// has n pixels, and is enlarged by the given factor. It returns -1 for an unknown rounding or coordinate mode.
func source(i, n, factor int, rounding, place string) int {
	at, scale := float64(i), float64(factor)
	switch place {
	case "half_pixel", "half_pixel_symmetric":
		at = (at+0.5)/scale - 0.5
	case "pytorch_half_pixel":
		at = (at+0.5)/scale - 0.5
		if n*factor == 1 {
			at = 0
		}
	case "tf_half_pixel_for_nn":
		at = (at + 0.5) / scale
	case "asymmetric":
		at /= scale
	case "align_corners":
		if n > 1 || factor > 1 {
			at *= float64(n-1) / float64(n*factor-1)
		}
	default:
		return -1
	}
	switch rounding {
	case "round_prefer_floor":
		at = math.Ceil(at - 0.5)
	case "round_prefer_ceil":
		at = math.Floor(at + 0.5)
	case "floor":
		at = math.Floor(at)
	case "ceil":
		at = math.Ceil(at)
	default:
		return -1
	}
	return min(max(int(at), 0), n-1)
}
