package main

import (
	"slices"

	"github.com/mmcloughlin/avo/attr"
	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
)

// constants collects the read-only data of an assembly file. Each constant is a vector of 16 32-bit words, which are
// usually all equal.
type constants struct {
	c    *build.Context
	base operand.Mem
	at   map[[16]uint32]int
	all  [][16]uint32
}

func newConstants(c *build.Context, isa isa) *constants {
	return &constants{c: c, at: map[[16]uint32]int{}, base: operand.NewDataAddr(operand.NewStaticSymbol("constants_"+isa.name), 0)}
}

func (k *constants) table(t [16]uint32) operand.Mem {
	at, ok := k.at[t]
	if !ok {
		at = len(k.all)
		k.at[t] = at
		k.all = append(k.all, t)
	}
	return k.base.Offset(64 * at)
}

func (k *constants) word(w uint32) operand.Mem {
	var t [16]uint32
	for i := range t {
		t[i] = w
	}
	return k.table(t)
}

// write adds the collected constants to the assembly file.
func (k *constants) write(isa isa) error {
	if isa.wide() {
		if err := k.broadcast(); err != nil {
			return err
		}
	}
	k.c.StaticGlobal("constants_" + isa.name)
	k.c.DataAttributes(attr.RODATA | attr.NOPTR)
	for i, t := range k.all {
		for j, w := range t {
			k.c.AddDatum(64*i+4*j, operand.U32(w))
		}
	}
	return nil
}

// broadcast rewrites the instructions that read a constant of 16 equal words, so that they broadcast a single word
// instead. The linker aligns data to only 32 bytes, and a 64-byte load that crosses a cache line takes twice as long.
func (k *constants) broadcast() error {
	f, err := k.c.Result()
	if err != nil {
		return err
	}
	for _, fn := range f.Functions() {
		for _, i := range fn.Instructions() {
			switch {
			case !slices.ContainsFunc(i.Operands, k.equal):
			case i.Opcode == "VMOVUPS":
				i.Opcode = "VBROADCASTSS"
			default:
				i.Suffixes = append(i.Suffixes, "BCST")
			}
		}
	}
	return nil
}

// equal reports whether an operand refers to a constant whose words are all equal.
func (k *constants) equal(o operand.Op) bool {
	m, ok := o.(operand.Mem)
	if !ok || m.Symbol != k.base.Symbol {
		return false
	}
	t := k.all[(m.Disp-k.base.Disp)/64]
	return !slices.ContainsFunc(t[:], func(w uint32) bool { return w != t[0] })
}
