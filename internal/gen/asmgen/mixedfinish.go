package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// finishingKernels writes two variants of the VNNI kernel t, which scale the sums while they are in registers instead of
// storing them as integers. It returns the Go source of the fields of tensor.mixedKernel that hold these variants.
//
// The kernel without VNNI has no such variants, because they made its convolutions about 3% slower on a Zen 3.
func (t mixedTile) finishingKernels(f layout) (fields string) {
	for _, variant := range []struct {
		field, name string
		finish      func(*mixedTile)
	}{{"scaled", "mixedScaled", (*mixedTile).storeScaled}, {"quantized", "mixedQuantized", (*mixedTile).addQuantized}} {
		name := variant.name + t.suffix(t.form)
		t.arg, t.finish = t.begin(name, "mixedTile", f), variant.finish
		t.write()
		fields += fmt.Sprintf(", %s: %s", variant.field, name)
	}
	return fields
}

// startFromOffsets sets the sums of each row to the correction for that row, which saves adding it afterwards.
func (t *mixedTile) startFromOffsets() {
	offsets := t.field(t.arg("aOffsets"))
	for r := range t.rows {
		for v := range t.vecs {
			t.VBROADCASTSS(operand.Mem{Base: offsets, Disp: 4 * r}, t.sum(r, v))
		}
	}
}

// eachScaled converts each sum to float32, multiplies it by the scale of its column, and calls f with the sum and its
// address in C. The register t.word() holds the scale of the sum's row during that call.
func (t *mixedTile) eachScaled(f func(r, v int, sum reg.Physical, c operand.Mem)) {
	ofRows, ofColumns := t.field(t.arg("aScales")), t.field(t.arg("bScales"))
	t.ADDQ(t.column, ofColumns)
	t.eachRow(t.arg("c"), t.arg("cRow"), t.column, func(r int, row operand.Mem) {
		t.VBROADCASTSS(operand.Mem{Base: ofRows, Disp: 4 * r}, t.word())
		for v := range t.vecs {
			sum, at := t.sum(r, v), v*t.isa.bytes()
			t.VCVTDQ2PS(sum, sum)
			t.VMULPS(operand.Mem{Base: ofColumns, Disp: at}, sum, sum)
			f(r, v, sum, row.Offset(at))
		}
	})
}

// storeScaled finishes a panel as vecRowsScaleSums does.
func (t *mixedTile) storeScaled() {
	z := t.field(t.arg("z"))
	t.ADDQ(t.column, z)
	t.eachScaled(func(r, v int, sum reg.Physical, c operand.Mem) {
		if r > 0 && v == 0 {
			t.ADDQ(t.arg("zRow"), z)
		}
		t.VFMADD213PS(operand.Mem{Base: z, Disp: v * t.isa.bytes()}, t.word(), sum)
		t.VMOVUPS(sum, c)
	})
}

// addQuantized finishes a panel as vecRowsQuantizeSums does.
func (t *mixedTile) addQuantized() {
	scale, top, magnitude := t.weights(0), t.weights(1), t.product(0)
	tops := operand.Mem{Base: t.field(t.arg("tops"))}
	t.VBROADCASTSS(t.arg("scale"), scale)
	t.VMOVUPS(tops, top)
	t.eachScaled(func(_, _ int, sum reg.Physical, c operand.Mem) {
		t.VMULPS(t.word(), sum, sum)
		t.VBROADCASTSS(t.splat(1<<31-1), magnitude)
		t.VANDPS(sum, magnitude, magnitude)
		t.VPMAXSD(magnitude, top, top)
		t.VMULPS(scale, sum, sum)
		t.VCVTPS2DQ(sum, sum)
		t.VPADDD(c, sum, sum)
		t.VMOVUPS(sum, c)
	})
	t.VMOVUPS(top, tops)
}
