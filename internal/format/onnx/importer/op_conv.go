package importer

import (
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// decimal returns the shortest decimal that rounds to v as a float32.
func decimal(v float32) float64 {
	d, err := strconv.ParseFloat(strconv.FormatFloat(float64(v), 'g', -1, 32), 64)
	if err != nil {
		return float64(v)
	}
	return d
}

// window holds the sliding-window settings of a convolution or a pooling operator, with one entry per spatial axis.
type window struct {
	size, stride, dilation []int
	before, after          []int // before and after are the amounts of padding at the two ends of each axis.
}

// window reads the sliding-window attributes of a convolution or pooling node whose input is x. kernel is the window
// size that the weights imply, or nil if there are no weights.
func (o *operator) window(x variable, kernel []int) (w window) {
	axes := len(x.value.Shape) - 1
	if o.err == nil && axes != 1 && axes != 2 {
		o.failf("its input has shape %v; expected channels and one or two spatial axes", x.value.Shape)
	}
	if o.err != nil {
		return w
	}
	one := slices.Repeat([]int{1}, axes)
	w.size = o.ints("kernel_shape", nil)
	if w.size == nil {
		w.size = kernel
	}
	w.stride, w.dilation = o.ints("strides", one), o.ints("dilations", one)
	pads := o.ints("pads", make([]int, 2*axes))
	auto := o.string("auto_pad", "NOTSET")
	if len(w.size) != axes || kernel != nil && !slices.Equal(w.size, kernel) {
		o.failf("its kernel_shape %v does not match its input or the kernel of its weights, %v", w.size, kernel)
		return w
	}
	w.before, w.after = pads[:axes], pads[axes:]
	for i := range axes {
		if smaller := min(w.size[i], w.stride[i], w.dilation[i]); smaller < 1 || max(w.size[i], w.stride[i], w.dilation[i]) > 1<<12 {
			o.failf("a kernel of %v with strides %v and dilations %v is not supported", w.size, w.stride, w.dilation)
			return w
		}
		if auto == "SAME_UPPER" || auto == "SAME_LOWER" {
			w.same(i, x.value.Shape[i+1], auto == "SAME_LOWER")
		}
		if w.before[i] < 0 || w.after[i] < 0 {
			o.failf("negative padding is not supported")
		}
	}
	if !slices.Contains([]string{"NOTSET", "VALID", "SAME_UPPER", "SAME_LOWER", ""}, auto) {
		o.failf("its auto_pad is %q, which is not supported", auto)
	}
	return w
}

// same sets "SAME" padding on axis i, so that the output length is the input length divided by the stride, rounded up.
func (w *window) same(i, in int, lower bool) {
	out := (in + w.stride[i] - 1) / w.stride[i]
	total := max((out-1)*w.stride[i]+(w.size[i]-1)*w.dilation[i]+1-in, 0)
	w.before[i], w.after[i] = total/2, total-total/2
	if lower {
		w.before[i], w.after[i] = w.after[i], w.before[i]
	}
}

// symmetricPadding makes a window's padding equal on both sides of each axis. It moves any excess on one side into a
// separate pad layer.
func (o *operator) symmetricPadding(x variable, w *window) variable {
	for i := range w.before {
		smaller := min(w.before[i], w.after[i])
		x = o.padAxis(x, i+1, w.before[i]-smaller, w.after[i]-smaller)
		w.before[i], w.after[i] = smaller, smaller
	}
	return x
}

// padAxis adds a layer that zero-pads one axis of a record, unless both amounts are 0.
func (o *operator) padAxis(x variable, axis, before, after int) variable {
	if before == 0 && after == 0 {
		return x
	}
	fields := map[string]any{}
	setUnless(fields, "axis", int64(axis), int64(0))
	setUnless(fields, "before", int64(before), int64(0))
	setUnless(fields, "after", int64(after), int64(0))
	return o.layer("pad", fields, nil, x)
}

// conv converts a Conv node to a conv1d or conv2d layer.
func (o *operator) conv() {
	x, weight := o.variable(0), o.weight(1, "weight")
	if o.err == nil && len(weight.Shape) < 3 {
		o.failf("its weights have shape %v; expected at least 3 axes", weight.Shape)
	}
	if o.err != nil {
		return
	}
	w := o.window(x, weight.Shape[2:])
	groups := o.int("group", 1)
	x = o.symmetricPadding(x, &w)
	if o.err != nil {
		return
	}
	fields := map[string]any{"filters": int64(weight.Shape[0])}
	setUnless(fields, "groups", int64(groups), int64(1))
	tensors := []onnx.Tensor{weight}
	if o.has(2) {
		tensors = append(tensors, o.weight(2, "bias"))
	} else {
		fields["bias"] = false
	}
	kind := "conv1d"
	if len(w.size) == 2 {
		kind = "conv2d"
	}
	setPairUnless(fields, "kernel", w.size, 3)
	setPairUnless(fields, "stride", w.stride, 1)
	setPairUnless(fields, "padding", w.before, 0)
	setPairUnless(fields, "dilation", w.dilation, 1)
	o.emit(kind, fields, tensors, x)
}

// setPairUnless sets a layer setting that has a height and a width, unless both equal the default.
func setPairUnless(fields map[string]any, name string, value []int, fallback int64) {
	if v := pairField(value); v != any(fallback) {
		fields[name] = v
	}
}

func (o *operator) convTranspose() {
	x, weight := o.variable(0), o.weight(1, "weight")
	if o.err == nil && (len(weight.Shape) != 4 || len(x.value.Shape) != 3) {
		o.failf("its input has shape %v and its weights %v; only 2D transposed convolutions are supported", x.value.Shape, weight.Shape)
	}
	if o.err != nil {
		return
	}
	if auto := o.string("auto_pad", "NOTSET"); auto != "NOTSET" {
		o.failf("its auto_pad is %q, which is not supported", auto)
	}
	w := o.window(x, weight.Shape[2:])
	groups, more := o.int("group", 1), o.ints("output_padding", []int{0, 0})
	if o.err != nil {
		return
	}
	if !slices.Equal(w.before, w.after) {
		o.failf("its padding before (%v) and after (%v) must be equal", w.before, w.after)
		return
	}
	if groups < 1 {
		o.failf("its group is %d; expected at least 1", groups)
		return
	}
	fields := map[string]any{"filters": int64(weight.Shape[1]) * int64(groups)}
	setUnless(fields, "groups", int64(groups), int64(1))
	tensors := []onnx.Tensor{weight}
	if o.has(2) {
		tensors = append(tensors, o.weight(2, "bias"))
	} else {
		fields["bias"] = false
	}
	setPairUnless(fields, "kernel", w.size, 4)
	setPairUnless(fields, "stride", w.stride, 2)
	setPairUnless(fields, "padding", w.before, 1)
	setPairUnless(fields, "output_padding", more, 0)
	setPairUnless(fields, "dilation", w.dilation, 1)
	o.emit("conv_transpose2d", fields, tensors, x)
}

func (o *operator) pool(kind string) {
	x := o.variable(0)
	w := o.window(x, nil)
	ceil, counted := o.int("ceil_mode", 0) == 1, 0
	if kind == "max_pool" {
		o.want("storage_order", 0)
	} else {
		counted = o.int("count_include_pad", 0)
	}
	if o.err == nil && slices.Max(w.dilation) > 1 {
		o.failf("its dilations are %v; only 1 is supported", w.dilation)
	}
	if o.err != nil {
		return
	}
	if ceil && !slices.Equal(w.before, w.after) {
		o.failf("its padding before (%v) and after (%v) must be equal with ceil_mode", w.before, w.after)
	}
	flat := len(w.size) == 1
	if flat { // Implement 1-D pooling as 2-D pooling over an image of height 1.
		x.value.Shape = []int{x.value.Shape[0], 1, x.value.Shape[1]}
		w = window{size: []int{1, w.size[0]}, stride: []int{1, w.stride[0]}, before: []int{0, w.before[0]}, after: []int{0, w.after[0]}}
	}
	if counted == 1 {
		// Padding that counts toward the average is equivalent to explicit zeros, so a pad layer can supply it.
		x = o.symmetricPadding(x, &w)
	}
	if o.err != nil {
		return
	}
	fields := map[string]any{"size": pairField(w.size)}
	if !slices.Equal(w.stride, w.size) {
		fields["stride"] = pairField(w.stride)
	}
	setPairUnless(fields, "padding", w.before, 0)
	setUnless(fields, "count_include_pad", counted == 1 || slices.Max(w.before) == 0, true)
	if kind == "max_pool" {
		delete(fields, "count_include_pad")
	}
	if !slices.Equal(w.before, w.after) {
		ceil = o.equivalentCeilMode(x, kind, fields, w)
	}
	setUnless(fields, "ceil_mode", ceil, false)
	f := o.layer(kind, fields, nil, x)
	if o.err == nil && flat {
		f.value.Shape = []int{f.value.Shape[0], f.value.Shape[2]}
	}
	o.setOutput(f)
}

// equivalentCeilMode handles a pooling operator with asymmetric padding, which lockstep's layers lack. It returns the
// ceil_mode that gives the same output size with symmetric padding. Matching the size is enough, because padding that
// is excluded from the pooled values affects only the number of windows.
func (o *operator) equivalentCeilMode(x variable, kind string, fields map[string]any, w window) bool {
	want := fill(len(w.size), func(i int) int {
		return (x.value.Shape[i+1]+w.before[i]+w.after[i]-w.size[i])/w.stride[i] + 1
	})
	for _, ceil := range []bool{false, true} {
		fields["ceil_mode"] = ceil
		_, f, err := layer.FitOne(nn.Node{Kind: kind, Fields: fields}, o.im.net.Input, x.value)
		if err == nil && slices.Equal(f.Out[1:], want) {
			delete(fields, "ceil_mode")
			return ceil
		}
	}
	o.failf("its padding before (%v) and after (%v) must be equal", w.before, w.after)
	return false
}

// pad converts a Pad node. Only padding with zeros is supported.
func (o *operator) pad() {
	x, pads := o.variable(0), o.list("pads", 1)
	if mode := o.string("mode", "constant"); mode != "constant" {
		o.failf("its mode is %q; only constant padding is supported", mode)
	}
	value := o.float("value", 0)
	if o.has(2) {
		if t := o.constant(2); len(t.F32) == 1 {
			value = t.F32[0]
		}
	}
	rank := len(x.value.Shape) + 1
	if o.err == nil && (value != 0 || len(pads) != 2*rank || pads[0] != 0 || pads[rank] != 0 || o.has(3)) {
		o.failf("its pads %v with the value %v are not supported; lockstep pads only with zeros, and never pads the batch axis", pads, value)
	}
	if o.err != nil {
		return
	}
	for axis := range rank - 1 {
		x = o.padAxis(x, axis, pads[axis+1], pads[rank+axis+1])
	}
	o.setOutput(x)
}
