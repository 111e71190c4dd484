package tensor

import "slices"

// The gradient of filters with few weights is, for each image and group, a product with few
// columns
//
//	dw (OutC, InC·KH·KW) += dy (OutC, OH·OW) · taps of x (InC·KH·KW, OH·OW)ᵀ
//
// whose operands have OH·OW elements side by side: see multiplyNarrow. Large planes are cut
// into runs of whole lines, and long lines into runs, so that the few rows of taps stay in
// the first-level cache while they meet all rows of dy.

// narrowRun is the largest number of elements in a run.
const narrowRun = 1024

// Gradients are narrow where that is faster: if a plane has at least narrowPlane elements
// per weight of a filter, or if there are fewer than narrowFilters filters, which would not
// fill the vectors of other kernels.
const (
	narrowPlane   = 20
	narrowFilters = 8
)

// narrow returns whether the gradient of the weights is a narrow product.
func (c *Conv) narrow() bool {
	depth := c.depth()
	return depth <= narrowColumns && (c.OutH()*c.OutW() >= narrowPlane*depth || c.OutC/c.Groups < narrowFilters)
}

// runs returns the number of runs of lines in a plane, and the number of pieces in each
// run.
func (g *grid) runs() (lines, pieces int) {
	high := max(narrowRun/g.outW, 1)
	return pieceCount(g.outH, high), pieceCount(g.outW, narrowRun)
}

// tapRows describes how the taps of an image become rows of OH·OW elements. If the lines of
// a plane are as long as those of the output, the image itself has these rows. Otherwise
// the lines of a run are copied once per column of a filter, and the rows of that column's
// taps begin at different lines of the copy.
type tapRows struct {
	grid
	copies []int   // where their first lines are in the stored image, outRowStep apart
	more   int     // lines of a copy that come behind those of a run
	size   int     // elements of a copy
	rows   []int64 // where each row begins, in bytes
}

// rowsOfTaps returns nil if the gradient of the weights is not narrow.
func (p *convPlan) rowsOfTaps(k *kernels) *tapRows {
	if !p.c.narrow() {
		return nil
	}
	t := &tapRows{grid: p.x}
	if flat := p.x.flattened(k, p.c.InC/p.c.Groups); flat != nil && t.outH > 1 {
		t.grid = *flat
	}
	var lines, of []int // of each tap: the line of its copy, the copy
	for _, at := range t.offsets {
		if t.outRowStep == t.outW || t.outH == 1 {
			t.rows = append(t.rows, 4*int64(at))
			continue
		}
		in := int(at) % t.planeStep
		first := int(at) - in + in%t.outRowStep
		if !slices.Contains(t.copies, first) {
			t.copies = append(t.copies, first)
		}
		lines, of = append(lines, in/t.outRowStep), append(of, slices.Index(t.copies, first))
		t.more = max(t.more, in/t.outRowStep)
	}
	cuts, _ := t.runs()
	t.size = (pieceCount(t.outH, cuts) + t.more) * t.outW
	for i := range lines {
		t.rows = append(t.rows, int64(4*(of[i]*t.size+lines[i]*t.outW)))
	}
	return t
}

// narrowPart does what part does if the gradient is narrow.
func (j *weightJob) narrowPart(w *worker, i int) {
	c := &j.plan.c
	oc, depth := c.OutC/c.Groups, c.depth()
	cuts := pieceCount(oc, j.outs)
	group, out := i/cuts, i%cuts*j.outs
	outs := min(j.outs, oc-out)
	at, size := (group*oc+out)*depth, outs*depth
	if j.dst.Float != nil {
		j.narrowImages(w, j.dst.Float[at:][:size], group, out, j.rows[0], j.rows[len(j.rows)-1])
		return
	}
	w.sum = grow(w.sum, size)
	for lane := range len(j.rows) - 1 {
		if j.rows[lane] == j.rows[lane+1] {
			continue
		}
		clear(w.sum[:size])
		j.narrowImages(w, w.sum[:size], group, out, j.rows[lane], j.rows[lane+1])
		top := &w.tops[lane*laneWidth]
		*top = w.quantize(j.dst.Int[at:][:size], w.sum[:size], j.dst.Scale, *top)
	}
}

// narrowImages adds the gradients of images n0 to n1 for some output channels of a group,
// beginning with out.
func (j *weightJob) narrowImages(w *worker, sums []float32, group, out, n0, n1 int) {
	c, t, depth := &j.plan.c, j.plan.narrow, j.plan.c.depth()
	ic, oc, plane := c.InC/c.Groups, c.OutC/c.Groups, t.outH*t.outW
	p := &w.product
	*p = product{m: len(sums) / depth, n: depth, aRow: plane, aCol: 1, bRow: 1, c: sums, cRow: depth, load: true, far: true}
	cuts, pieces := t.runs()
	for n := n0; n < n1; n++ {
		image := w.image(&t.grid, j.x[(n*c.InC+group*ic)*c.H*c.W:], ic)
		dy := j.dy[(n*c.OutC+group*oc+out)*plane:]
		for i := range cuts {
			from, to := t.outH*i/cuts, t.outH*(i+1)/cuts
			rows, size := w.copyTaps(t, image, from, to), (to-from)*t.outW
			for piece := range pieces {
				k := size * piece / pieces
				p.a, p.b, p.k = dy[from*t.outW+k:], rows[k:], size*(piece+1)/pieces-k
				w.multiplyNarrow(p, t.rows, 0, p.m, 0, p.n)
			}
		}
	}
}

// copyTaps returns the memory with the rows of taps for lines from to to of the output: the
// image itself, or copies.
func (w *worker) copyTaps(t *tapRows, image []float32, from, to int) []float32 {
	if len(t.copies) == 0 {
		return image[from*t.outRowStep:]
	}
	w.b = grow(w.b, t.size*len(t.copies))
	for i, first := range t.copies {
		there := (t.planeStep-first%t.planeStep-t.outW)/t.outRowStep + 1
		lines := min(to+t.more, there) - from
		w.copyLines(w.b[i*t.size:], t.outW, image[first+from*t.outRowStep:], t.outRowStep, t.outW, lines)
	}
	return w.b
}
