package tensor

// pointwise reports whether the convolution has 1 x 1 filters, no padding and one group. It is then a plain matrix
// product for each image.
func (c *Conv) pointwise() bool {
	return c.KH == 1 && c.KW == 1 && c.PadH == 0 && c.PadW == 0 && c.Groups == 1
}

// pointwiseJob computes the output or the input gradient of a 1 x 1 convolution on channels-first images. Each parallel
// part covers some channels of the result, for either some pixels of one image or several whole images.
//
// Small images would leave SIMD vectors partly empty, so several of them are copied side by side into one matrix. The
// pixels of a strided convolution are gathered in the same way.
type pointwiseJob struct {
	convCall // convCall holds the convolution's operands. For the input gradient, its weights w are transposed.
	m, k     int
	plane    int // plane is the number of pixels in an output image.
	// These are the numbers of ranges into which the images, pixels and channels are split for the threads.
	imageCuts, pixelCuts, channelCuts int
	rounds                            int // rounds is the number of shrinking pieces into which each range of images is split, for load balancing.
}

// joinedPanels is the minimum width of the matrix that one parallel part builds by copying small images side by side.
// It is counted in panels, each of which is two SIMD vectors of pixels.
const joinedPanels = 6

func (e *Engine) runPointwise(call *convCall) {
	j, c := &e.pointwise, &call.plan.c
	*j = pointwiseJob{convCall: *call, m: c.OutC, k: c.InC, plane: c.OutH() * c.OutW(), rounds: 1}
	if j.kind == convInput {
		j.m, j.k, j.w = j.k, j.m, e.transposeFilters(j.plan, j.w)
	}
	threads := threadsFor(j.n*j.plane*j.m*j.k, e.k.workPart, e.threads)
	j.cut(e.k, threads)
	if images := j.n / j.imageCuts; threads > 1 && j.imageCuts <= threads {
		j.rounds = e.roundsOf(partsOf(images*j.plane, joinedPanels*e.k.panel(), images))
	}
	if parts := j.rounds * j.imageCuts * j.pixelCuts * j.channelCuts; threads > 1 {
		e.pool.run(j, parts)
	} else {
		for i := range parts {
			j.part(e.pool.workers[0], i)
		}
	}
	*j = pointwiseJob{}
}

// cut decides how to split the work among the threads. It splits the images first, as long as each part still fills
// several panels. It then splits either the pixels or the channels, whichever are more numerous.
func (j *pointwiseJob) cut(k *kernels, threads int) {
	j.imageCuts, j.pixelCuts, j.channelCuts = j.n, 1, 1
	if k.whole(j.plane) > j.plane+j.plane/8 || j.strided() {
		least := pieceCount(j.n, max(k.pointwiseColumns/j.plane, 1))
		j.imageCuts = min(pieces(least, 1, partsOf(j.n*j.plane, joinedPanels*k.panel(), threads)), j.n)
	}
	each := pieceCount(threads, j.imageCuts)
	if j.imageCuts == j.n && !j.strided() && j.plane >= max(j.m, each*k.panel()) {
		j.pixelCuts = each
	} else {
		j.channelCuts = min(each, pieceCount(j.m, k.rows))
	}
}

func (j *pointwiseJob) strided() bool { return j.plan.c.H*j.plan.c.W != j.plane }

func (j *pointwiseJob) part(w *worker, i int) {
	images := interval{0, j.n}.part(i/j.channelCuts/j.pixelCuts, j.imageCuts, j.rounds)
	pixels := interval{0, j.plane}.alignedPiece(i/j.channelCuts%j.pixelCuts, j.pixelCuts, w.k.panel())
	rows := interval{0, j.m}.alignedPiece(i%j.channelCuts, j.channelCuts, w.k.rows)
	p := &w.product
	*p = product{m: rows.len(), k: j.k, a: j.w[rows.from*j.k:], aRow: j.k, aCol: 1, bCol: 1, act: j.act}
	if j.act == ActReLU {
		p.act, p.relu = ActNone, true
	}
	if j.bias != nil {
		p.rowBias = j.bias[rows.from:]
	}
	// A single image without a stride is already a matrix, so multiply it in place.
	if images.len() == 1 && !j.strided() {
		p.n, p.bRow, p.cRow = pixels.len(), j.plane, j.plane
		p.b, p.c = j.src[images.from*j.k*j.plane+pixels.from:], j.dst[(images.from*j.m+rows.from)*j.plane+pixels.from:]
		w.multiply(p, 0, p.m, 0, p.n)
		return
	}
	// Otherwise gather the pixels of all images into one matrix, multiply, and scatter the result.
	p.n = images.len() * j.plane
	step := pieces(p.n+8, 1, blockWidth) | blockWidth
	w.blocks.in, w.blocks.out = grow(w.blocks.in, j.k*step), grow(w.blocks.out, p.m*step)
	p.b, p.bRow, p.c, p.cRow = w.blocks.in, step, w.blocks.out, step
	for n := range images.len() {
		j.gather(w, p.b[n*j.plane:], step, images.from+n)
	}
	w.multiply(p, 0, p.m, 0, p.n)
	for n := range images.len() {
		j.scatter(w, p.c[n*j.plane:], step, images.from+n, rows)
	}
}

// gather copies the input pixels that the convolution reads from image n into dst, one row per channel. It may write up
// to 7 zeros past the end of each row.
func (j *pointwiseJob) gather(w *worker, dst []float32, step, n int) {
	c := &j.plan.c
	if !j.strided() || j.kind == convInput {
		w.copyLines(dst, step, j.src[n*j.k*j.plane:], j.plane, j.plane, j.k)
		return
	}
	high, wide := c.OutH(), c.OutW()
	for ch := range j.k {
		for h := range high {
			to, line := dst[ch*step+h*wide:][:wide], j.src[((n*j.k+ch)*c.H+h*c.StrideH)*c.W:]
			for i := range to {
				to[i] = line[i*c.StrideW]
			}
		}
	}
}

// scatter copies the rows of src to the given channels of image n of the result. In the input gradient, the pixels that
// the stride skips are set to +0.
func (j *pointwiseJob) scatter(w *worker, src []float32, step, n int, channels interval) {
	c := &j.plan.c
	high, wide := c.OutH(), c.OutW()
	for i := range channels.len() {
		at := n*j.m + channels.from + i
		if !j.strided() || j.kind == convForward {
			w.copy(j.dst[at*j.plane:][:j.plane], src[i*step:])
			continue
		}
		plane := j.dst[at*c.H*c.W:][:c.H*c.W]
		clear(plane)
		for h := range high {
			line := plane[h*c.StrideH*c.W:]
			for col, v := range src[i*step+h*wide:][:wide] {
				line[col*c.StrideW] = v
			}
		}
	}
}
