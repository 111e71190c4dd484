package neon

// philox writes the kernel that generates n*8 blocks of Philox4x32-10 random words into the output p, four blocks at a
// time. The scalar arguments s0 and s1 are the key. s2 is the 64-bit number of the first block, and s3 and s4 are the
// fixed words of the counter. The caller ensures that the low 32 bits of the block number do not overflow within a
// call.
func (a *Asm) philox(f Layout) {
	a.Func("philox_neon", "vector", f, 0)
	c := a.Vs(4) // These registers must be consecutive, as the VST4 store requires.
	key, first, mul, next, pair, fixed := a.Vs(2), a.Vs(2), a.Vs(2), a.Vs(2), a.Vs(2), a.Vs(2)
	n, dst, block, table, high := a.Load("n"), a.Load("p"), a.Load("s2"), a.Constants(), a.R()
	constant := func(v Vec, words ...uint32) { a.I("FMOVQ %d(%v), %s", a.Constant(words...), table, v.F()) }
	for i, name := range []string{"s0", "s1"} {
		a.Spread(a.Field(name), first[i])
	}
	for i, name := range []string{"s3", "s4"} {
		a.Spread(a.Field(name), fixed[i])
	}
	for i, w := range []uint32{0xD2511F53, 0xCD9E8D57} {
		constant(mul[i], w, w, w, w)
	}
	a.I("LSL $1, %v", n)
	a.Label("four")
	a.I("VDUP %v, %v.S4", block, c[0])
	constant(c[1], 0, 1, 2, 3)
	a.Three("add", c[0], c[0], c[1])
	a.I("LSR $32, %v, %v", block, high)
	a.I("VDUP %v, %v.S4", high, c[1])
	for i := range 2 {
		a.Move(c[2+i], fixed[i])
		a.Move(key[i], first[i])
	}
	for round := range 10 {
		if round > 0 {
			for i, w := range []uint32{0x9E3779B9, 0xBB67AE85} {
				constant(pair[0], w, w, w, w)
				a.Three("add", key[i], key[i], pair[0])
			}
		}
		// Multiply counter words 0 and 2. The high halves of the products are XORed with the other two words and the
		// key. The low halves become the new words 1 and 3.
		for i := range 2 {
			a.wide(pair, c[2*i], mul[i])
			a.Three("uzp1", next[i], pair[0], pair[1])
			a.Three("uzp2", c[2*i], pair[0], pair[1])
		}
		a.Three("eor", c[2], c[2], c[1])
		a.Three("eor", c[2], c[2], key[0])
		a.Three("eor", c[0], c[0], c[3])
		a.Three("eor", c[0], c[0], key[1])
		a.Move(pair[0], c[0])
		a.Move(c[0], c[2])
		a.Move(c[2], pair[0])
		a.Move(c[1], next[1])
		a.Move(c[3], next[0])
	}
	a.I("VST4.P [%v.S4, %v.S4, %v.S4, %v.S4], 64(%v)", c[0], c[1], c[2], c[3], dst)
	a.I("ADD $4, %v", block)
	a.I("SUBS $1, %v", n)
	a.I("BNE four")
	a.I("RET")
}

// wide multiplies the four 32-bit elements of n and m into 64-bit products. Each of the two destination registers gets
// two products.
func (a *Asm) wide(to []Vec, n, m Vec) {
	for i, code := range []uint32{0x2ea0c000, 0x6ea0c000} {
		op, unit := []string{"umull", "umull2"}[i], []string{"2s", "4s"}[i]
		a.word(code|uint32(m)<<16|uint32(n)<<5|uint32(to[i]), "%s v%d.2d, v%d.%s, v%d.%s", op, int(to[i]), int(n), unit, int(m), unit)
	}
}
