package tensor

import (
	"math"
	"unsafe"
)

func portableInt8() *int8Kernels {
	k := &int8Kernels{name: "portable", mixed: portableMixed(), int8Limits: usualInt8Limits()}
	k.rotate, k.transpose = (*int8Rows).rotate, (*int8Rows).transpose
	k.plain = int8Form{quantize: func(r *int8Rows) { r.quantize(false) }, multiply: []func(*int8Tile){(*int8Tile).multiply}}
	k.paired = int8Form{quantize: func(r *int8Rows) { r.quantize(true) }, multiply: k.plain.multiply}
	return k
}

type int8Record struct {
	values [Int8Block]int8
	scale  float32
	offset int32
	_      [4]int16
}

func blockAt(p unsafe.Pointer, i int, step uintptr) *[Int8Block]float32 {
	return (*[Int8Block]float32)(unsafe.Add(p, uintptr(i)*step))
}

// hadamard multiplies v in place by the unnormalized 64 x 64 Hadamard matrix. It uses the fast Walsh-Hadamard
// transform, with butterflies of distance 1, 2, … 32 in that order.
func hadamard(v *[Int8Block]float32) {
	for d := 1; d < Int8Block; d *= 2 {
		for at := 0; at < Int8Block; at += 2 * d {
			for i := at; i < at+d; i++ {
				v[i], v[i+d] = v[i]+v[i+d], v[i]-v[i+d]
			}
		}
	}
}

func (r *int8Rows) quantize(paired bool) {
	for i := range r.n {
		v, top := *blockAt(r.src, i, r.srcStep), uint32(r.least)
		for j, f := range blockAt(r.factors, i, r.factorStep) {
			v[j] = float32(v[j] * f)
		}
		hadamard(&v)
		for j, x := range v {
			if paired {
				x = float32(math.Abs(float64(x))) + float32(math.Abs(float64(v[j^1])))
			}
			top = max(top, math.Float32bits(x)&^(1<<31))
		}
		if paired {
			top = math.Float32bits(boundNorm(math.Float32frombits(top), groupSquares(&v), int8NormOfA))
		}
		record := (*int8Record)(unsafe.Add(r.dst, uintptr(i)*r.dstStep))
		*record = int8Record{scale: math.Float32frombits(top)}
		if !(record.scale <= math.MaxFloat32) {
			record.scale = float32(math.NaN())
			continue
		}
		inverse := 127 / record.scale
		for j, x := range v {
			const round = 3 << 22 // Adding and subtracting this constant rounds a float32 to an integer, with ties to even.
			record.values[j] = int8(float32(float32(x*inverse)+round) - round)
			record.offset -= int8Bias * int32(record.values[j])
		}
	}
}

// groupSquares returns the largest sum of squares among the four groups of v. Group g consists of the elements 8i+2g
// and 8i+2g+1 for all i.
func groupSquares(v *[Int8Block]float32) (greatest float32) {
	var s [16]float32
	for i, x := range v {
		s[i%16] = fma32(x, x, s[i%16])
	}
	for i := 0; i < 8; i += 2 {
		greatest = max(greatest, (s[i]+s[i+8])+(s[i+1]+s[i+9]))
	}
	return greatest
}

func (r *int8Rows) rotate() {
	for i := range r.n {
		v, dst := *blockAt(r.src, i, r.srcStep), blockAt(r.dst, i, r.dstStep)
		if r.before != nil {
			for j, f := range blockAt(r.before, i, 4*Int8Block) {
				v[j] = float32(v[j] * f)
			}
		}
		hadamard(&v)
		for j, f := range blockAt(r.factors, 0, 0) {
			x := float32(v[j] * f)
			if r.load != 0 {
				x += dst[j]
			}
			if r.bias != nil {
				x += blockAt(r.bias, 0, 0)[j]
			}
			dst[j] = x
		}
	}
}

// tileBytes is the memory layout of a 64 x 64 int8 tile. Element (i, j) is at [j/4][i][j%4].
type tileBytes [Int8Block / 4][Int8Block][4]byte

func (r *int8Rows) transpose() {
	dst, src := (*tileBytes)(r.dst), (*tileBytes)(r.src)
	for g := range dst {
		for i := range dst[g] {
			from := src[i/4][4*g:][:4]
			dst[g][i] = [4]byte{from[0][i%4], from[1][i%4], from[2][i%4], from[3][i%4]}
		}
	}
}

func (t *int8Tile) multiply() {
	tiles, scales := unsafe.Slice((*tileBytes)(t.b), t.blocks), unsafe.Slice((*float32)(t.scales), t.blocks)
	for row := range t.panels {
		c := blockAt(t.c, row, 4*Int8Block)
		for b := range tiles {
			a := (*int8Record)(unsafe.Add(t.a, uintptr(b)*t.aBlock+uintptr(row)*unsafe.Sizeof(int8Record{})))
			var dots [Int8Block]int32
			for g := range tiles[b] {
				a0, a1, a2, a3 := int32(a.values[4*g]), int32(a.values[4*g+1]), int32(a.values[4*g+2]), int32(a.values[4*g+3])
				for i := range dots {
					w := &tiles[b][g][i]
					dots[i] += a0*biased(w[0]) + a1*biased(w[1]) + a2*biased(w[2]) + a3*biased(w[3])
				}
			}
			scale := a.scale * scales[b]
			for i, dot := range dots {
				c[i] = fma32(float32(dot+a.offset), scale, c[i])
			}
		}
	}
}

// biased returns the value of a stored weight byte, which includes int8Bias. The byte is signed if the bias is 0, and
// unsigned otherwise.
func biased(b byte) int32 {
	if int8Bias == 0 {
		return int32(int8(b))
	}
	return int32(b)
}
