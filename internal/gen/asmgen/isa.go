package main

import (
	"go/token"
	"go/types"
	"strconv"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/gotypes"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// isa holds what differs between AVX2 and AVX-512: the width and number of the registers, and how a partial vector is
// loaded and stored.
type isa struct {
	name  string
	lanes int // lanes is the number of float32 values in a vector.
	rows  int // rows is the maximum number of rows in a tile of a matrix product.

	labels *int // labels counts the generated labels, to keep their names unique.
}

var (
	avx2   = isa{name: "avx2", lanes: 8, rows: 6, labels: new(int)}
	avx512 = isa{name: "avx512", lanes: 16, rows: 12, labels: new(int)}
)

func (s isa) wide() bool { return s.lanes == 16 }

// bytes returns the size of a vector in bytes.
func (s isa) bytes() int { return 4 * s.lanes }

// vec returns a new vector register.
func (s isa) vec(c *build.Context) reg.VecVirtual {
	if s.wide() {
		return c.ZMM()
	}
	return c.YMM()
}

// mask selects elements of a vector. With AVX-512 it is a mask register. With AVX2 it is a vector whose elements are
// all ones or all zeros.
type mask struct {
	k reg.OpmaskVirtual
	v reg.VecVirtual
}

// loadMask loads a mask from the address p. The mask is stored as 16 bits for AVX-512, and as a vector of 32-bit words
// for AVX2. Package tensor provides the tables of masks.
func (s isa) loadMask(c *build.Context, p operand.Mem) mask {
	if s.wide() {
		k := c.K()
		c.KMOVW(p, k)
		return mask{k: k}
	}
	v := c.YMM()
	c.VMOVUPS(p, v)
	return mask{v: v}
}

// loadPart loads the elements that the mask m selects, and sets the other elements to +0.
func (s isa) loadPart(c *build.Context, m mask, from operand.Mem, v reg.VecVirtual) {
	if s.wide() {
		c.VMOVUPS_Z(from, m.k, v)
	} else {
		c.VMASKMOVPS(from, m.v, v)
	}
}

// storePart stores the leading elements that the mask m selects, and leaves the rest of the destination unchanged.
// AVX2's masked stores are slow on some CPUs, so with AVX2 it counts the elements and stores them in pieces of 8, 4, 2
// and 1.
func (s isa) storePart(c *build.Context, m mask, v reg.VecVirtual, to operand.Mem) {
	if s.wide() {
		c.VMOVUPS(v, m.k, to)
		return
	}
	n, p := c.GP64(), c.GP64()
	c.VMOVMSKPS(m.v, n.As32())
	c.LEAQ(to, p)
	w := c.YMM()
	c.VMOVAPS(v, w)
	*s.labels++
	label := "part" + strconv.Itoa(*s.labels)
	c.POPCNTL(n.As32(), n.As32())
	c.TESTL(operand.U32(8), n.As32())
	c.JEQ(operand.LabelRef(label + "Four"))
	c.VMOVUPS(w, operand.Mem{Base: p})
	c.Label(label + "Four")
	c.TESTL(operand.U32(4), n.As32())
	c.JEQ(operand.LabelRef(label + "Two"))
	c.VMOVUPS(w.AsX(), operand.Mem{Base: p})
	c.VPERM2F128(operand.Imm(0x11), w, w, w)
	c.ADDQ(operand.Imm(16), p)
	c.Label(label + "Two")
	c.TESTL(operand.U32(2), n.As32())
	c.JEQ(operand.LabelRef(label + "One"))
	c.VMOVLPS(w.AsX(), operand.Mem{Base: p})
	c.VPERMILPS(operand.Imm(0x0e), w, w)
	c.ADDQ(operand.Imm(8), p)
	c.Label(label + "One")
	c.TESTL(operand.U32(1), n.As32())
	c.JEQ(operand.LabelRef(label + "None"))
	c.VMOVSS(w.AsX(), operand.Mem{Base: p})
	c.Label(label + "None")
}

// zero sets v to +0.
func (s isa) zero(c *build.Context, v reg.VecVirtual) {
	if s.wide() {
		c.VPXORD(v, v, v)
	} else {
		c.VXORPS(v, v, v)
	}
}

// and sets dst to a & b.
func (s isa) and(c *build.Context, a operand.Op, b, dst reg.VecVirtual) {
	if s.wide() {
		c.VPANDD(a, b, dst)
	} else {
		c.VANDPS(a, b, dst)
	}
}

// part sets the elements of v that the mask m does not select to +0.
func (s isa) part(c *build.Context, m mask, v reg.VecVirtual) {
	if s.wide() {
		c.VMOVAPS_Z(v, m.k, v)
	} else {
		c.VANDPS(m.v, v, v)
	}
}

// swap returns a copy of v in which each element i is exchanged with element i^d. d must be 1, 2, 4 or 8.
func (s isa) swap(c *build.Context, v reg.VecVirtual, d int) reg.VecVirtual {
	t := s.vec(c)
	switch order := operand.Imm(map[int]uint64{1: 0xb1, 2: 0x4e, 4: 0xb1, 8: 0x4e}[d]); {
	case d < 4:
		c.VSHUFPS(order, v, v, t)
	case s.wide():
		c.VSHUFF32X4(order, v, v, t)
	default:
		c.VPERM2F128(operand.Imm(1), v, v, t)
	}
	return t
}

// function starts a new kernel, which takes a pointer to an argument struct. The two strings are the names of the
// kernel and of the struct type. It returns the register that holds the pointer.
func function(c *build.Context, name, kind string) reg.GPVirtual {
	pkg := types.NewPackage("tensor", "tensor")
	arg := types.NewNamed(types.NewTypeName(token.NoPos, pkg, kind, nil), types.NewStruct(nil, nil), nil)
	params := types.NewTuple(types.NewVar(token.NoPos, pkg, "p", types.NewPointer(arg)))
	c.Function(name)
	c.Pragma("noescape")
	c.Signature(gotypes.NewSignature(pkg, types.NewSignatureType(nil, nil, nil, params, nil, false)))
	p := c.GP64()
	c.Load(c.Param("p"), p)
	return p
}
