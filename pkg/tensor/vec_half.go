package tensor

import "math"

// ToBF16 converts x to bfloat16, rounding to nearest with ties to even. A NaN stays a NaN.
func (e *Engine) ToBF16(dst []uint16, x []float32) {
	need("ToBF16", "x", len(x), len(dst))
	for i := range dst {
		dst[i] = bf16(x[i])
	}
}

// FromBF16 converts the bfloat16 values in x to float32. The conversion is exact.
func (e *Engine) FromBF16(dst []float32, x []uint16) {
	need("FromBF16", "x", len(x), len(dst))
	e.pool.workers[0].widen(dst, x)
}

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

// ToFP16 converts x to IEEE half precision, rounding to nearest with ties to even. Values that round to more than 65504
// in magnitude become Inf. A NaN stays a NaN.
func (e *Engine) ToFP16(dst []uint16, x []float32) {
	need("ToFP16", "x", len(x), len(dst))
	for i := range dst {
		dst[i] = fp16(x[i])
	}
}

// FromFP16 converts the IEEE half-precision values in x to float32. The conversion is exact.
func (e *Engine) FromFP16(dst []float32, x []uint16) {
	need("FromFP16", "x", len(x), len(dst))
	for i := range dst {
		dst[i] = fromFP16(x[i])
	}
}

func bf16(x float32) uint16 {
	b := math.Float32bits(x)
	if x != x {
		return uint16(b>>16) | 1<<6
	}
	return uint16((b + 0x7fff + b>>16&1) >> 16)
}

func fp16(x float32) uint16 {
	b := math.Float32bits(x)
	sign, b := uint16(b>>16&0x8000), b&^(1<<31)
	switch {
	case b > 0x7f800000:
		return sign | 0x7e00
	case b >= 0x47800000: // Magnitudes of 2^16 and above overflow to Inf.
		return sign | 0x7c00
	// Below 2^-14 the result is subnormal. Adding 0.5 rounds the value to a multiple of 2^-24, the spacing of these
	// subnormals.
	case b < 0x38800000:
		return sign | uint16(math.Float32bits(math.Float32frombits(b)+0.5)-0x3f000000)
	}
	b += 0xfff + b>>13&1
	return sign | uint16((b-0x38000000)>>13)
}

func fromFP16(h uint16) float32 {
	sign, b := uint32(h&0x8000)<<16, uint32(h&0x7fff)
	switch {
	case b >= 0x7c00:
		return math.Float32frombits(sign | 0x7f800000 | (b-0x7c00)<<13)
	case b < 0x400:
		return math.Float32frombits(math.Float32bits(float32(b)*0x1p-24) | sign)
	}
	return math.Float32frombits(sign | (b<<13 + 0x38000000))
}
