package neon

import "fmt"

// Packs writes the kernels that copy (pack) matrices into the panels that matrix products read. These copies would be
// slow in plain Go.
func Packs(f map[string]Layout) *Asm {
	a := New("pack")
	a.transpose(f["pack"])
	a.panels(f["pack"])
	for vecs := 1; vecs <= 4; vecs++ {
		a.copyRows(fmt.Sprintf("packCopy%d_neon", vecs), vecs, f["pack"])
	}
	for vecs := 1; vecs <= 2; vecs++ {
		a.line(fmt.Sprintf("packLine%d_neon", vecs), vecs, f["pack"])
	}
	a.gather(f["pack"])
	a.taps(f["pack"])
	return a
}

// copyRows writes the kernel that copies n rows of vecs vectors each. The last vector of each row may be partial, and
// is then padded with zeros.
func (a *Asm) copyRows(name string, vecs int, f Layout) {
	a.Func(name, "pack", f, 0)
	dst, src, n, last := a.Load("dst"), a.Load("src"), a.Load("n"), a.Load("mask")
	dstStep, srcStep, v := a.Load("dstStep"), a.Load("srcStep"), a.Vs(2*vecs)
	a.I("MOVD (%v), %v", last, last)
	// rows emits the loop over all rows. f loads the last vector of each row.
	rows := func(label string, f func(at int, x, y Vec)) {
		a.Label(label)
		for i := 0; i < 2*vecs; i += 2 {
			if i == 2*vecs-2 {
				f(16*i, v[i], v[i+1])
			} else {
				a.LoadPair(src, 16*i, v[i], v[i+1])
			}
		}
		for i := 0; i < 2*vecs; i += 2 {
			a.StorePair(v[i], v[i+1], dst, 16*i)
		}
		a.I("ADD %v, %v", srcStep, src)
		a.I("ADD %v, %v", dstStep, dst)
		a.I("SUBS $1, %v", n)
		a.I("BNE %s", label)
		a.I("RET")
	}
	a.I("TBZ $3, %v, part", last)
	rows("whole", func(at int, x, y Vec) { a.LoadPair(src, at, x, y) })
	rows("part", func(at int, x, y Vec) { a.LoadPart(Part{last}, src, at, x, y) })
}

// panels writes the kernel that packs n rows of several adjacent panels of columns. In the copy, the panels are dstStep
// bytes apart.
func (a *Asm) panels(f Layout) {
	a.Func("packPanels_neon", "pack", f, 0)
	row, line, n, v := a.Load("dst"), a.Load("src"), a.Load("n"), a.Vs(4)
	step, srcStep := a.Load("dstStep"), a.Load("srcStep")
	dst, src, left := a.R(), a.R(), a.R()
	a.Label("row")
	a.I("MOVD %v, %v", row, dst)
	a.I("MOVD %v, %v", line, src)
	a.I("MOVD %s, %v", a.Field("first"), left)
	a.Label("panel")
	for i := 0; i < 4; i += 2 {
		a.LoadPair(src, 16*i, v[i], v[i+1])
	}
	for i := 0; i < 4; i += 2 {
		a.StorePair(v[i], v[i+1], dst, 16*i)
	}
	a.I("ADD $64, %v", src)
	a.I("ADD %v, %v", step, dst)
	a.I("SUBS $1, %v", left)
	a.I("BNE panel")
	a.I("ADD $64, %v", row)
	a.I("ADD %v, %v", srcStep, line)
	a.I("SUBS $1, %v", n)
	a.I("BNE row")
	a.I("RET")
}

// line writes the kernel that copies 8 or 16 columns of a convolution's im2col matrix, when they are contiguous in the
// image.
func (a *Asm) line(name string, vecs int, f Layout) {
	a.Func(name, "pack", f, 0)
	dst, src, first, offsets := a.Load("dst"), a.Load("src"), a.Load("first"), a.Load("offsets")
	n, step, at, v := a.Load("n"), a.Load("dstStep"), a.R(), a.Vs(2)
	a.I("ADD %v, %v", first, src)
	a.Label("row")
	a.I("MOVW.P 4(%v), %v", offsets, at)
	a.I("ADD %v, %v", src, at)
	for i := range vecs {
		a.LoadPair(at, 32*i, v[0], v[1])
		a.StorePair(v[0], v[1], dst, 32*i)
	}
	a.I("ADD %v, %v", step, dst)
	a.I("SUBS $1, %v", n)
	a.I("BNE row")
	a.I("RET")
}

// gather writes the kernel that copies 8 columns of a convolution's im2col matrix from arbitrary image positions.
// Column j of row k is read from the byte address src + offsets[k] + columns[j].
func (a *Asm) gather(f Layout) {
	a.Func("packGather_neon", "pack", f, 0)
	places, table := a.Rs(8), a.Load("columns")
	for j, p := range places {
		a.I("MOVW %d(%v), %v", 4*j, table, p)
	}
	a.FreeR(table)
	a.elements(places, nil)
}

// taps writes the kernel that copies 8 columns of a convolution's im2col matrix from two runs of pixels. Two masks
// select whether column j has the byte offset first + 4j or second + 4j. Columns in neither mask become +0. For those,
// the kernel reads column 0, which is always valid, and discards the value.
func (a *Asm) taps(f Layout) {
	a.Func("packTaps_neon", "pack", f, 0)
	places, masks := a.Rs(8), a.Rs(8)
	for i, name := range []string{"first", "second"} {
		at, table, exists := a.Load(name), a.Load([]string{"mask", "mask2"}[i]), a.R()
		for j, p := range places {
			if i == 0 {
				a.I("MOVD %s, %v", a.Field("first"), p)
				a.I("MOVD $0, %v", masks[j])
			}
			a.I("MOVW %d(%v), %v", 4*j, table, exists)
			a.I("ORR %v, %v", exists, masks[j])
			a.I("CMP $0, %v", exists)
			a.I("CSEL NE, %v, %v, %v", at, p, p)
			a.I("ADD $4, %v", at)
		}
		a.FreeR(at, table, exists)
	}
	a.elements(places, masks)
}

// elements writes a loop that copies n rows of 8 elements. Element j of row k is read from src + offsets[k] +
// places[j]. If masks is not nil, the element is ANDed with masks[j].
func (a *Asm) elements(places, masks []Reg) {
	dst, src, offsets, n := a.Load("dst"), a.Load("src"), a.Load("offsets"), a.Load("n")
	at, x, y := a.R(), a.R(), a.R()
	a.Label("row")
	a.I("MOVW.P 4(%v), %v", offsets, at)
	a.I("ADD %v, %v", src, at)
	for j := 0; j < 8; j += 2 {
		for i, r := range []Reg{x, y} {
			a.I("MOVWU (%v)(%v), %v", at, places[j+i], r)
			if masks != nil {
				a.I("AND %v, %v", masks[j+i], r)
			}
		}
		a.I("STPW (%v, %v), %d(%v)", x, y, 4*j, dst)
	}
	a.AddField("dstStep", dst)
	a.I("SUBS $1, %v", n)
	a.I("BNE row")
	a.I("RET")
}

// transpose writes the kernel that copies 8 source rows, each with its own pointer, into 8 columns of a panel:
// dst[k][j] = rows[j][k]. It transposes 4×4 blocks, and copies the remaining elements one by one.
func (a *Asm) transpose(f Layout) {
	a.Func("packTranspose_neon", "pack", f, 0)
	table, dst, step, n := a.Load("rows"), a.Load("dst"), a.Load("dstStep"), a.Load("n")
	rows, v, u := make([]Reg, 8), a.Vs(8), a.Vs(4)
	for i := range rows {
		rows[i] = a.R()
		a.I("MOVD %d(%v), %v", 8*i, table, rows[i])
	}
	a.I("SUBS $4, %v", n)
	a.I("BLT rest")
	a.Label("block")
	for i, r := range rows {
		a.I("FMOVQ.P 16(%v), %s", r, v[i].F())
	}
	for half := 0; half < 8; half += 4 {
		a.Turn(v[half:half+4], u)
	}
	for k := range 4 {
		a.StorePair(v[k], v[4+k], dst, 0)
		a.I("ADD %v, %v", step, dst)
	}
	a.I("SUBS $4, %v", n)
	a.I("BGE block")
	a.Label("rest")
	a.I("ADDS $4, %v", n)
	a.I("BEQ done")
	a.Label("one")
	for i, r := range rows {
		a.I("VLD1.P 4(%v), %s", r, v[i/4].S(i%4))
	}
	a.StorePair(v[0], v[1], dst, 0)
	a.I("ADD %v, %v", step, dst)
	a.I("SUBS $1, %v", n)
	a.I("BNE one")
	a.Label("done")
	a.I("RET")
}

// Turn transposes the 4×4 matrix in the registers v in place. It overwrites the four scratch registers in spare.
func (a *Asm) Turn(v, spare []Vec) {
	for i, op := range []string{"zip1", "zip2"} {
		a.Three(op, spare[i], v[0], v[2])
		a.Three(op, spare[2+i], v[1], v[3])
	}
	for i := range 2 {
		a.Three("zip1", v[2*i], spare[i], spare[2+i])
		a.Three("zip2", v[2*i+1], spare[i], spare[2+i])
	}
}
