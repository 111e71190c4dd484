package neon

import (
	"fmt"
	"math"
)

// int8Record is the size in bytes of one quantized block of the input matrix A. The block's scale follows its 64
// values.
const int8Record = 80

// These constants mirror the norm bound of boundNorm in package tensor. Int8NormOfA is the maximum Euclidean norm of a
// group of quantized inputs. LostSquares is added to a sum of squares, to make up for terms that have underflowed.
const (
	Int8NormOfA = 136
	LostSquares = 0x1p-126
)

// Int8 writes the kernels for int8 and mixed-precision matrix products. int8_kernels.go in package tensor specifies the
// int8 kernels.
func Int8(rows, tile, mixed Layout) *Asm {
	a := New("int8")
	a.int8Rotate(rows)
	a.int8Quantize(rows, "int8Quantize_neon", false)
	a.int8Quantize(rows, "int8Quantize_neonpaired", true)
	a.int8Transpose(rows)
	for _, suffix := range []string{"_neon", "_sdot"} {
		list := ""
		for r := 1; r <= int8Rows; r++ {
			name := fmt.Sprint("int8Multiply", r, suffix)
			a.Func(name, "int8Tile", tile, 0)
			a.int8Multiply(r, suffix == "_sdot")
			list += name + ",\n"
		}
		a.Go(fmt.Sprintf("\n// int8Multiply%s lists the kernels by rows.\nfunc int8Multiply%[1]s() []func(*int8Tile) {\nreturn []func(*int8Tile){\n%s}\n}\n", suffix, list))
	}
	a.mixed(mixed)
	return a
}

// repeat ends a loop: it decrements the counter n, and jumps to label unless n has reached 0.
func (a *Asm) repeat(label string, n Reg) {
	a.I("SUBS $1, %v", n)
	a.I("BNE %s", label)
}

// vector loads four constant 32-bit words into a newly allocated register.
func (a *Asm) vector(words ...uint32) Vec {
	v, table := a.V(), a.Constants()
	a.I("FMOVQ %d(%v), %s", a.Constant(words...), table, v.F())
	a.FreeR(table)
	return v
}

// butterflySigns returns the sign vectors for the Hadamard transform's butterflies of distance 1 and 2. The sign is 1
// for the lower element of each butterfly, and -1 for the upper element.
func (a *Asm) butterflySigns() [2]Vec {
	plus, minus := math.Float32bits(1), math.Float32bits(-1)
	return [2]Vec{a.vector(plus, minus, plus, minus), a.vector(plus, plus, minus, minus)}
}

// hadamard applies the Hadamard transform to a block of 64 floats. For butterflies within a register, one multiply-add
// with a vector of ±1 computes both the sums and the differences. The result ends up in different registers, which
// replace the entries of v.
func (a *Asm) hadamard(v []Vec, signs [2]Vec) {
	for stage, swap := range []string{"VREV64 %v.S4, %v.S4", "VEXT $8, %[1]v.B16, %[1]v.B16, %v.B16"} {
		for i, x := range v {
			v[i] = a.V()
			a.I(swap, x, v[i])
			a.Three("fmla", v[i], x, signs[stage])
			a.Free(x)
		}
	}
	for d := 1; d < len(v); d *= 2 {
		for i, x := range v {
			if i&d == 0 {
				v[i] = a.V()
				a.Three("fadd", v[i], x, v[i+d])
				a.Three("fsub", v[i+d], x, v[i+d])
				a.Free(x)
			}
		}
	}
}

// int8Block loads 64 float32 values into newly allocated registers.
func (a *Asm) int8Block(from Reg) []Vec {
	v := a.Vs(16)
	for i := 0; i < len(v); i += 2 {
		a.LoadPair(from, 16*i, v[i], v[i+1])
	}
	return v
}

// combine applies the instruction op elementwise to the block in the registers v and a block in memory. The result
// replaces v.
func (a *Asm) combine(op string, v []Vec, with Reg) {
	t := a.Vs(2)
	for i := 0; i < len(v); i += 2 {
		a.LoadPair(with, 16*i, t[0], t[1])
		a.Three(op, v[i], v[i], t[0])
		a.Three(op, v[i+1], v[i+1], t[1])
	}
	a.Free(t...)
}

func (a *Asm) int8Rotate(f Layout) {
	a.Func("int8Rotate_neon", "int8Rows", f, 0)
	dst, src, factors, n := a.Load("dst"), a.Load("src"), a.Load("factors"), a.Load("n")
	load, bias, signs := a.Load("load"), a.Load("bias"), a.butterflySigns()
	before := a.Load("before")
	a.Label("block")
	v := a.int8Block(src)
	a.I("CBZ %v, rotate", before)
	a.combine("fmul", v, before)
	a.I("ADD $256, %v", before)
	a.Label("rotate")
	a.hadamard(v, signs)
	a.combine("fmul", v, factors)
	for i, term := range [][2]Reg{{load, dst}, {bias, bias}} {
		a.I("CBZ %v, skip%d", term[0], i)
		a.combine("fadd", v, term[1])
		a.Label(fmt.Sprint("skip", i))
	}
	for i := 0; i < len(v); i += 2 {
		a.StorePair(v[i], v[i+1], dst, 16*i)
	}
	a.AddField("srcStep", src)
	a.AddField("dstStep", dst)
	a.repeat("block", n)
	a.I("RET")
}

// int8Quantize writes the kernel that rotates blocks of 64 inputs and quantizes them to int8. Unlike on x86, it stores
// no bias correction, because the weights are stored without a bias on arm64.
func (a *Asm) int8Quantize(f Layout, name string, paired bool) {
	a.Func(name, "int8Rows", f, 0)
	dst, src, factors, n := a.Load("dst"), a.Load("src"), a.Load("factors"), a.Load("n")
	signs, limit := a.butterflySigns(), a.vector(math.Float32bits(127), 0, 0, 0)
	a.Label("block")
	v := a.int8Block(src)
	a.combine("fmul", v, factors)
	a.hadamard(v, signs)
	top, t := a.greatestMagnitude(v, paired), a.V()
	if paired {
		a.boundNorm(v, top)
	}
	a.I("FSUBS %s, %[1]s, %s", top.F(), t.F()) // Compute top - top + top, which turns an infinite scale into NaN.
	a.I("FADDS %s, %s", top.F(), t.F())
	a.I("FMOVS %s, 64(%v)", t.F(), dst)
	a.I("FDIVS %s, %s, %s", top.F(), limit.F(), t.F())
	a.I("VDUP %s, %v.S4", t.S(0), t)
	for _, x := range v {
		a.Three("fmul", x, x, t)
		a.Two("fcvtns", x, x)
	}
	for i := 0; i < len(v); i += 4 {
		a.I("VUZP1 %v.H8, %v.H8, %[2]v.H8", v[i+1], v[i])
		a.I("VUZP1 %v.H8, %v.H8, %[2]v.H8", v[i+3], v[i+2])
		a.I("VUZP1 %v.B16, %v.B16, %[2]v.B16", v[i+2], v[i])
		a.I("FMOVQ %s, %d(%v)", v[i].F(), 4*i, dst)
	}
	a.AddField("srcStep", src)
	a.AddField("dstStep", dst)
	a.AddField("factorStep", factors)
	a.repeat("block", n)
	a.I("RET")
}

// greatestMagnitude computes the largest magnitude in v, with the kernel argument "least" as a lower bound. The result
// is in the first element of a new register. Magnitudes are compared as integers, so that a NaN counts as the largest.
// If paired is set, the magnitudes of each pair of adjacent elements are added first.
func (a *Asm) greatestMagnitude(v []Vec, paired bool) Vec {
	magnitudes := func(to, x Vec) {
		a.Two("fabs", to, x)
		if paired {
			a.Three("faddp", to, to, to)
		}
	}
	tops, t := a.Vs(2), a.V()
	a.Spread(a.Field("least"), tops[0])
	magnitudes(tops[1], v[0])
	for i, x := range v[1:] {
		magnitudes(t, x)
		a.Three("smax", tops[i%2], tops[i%2], t)
	}
	a.Three("smax", t, tops[0], tops[1])
	a.greatestWord(t)
	a.Free(tops...)
	return t
}

// greatestWord sets the first element of v to the maximum of its four int32 elements.
func (a *Asm) greatestWord(v Vec) {
	a.word(0x4eb0a800|uint32(v)<<5|uint32(v), "smaxv s%d, v%[1]d.4s", int(v))
}

// boundNorm enlarges the quantization scale of the block v, so that no group of 16 quantized values exceeds the allowed
// Euclidean norm. It does so by raising the register top, which holds the magnitude that is quantized to 127. It is the
// vector version of groupSquares and boundNorm in package tensor.
func (a *Asm) boundNorm(v []Vec, top Vec) {
	s := a.Vs(4)
	for i, x := range v {
		a.Three([]string{"fmul", "fmla"}[min(i/4, 1)], s[i%4], x, x)
	}
	a.Three("fadd", s[0], s[0], s[2])
	a.Three("fadd", s[1], s[1], s[3])
	a.Three("faddp", s[0], s[0], s[1])
	a.greatestWord(s[0])
	norm, limit := s[0], s[1]
	with := func(op string, constant float32, x, to Vec) {
		c := a.vector(math.Float32bits(constant), 0, 0, 0)
		a.I(op+" %s, %s, %s", c.F(), x.F(), to.F())
		a.Free(c)
	}
	with("FADDS", LostSquares, norm, norm)
	a.I("FSQRTS %s, %[1]s", norm.F())
	with("FMULS", 127.0/Int8NormOfA, norm, norm)
	with("FMULS", 3, top, limit)
	a.I("FMINS %s, %s", limit.F(), norm.F())
	a.I("FMAXS %s, %s", norm.F(), top.F())
	a.Free(s...)
}

// int8Transpose writes the kernel that transposes a 64×64 tile of int8 weights. The tile is treated as a 16×16 grid of
// 4×4 blocks.
func (a *Asm) int8Transpose(f Layout) {
	a.Func("int8Transpose_neon", "int8Rows", f, 0)
	dst, src, n := a.Load("dst"), a.Load("src"), a.R()
	order, v := a.vector(0x0c080400, 0x0d090501, 0x0e0a0602, 0x0f0b0703), a.Vs(16)
	a.I("MOVD $16, %v", n)
	a.Label("group")
	for i := 0; i < len(v); i += 2 {
		a.LoadPair(src, 16*i, v[i], v[i+1])
	}
	for i, x := range v {
		a.I("VTBL %v.B16, [%v.B16], %[2]v.B16", order, x)
		a.I("FMOVQ %s, %d(%v)", x.F(), 256*i, dst)
	}
	a.I("ADD $256, %v", src)
	a.I("ADD $16, %v", dst)
	a.repeat("group", n)
	a.I("RET")
}
