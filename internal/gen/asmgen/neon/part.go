package neon

// Part describes a partial vector in a pair of registers. It holds the number of valid elements, from 1 to 7.
type Part struct{ n Reg }

// rest handles the last 0 to 3 elements of a partial vector, which do not fill a register. It emits branches on their
// number, and calls f to emit each piece. f gets the size of the piece, 8 or 4 bytes, and the index of its first
// element.
func (a *Asm) rest(p Part, f func(bytes, element int)) {
	alone, done := a.NewLabel("alone"), a.NewLabel("done")
	a.I("TBZ $1, %v, %s", p.n, alone)
	f(8, 0)
	a.I("TBZ $0, %v, %s", p.n, done)
	f(4, 2)
	a.I("JMP %s", done)
	a.Label(alone)
	a.I("TBZ $0, %v, %s", p.n, done)
	f(4, 0)
	a.Label(done)
}

// LoadPart loads the valid elements of a partial vector into the registers x and y, and sets the other elements to +0.
func (a *Asm) LoadPart(p Part, from Reg, at int, x, y Vec) {
	r, few, done := a.R(), a.NewLabel("few"), a.NewLabel("loaded")
	a.I("ADD $%d, %v, %v", at, from, r)
	a.Zero(x, y)
	last := func(v Vec) {
		a.rest(p, func(bytes, element int) {
			switch {
			case bytes == 8:
				a.I("FMOVD.P 8(%v), %s", r, v.F())
			case element > 0:
				a.I("VLD1 (%v), %s", r, v.S(element))
			default:
				a.I("FMOVS (%v), %s", r, v.F())
			}
		})
	}
	a.I("TBZ $2, %v, %s", p.n, few)
	a.I("FMOVQ.P 16(%v), %s", r, x.F())
	last(y)
	a.I("JMP %s", done)
	a.Label(few)
	last(x)
	a.Label(done)
	a.FreeR(r)
}

// StorePart stores the valid elements of a partial vector from the registers x and y. It may overwrite x.
func (a *Asm) StorePart(p Part, x, y Vec, to Reg, at int) {
	r, few := a.R(), a.NewLabel("few")
	a.I("ADD $%d, %v, %v", at, to, r)
	a.I("TBZ $2, %v, %s", p.n, few)
	a.I("FMOVQ.P %s, 16(%v)", x.F(), r)
	a.Move(x, y)
	a.Label(few)
	a.rest(p, func(bytes, element int) {
		switch {
		case bytes == 8:
			a.I("FMOVD.P %s, 8(%v)", x.F(), r)
		case element > 0:
			a.I("VST1 %s, (%v)", x.S(element), r)
		default:
			a.I("FMOVS %s, (%v)", x.F(), r)
		}
	})
	a.FreeR(r)
}

// Keep keeps the valid elements of a partial vector in the registers x and y, and sets the other elements to +0.
func (a *Asm) Keep(p Part, x, y, spare Vec) {
	r, n := a.Constants(), a.R()
	at := a.Constant(^uint32(0), ^uint32(0), ^uint32(0), ^uint32(0), ^uint32(0), ^uint32(0), ^uint32(0), ^uint32(0), 0, 0, 0, 0, 0, 0, 0, 0)
	a.I("ADD $%d, %v", at+32, r)
	a.I("LSL $2, %v, %v", p.n, n)
	a.I("SUB %v, %v", n, r)
	for i, v := range []Vec{x, y} {
		a.I("FMOVQ %d(%v), %s", 16*i, r, spare.F())
		a.Three("and", v, v, spare)
	}
	a.FreeR(r, n)
}
