package neon

import "math"

// lanes writes a kernel that computes a separate matrix product for each lane (slice of the batch), quantizes it, and
// adds it to the integer matrix C. The lanes follow each other along the inner dimension, and the argument laneSize
// lists their lengths.
func (a *Asm) lanes(name string, rows, vecs int, f Layout) {
	t := a.newTile(name, rows, vecs, f)
	first, firstB := t.Load("a"), t.Load("b")
	t.bRow, t.c, t.panels = t.Load("bRow"), t.Load("c"), t.Load("panels")
	sizes, left, tops := t.R(), t.R(), t.R()
	t.Label("panel")
	t.rowsOfA(first)
	t.I("MOVD %v, %v", firstB, t.b)
	t.I("MOVD %s, %v", t.Field("laneSize"), sizes)
	t.I("MOVD %s, %v", t.Field("lanes"), left)
	t.I("MOVD %s, %v", t.Field("laneMax"), tops)
	t.Label("lane")
	t.I("MOVD.P 8(%v), %v", sizes, t.k)
	t.clear()
	t.sum("", func() {})
	t.quantize(tops)
	t.I("ADD $64, %v", tops)
	t.I("SUBS $1, %v", left)
	t.I("BNE lane")
	t.AddField("aNext", first)
	t.AddField("bNext", firstB)
	t.AddField("cNext", t.c)
	t.I("SUBS $1, %v", t.panels)
	t.I("BNE panel")
	t.I("RET")
}

// quantize adds round(acc*scale) to the integer matrix C, for each accumulator acc. It also updates the largest
// magnitudes seen in the current lane (slice of the batch), which are stored at tops. Magnitudes are compared as
// integers, so that NaN counts as larger than Inf.
func (t *tile) quantize(tops Reg) {
	spare := append(t.av, t.bv...)
	for len(spare) < 6 {
		spare = append(spare, t.V())
		defer func(v Vec) { t.Free(v) }(spare[len(spare)-1])
	}
	top, x, y := spare[0], spare[1], spare[2]
	t.I("FMOVQ (%v), %s", tops, top.F())
	t.parts("top", func(last *Part) {
		for _, row := range t.acc {
			if last != nil {
				t.Keep(*last, row[2*t.vecs-2], row[2*t.vecs-1], x)
			}
			for _, acc := range row {
				t.Two("fabs", x, acc)
				t.Three("smax", top, top, x)
			}
		}
	})
	t.I("FMOVQ %s, (%v)", top.F(), tops)
	scale, r := spare[0], t.Rounder(spare[3], spare[4])
	t.Spread(t.Field("scale"), scale)
	t.parts("add", func(last *Part) {
		t.eachRow(func(row int, c Reg) {
			for v := range t.vecs {
				pair := t.acc[row][2*v : 2*v+2]
				for _, acc := range pair {
					t.Three("fmul", acc, acc, scale)
					t.Round(r, acc, acc, x)
				}
				t.get(last, v, c, x, y)
				t.Three("add", pair[0], pair[0], x)
				t.Three("add", pair[1], pair[1], y)
				t.put(last, v, pair[0], pair[1], c)
			}
		})
	})
}

// Rounder holds the registers with the constants that [Asm.Round] needs to convert floats to int32.
type Rounder struct{ Limit, Least Vec }

// Rounder loads the constants that Round needs into the two given registers.
func (a *Asm) Rounder(limit, least Vec) Rounder {
	r := a.Constants()
	for i, w := range []uint32{math.Float32bits(1 << 31), 1 << 31} {
		a.I("FMOVQ %d(%v), %s", a.Constant(w, w, w, w), r, []Vec{limit, least}[i].F())
	}
	a.FreeR(r)
	return Rounder{limit, least}
}

// Round converts the floats in n to the nearest int32 values in d. As on x86, NaN and numbers that are out of range
// become -2^31. The NEON instruction alone would saturate, and would convert NaN to 0.
func (a *Asm) Round(r Rounder, d, n, spare Vec) {
	a.Three("facgt", spare, r.Limit, n)
	a.Two("fcvtns", d, n)
	a.Three("bif", d, r.Least, spare)
}
