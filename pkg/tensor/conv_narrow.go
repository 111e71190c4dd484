package tensor

import "slices"

// This file computes the weight gradient of filters with few weights. For each image and group, that gradient is a
// matrix product with few columns:
//
//	dw (OutC, InC·KH·KW) += dy (OutC, OH·OW) · im2col of x (InC·KH·KW, OH·OW)ᵀ
//
// Both operands are contiguous along the summed axis OH·OW, which is what multiplyNarrow needs. Large images are split
// into runs of whole rows, and very long rows are split further. The few rows of the im2col matrix then stay in L1
// while they are multiplied by all channels of dy.

// narrowRun is the maximum number of output pixels that are summed in one matrix product, when the weight gradient of
// small filters is computed.
const narrowRun = 1024

// These thresholds decide when the weight gradient of small filters is faster with the narrow kernel, which vectorizes
// along the pixels. That is the case if the output has at least narrowPlane pixels per filter weight. It is also the
// case with fewer than narrowFilters filters, which would not fill the vectors of the other kernels.
const (
	narrowPlane   = 20
	narrowFilters = 8
)

// narrow reports whether the weight gradient uses the narrow kernel, which is meant for filters with few weights and
// sums the pixels in 16 strided partial sums.
func (c *Conv) narrow() bool {
	depth := c.depth()
	return depth <= narrowColumns && (c.OutH()*c.OutW() >= narrowPlane*depth || c.OutC/c.Groups < narrowFilters)
}

// runs splits the output pixels into runs of at most narrowRun pixels. It returns the number of groups of whole rows,
// and the number of pieces into which each group is split because its rows are too long.
func (g *grid) runs() (lines, pieces int) {
	high := max(narrowRun/g.outW, 1)
	return pieceCount(g.outH, high), pieceCount(g.outW, narrowRun)
}

// tapRows describes how to get the im2col matrix of an image, which has one row of OH·OW elements per filter tap.
//
// If the stored image has the same row length as the output, these rows already exist inside the image. Otherwise the
// image rows are copied once per filter column. All taps of that column then share the copy, and start at different
// rows of it.
type tapRows struct {
	grid
	// copies has one entry for each copy of the image rows that must be made. The entry is the index in the stored
	// image at which the copy starts. The rows to copy are outRowStep elements apart.
	copies []int
	// more is the number of rows by which each copy of the image must be taller than the convolution's output, because
	// the lower filter taps start further down.
	more int
	size int     // size is the number of elements in one copy.
	rows []int64 // rows holds the byte offset at which each row of the im2col matrix starts.
}

// rowsOfTaps plans where to find the rows of the im2col matrix when the weight gradient uses the narrow kernel, which
// is meant for filters with few weights. It returns nil if the convolution does not use that kernel.
func (p *convPlan) rowsOfTaps(k *kernels) *tapRows {
	if !p.c.narrow() {
		return nil
	}
	t := &tapRows{grid: p.x}
	if flat := p.x.flattened(k, p.c.InC/p.c.Groups); flat != nil && t.outH > 1 {
		t.grid = *flat
	}
	var lines, of []int // Tap i reads the copy with index of[i], starting at row lines[i] of that copy.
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

// narrowPart computes parallel part i of a convolution's weight gradient, using the kernel for filters with few
// weights. A part covers some output channels of one group.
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

// narrowImages adds the weight gradients of the images [n0, n1) to sums, using the kernel for filters with few weights.
// out is the first output channel to compute, counted within the given group. The length of sums determines the number
// of channels.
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

// copyTaps returns the memory that holds the im2col rows for the output rows [from, to). That is the image itself if
// its layout allows, and otherwise a buffer with copies.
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
