package nn

// table computes the layers for tables as their definitions read.
func (l *layer64) table(f any) {
	switch f := f.(type) {
	case piecewise:
		for i := range l.y {
			x, column, d := l.x[0][i/f.dim], i/f.dim%f.n, i%f.dim
			l.y[i] = x * l.p[1][column*f.dim+d]
			for b := range f.bins {
				l.y[i] += min(max((x-float64(f.low))*float64(f.scale)-float64(b), 0), 1) * l.p[0][(column*f.bins+b)*f.dim+d]
			}
		}
	case ensembleHead:
		l.members = make([][]float64, f.members)
		for k := range l.members {
			own := make([]float64, len(l.y))
			for r := range l.b.Len() {
				l.dense(own[r*f.out:], l.x[0][(r*f.members+k)*f.in:][:f.in], l.p[0][k*f.out*f.in:], f.in, f.out)
			}
			addRows(own, l.p[1][k*f.out:][:f.out])
			for i, v := range own {
				l.y[i] += v / float64(f.members)
			}
			l.members[k] = own
		}
	}
}
