package neon

// int8Rows is the maximum number of rows of an int8 multiplication kernel.
const int8Rows = 4

// int8Tile writes a kernel that multiplies quantized inputs by 64×64 tiles of int8 weights. It keeps four registers of
// integer sums for each input row. With the SDOT instruction, they hold 16 columns. Without SDOT, they hold 8 columns
// with two partial sums each.
type int8Tile struct {
	*Asm
	sdot    bool
	sums    [][]Vec
	a, b, c Reg
	ahead   Reg
}

func (a *Asm) int8Multiply(rows int, sdot bool) {
	first, panels, line := a.Load("a"), a.Load("panels"), a.R()
	t := &int8Tile{Asm: a, sdot: sdot, a: a.R(), b: a.R(), c: a.Load("c"), ahead: a.R()}
	for range rows {
		t.sums = append(t.sums, a.Vs(4))
	}
	a.I("MOVD ZR, %v", line)
	a.Label("panel")
	scales, blocks, ahead := a.Load("scales"), a.Load("blocks"), a.Load("ahead")
	a.I("MOVD %v, %v", first, t.a)
	a.I("MOVD %s, %v", a.Field("b"), t.b)
	a.Label("block")
	a.I("ADD %v, %v, %v", line, ahead, t.ahead)
	lines := t.tile(scales)
	a.AddField("aBlock", t.a)
	a.AddField("aheadStep", ahead)
	a.I("ADD $4, %v", scales)
	a.repeat("block", blocks)
	a.I("ADD $%d, %v", rows*int8Record, first)
	a.I("ADD $%d, %v", rows*256, t.c)
	a.I("ADD $%d, %v", 64*lines, line)
	a.I("AND $4095, %v", line)
	a.repeat("panel", panels)
	a.I("RET")
}

// tile multiplies the inputs by the weight tile at t.b, and advances t.b to the next tile. It returns the number of
// cache lines of later weights that it prefetches. That is a whole tile, except in the kernel with the most rows, which
// spreads the prefetching over many panels of rows.
func (t *int8Tile) tile(scales Reg) (lines int) {
	width, group, level := 32, t.widening, "PLDL1KEEP"
	if t.sdot {
		width, group = 64, t.dots
	}
	lines = 64
	if len(t.sums) == int8Rows {
		lines, level = 8, "PLDL2KEEP"
	}
	columns, each := t.R(), lines*width/256
	t.I("MOVD $%d, %v", 256/width, columns)
	t.Label("columns")
	for range each {
		t.I("PRFM (%v), %s", t.ahead, level)
		t.I("ADD $64, %v", t.ahead)
	}
	for _, row := range t.sums {
		for _, v := range row {
			t.I("VMOVI $0, %v.B16", v)
		}
	}
	groups := t.R()
	t.I("MOVD $4, %v", groups)
	t.Label("groups")
	group()
	t.I("ADD $16, %v", t.a)
	t.repeat("groups", groups)
	t.I("SUB $64, %v", t.a)
	t.rescale(scales)
	t.I("SUB $%d, %v", 4096-width, t.b)
	t.I("ADD $%d, %v", width, t.c)
	t.repeat("columns", columns)
	t.I("ADD $%d, %v", 4096-256, t.b)
	t.I("SUB $256, %v", t.c)
	return lines
}

// values loads the next 16 int8 inputs of each row into a newly allocated register.
func (t *int8Tile) values() []Vec {
	x := t.Vs(len(t.sums))
	for r, v := range x {
		t.I("FMOVQ %d(%v), %s", r*int8Record, t.a, v.F())
	}
	return x
}

// dots accumulates the next 16 int8 products along k with the SDOT instruction, and advances the weight pointer.
func (t *int8Tile) dots() {
	x, weights := t.values(), t.Vs(8)
	for g := range 4 {
		w := weights[g%2*4:][:4]
		t.LoadPair(t.b, 256*g, w[0], w[1])
		t.LoadPair(t.b, 256*g+32, w[2], w[3])
		for r, row := range t.sums {
			for v, sum := range row {
				t.dot(sum, w[v], x[r], g)
			}
		}
	}
	t.I("ADD $1024, %v", t.b)
	t.Free(append(x, weights...)...)
}

// dot emits SDOT. It adds to each element of d the dot product of the corresponding four bytes of w with the selected
// four-byte word of x.
func (a *Asm) dot(d, w, x Vec, word int) {
	code := 0x4f80e000 | uint32(word&1)<<21 | uint32(x)<<16 | uint32(word>>1)<<11 | uint32(w)<<5 | uint32(d)
	a.word(code, "sdot v%d.4s, v%d.16b, v%d.4b[%d]", int(d), int(w), int(x), word)
}

// widening accumulates the next 16 int8 products along k on CPUs without SDOT, and advances the weight pointer.
func (t *int8Tile) widening() {
	x, w := t.values(), t.Vs(4)
	for g := 0; g < 4; g += 2 {
		t.LoadPair(t.b, 256*g, w[0], w[1])
		t.LoadPair(t.b, 256*g+256, w[2], w[3])
		for r, row := range t.sums {
			t.addWidened(row, w, x[r], g)
		}
	}
	t.I("ADD $1024, %v", t.b)
	t.Free(append(x, w...)...)
}

// addWidened accumulates 8 int8 products along k for 8 columns, using widening multiplications. The inputs are two
// 32-bit words of x, starting at index first, and the weights are in w. The accumulators in row hold two partial sums
// per column. Pairs of products are added in int16, which is safe because each is at most 127 * 127.
func (a *Asm) addWidened(row, w []Vec, x Vec, first int) {
	words, products := a.Vs(2), a.Vs(4)
	for i, op := range []string{"smull", "smlal"} {
		a.I("VDUP %s, %v.S4", x.S(first+i), words[i])
		for v, p := range products {
			a.multiplyLong(op, v%2, p, w[2*i+v/2], words[i])
		}
	}
	for v, p := range products {
		a.word(0x4e606800|uint32(p)<<5|uint32(row[v]), "sadalp v%d.4s, v%d.8h", int(row[v]), int(p))
	}
	a.Free(append(words, products...)...)
}

// joinHalves adds up the two partial sums that addWidened keeps for each column, and returns the registers that hold
// the result.
func (a *Asm) joinHalves(row []Vec) []Vec {
	a.I("VADDP %v.S4, %v.S4, %v.S4", row[1], row[0], row[0])
	a.I("VADDP %v.S4, %v.S4, %v.S4", row[3], row[2], row[1])
	return row[:2]
}

// multiplyLong emits smull or smlal, which multiply bytes into int16. half selects the lower (0) or the upper (1) half
// of the registers n and m.
func (a *Asm) multiplyLong(op string, half int, d, n, m Vec) {
	code := map[string]uint32{"smull": 0x0e20c000, "smlal": 0x0e208000}[op] | uint32(half)<<30
	suffix, unit := []string{"", "2"}[half], []string{"8b", "16b"}[half]
	a.word(code|uint32(m)<<16|uint32(n)<<5|uint32(d), "%s%s v%d.8h, v%d.%s, v%d.%[5]s", op, suffix, int(d), int(n), unit, int(m))
}

// rescale converts the integer sums to float32, multiplies them by the input and weight scales, and adds them to the
// output.
func (t *int8Tile) rescale(scales Reg) {
	ofTile, scale, c := t.V(), t.V(), t.Vs(2)
	t.I("FMOVS (%v), %s", scales, ofTile.F())
	for r, row := range t.sums {
		t.I("FMOVS %d(%v), %s", r*int8Record+64, t.a, scale.F())
		t.I("FMULS %s, %s", ofTile.F(), scale.F())
		if !t.sdot {
			row = t.joinHalves(row)
		}
		for v := 0; v < len(row); v += 2 {
			t.LoadPair(t.c, 256*r+16*v, c[0], c[1])
			for i, sum := range row[v : v+2] {
				t.Two("scvtf", sum, sum)
				t.MulAdd(c[i], sum, scale, 0)
			}
			t.StorePair(c[0], c[1], t.c, 256*r+16*v)
		}
	}
}
