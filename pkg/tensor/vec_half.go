package tensor

import "math"

// widen converts the bfloat16 values in x to float32. The kernel reads aligned pairs of values, so the first and last
// element are converted separately.
func (w *worker) widen(dst []float32, x []uint16) {
	x = x[:len(dst)]
	if len(x) == 0 {
		return
	}
	first, last := int(uintptr(start(x))/2%2), len(x)-1
	dst[0], dst[last] = math.Float32frombits(uint32(x[0])<<16), math.Float32frombits(uint32(x[last])<<16)
	if pairs := (len(x) - first) / 2; pairs > 0 {
		v := w.resetVec(pairs)
		v.p, v.x = start(dst[first:]), start(x[first:])
		w.k.opWiden(v)
	}
}
