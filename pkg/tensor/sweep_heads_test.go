package tensor

func sweepGemmCausal(c *trial) {
	g := Gemm{M: c.upTo(50), N: c.upTo(80), K: c.upTo(50), TransA: c.r.IntN(2) == 0, Accumulate: c.r.IntN(2) == 0}
	g.Ldb, g.Ldc = g.N+c.r.IntN(3), g.N+c.r.IntN(3)
	g = g.dense()
	mask := Causal{OfA: c.r.IntN(2) == 0, Diagonal: c.r.IntN(90) - 40}
	y := c.out(stored(false, g.Ldc, g.M, g.N))
	a, b := c.in(stored(g.TransA, g.Lda, g.M, g.K)), c.in(stored(false, g.Ldb, g.K, g.N))
	c.e.GemmCausal(y, a, b, g, mask)

	// A block is skipped if the first element of its last row is masked.
	skipped := func(row, col, rows int) bool { return col/16*16 > min(row/16*16+16, rows)-1+mask.Diagonal }
	was := c.was(y)
	c.check("product", y, g.K, func(i int) (sum num) {
		row, col := i/g.Ldc, i%g.Ldc
		if col >= g.N {
			return exact(was[i])
		}
		if g.Accumulate {
			sum = exact(was[i])
		}
		for k := range g.K {
			at, skip := row*g.Lda+k, skipped(row, k, g.M)
			if g.TransA {
				at, skip = k*g.Lda+row, skipped(k, row, g.K)
			}
			if !mask.OfA {
				skip = skipped(row, col, g.M)
			}
			if !skip {
				sum = fma(exact(a[at]), exact(b[k*g.Ldb+col]), sum)
			}
		}
		return sum
	})
}

func sweepHeadRows(c *trial) {
	s := c.cells()
	dst, x := s.matrix(1, c.out), s.before()
	c.batch(s.rows, func(a, b int) { c.e.CopyScaledStrided(dst.of(a), x.of(a), -1.5, b-a, s.n, s.n) })
	s.checkCells("copy", dst.X, dst, 1, 1, func(row, _, i int) num { return exact(x.X[row*x.Step+i]).mul(exact(-1.5)) })

	xy, cos, sin := s.matrix(2, c.out), s.before(), s.before()
	c.e.PrefetchStrided(xy.of(0), s.rows, s.n) // Prefetching must not change anything.
	c.batch(s.rows, func(a, b int) { c.e.RotateStrided(xy.of(a), cos.of(a), sin.of(a), b-a, s.n) })
	was := c.was(xy.X)
	s.checkCells("rotated", xy.X, xy, 2, 3, func(row, half, i int) num {
		x, y := exact(was[row*xy.Step+i]), exact(was[row*xy.Step+s.n+i])
		cos, sin := exact(cos.X[row*cos.Step+i]), exact(sin.X[row*sin.Step+i])
		if half == 0 {
			return x.mul(cos).sub(y.mul(sin))
		}
		return y.mul(cos).add(x.mul(sin))
	})
}
