package main

import (
	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// sums writes two kernels that accumulate in float64: one sums float32 values, and the other sums their squares. Each
// reads 16*n values and adds them to the 16 strided partial sums in the output p.
func sums(c *build.Context, s isa, f layout) {
	for _, square := range []bool{false, true} {
		name := "sum64_"
		if square {
			name = "squares64_"
		}
		arg := function(c, name+s.name, "vector")
		n, x, p := c.GP64(), c.GP64(), c.GP64()
		c.MOVQ(operand.Mem{Base: arg, Disp: f["n"]}, n)
		c.MOVQ(operand.Mem{Base: arg, Disp: f["x"]}, x)
		c.MOVQ(operand.Mem{Base: arg, Disp: f["p"]}, p)
		acc := make([]reg.VecVirtual, 32/s.lanes)
		for i := range acc {
			acc[i] = s.vec(c)
			c.VMOVUPD(operand.Mem{Base: p, Disp: i * s.bytes()}, acc[i])
		}
		c.Label("run")
		c.PREFETCHT0(operand.Mem{Base: x, Disp: prefetchDistance})
		for i, a := range acc {
			v := s.vec(c)
			c.VCVTPS2PD(operand.Mem{Base: x, Disp: i * s.bytes() / 2}, v)
			if square { // The square of a float32 is exact in float64, so fusing the addition does not change the result.
				c.VFMADD231PD(v, v, a)
			} else {
				c.VADDPD(v, a, a)
			}
		}
		c.ADDQ(operand.Imm(64), x)
		c.DECQ(n)
		c.JNE(operand.LabelRef("run"))
		for i, a := range acc {
			c.VMOVUPD(a, operand.Mem{Base: p, Disp: i * s.bytes()})
		}
		c.VZEROUPPER()
		c.RET()
	}
}
