package neon

import "math"

// lanes writes a kernel that runs the product for each lane by itself and adds it to C as
// integers. It reads the number of rows of the lanes one after the other.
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

// quantize raises the lane's maxima of |acc| (as integers: a NaN is above Inf) and adds
// round(acc*scale) to C.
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

// Rounder holds the constants for Round.
type Rounder struct{ Limit, Least Vec }

// Rounder loads the constants into two registers.
func (a *Asm) Rounder(limit, least Vec) Rounder {
	r := a.Constants()
	for i, w := range []uint32{math.Float32bits(1 << 31), 1 << 31} {
		a.I("FMOVQ %d(%v), %s", a.Constant(w, w, w, w), r, []Vec{limit, least}[i].F())
	}
	a.FreeR(r)
	return Rounder{limit, least}
}

// Round writes the nearest integers of n to d, -2^31 for a number that is out of range or
// NaN. The instruction by itself would give the nearest that exists, and 0.
func (a *Asm) Round(r Rounder, d, n, spare Vec) {
	a.Three("facgt", spare, r.Limit, n)
	a.Two("fcvtns", d, n)
	a.Three("bif", d, r.Least, spare)
}
