package tensor

// pixelJob runs one pass of channel normalization over channels-last images. It takes its operands from the embedded
// normJob. Each kernel call processes several consecutive pixels, so the per-channel factors are stored repeatedly,
// once for each of these pixels.
//
// Results must be bit-identical to those of the channels-first layout, so sums use the same order: pixel i of an image
// goes to partial sum i mod 16 of its channel. Threads normally divide the images. If there are more threads than
// images, they also divide the 16 partial sums of an image.
type pixelJob struct {
	normJob
	// do is the function that the pass applies to a run of elements of the images. Its integer arguments are the index
	// of the first element and the number of elements. If the pass computes sums, it accumulates them in the two
	// buffers.
	do      func(j *pixelJob, w *worker, at, n int, first, second []float32)
	run     int // run is the number of pixels per kernel call. It is a power of two, at most 16.
	results int // results is the number of sums that the pass computes per channel: 0, 1 or 2.
	parts   int // parts is the number of parallel parts into which the pass is split.
	// cuts is the number of parallel parts among which the 16 partial sums of one image are divided. It is a power of
	// two, at most 16.
	cuts int
	// tiled holds the per-channel factors, such as the mean and the scale, each repeated once for every pixel of a
	// kernel call. Its shape is (pixelFactors, run, Count).
	tiled []float32
	// partial holds the 16 partial sums for each image, result and channel, with the shape (Rows, results, 16, Count).
	// It is used only if several threads work on the same image (cuts > 1).
	partial []float32
	// totals holds the finished sums for each image, result and channel, with the shape (Rows, results, Count).
	totals []float32
	// means holds the mean of each image's lane, with the shape (Rows, run, Count). Only measureLanes uses it.
	means []float32
}

// These constants identify the per-channel factors in pixelJob.tiled.
const (
	factorMean = iota
	factorScale
	factorShift
	factorSlope
	factorOffset
	pixelFactors
)

// startPixels prepares the engine to normalize channels-last images, with the operands of the given normalization pass.
// It returns the prepared job.
func (e *Engine) startPixels(pass normJob) *pixelJob {
	j := &e.pixelJob
	j.normJob, j.parts, j.cuts, j.run = pass, threadsFor(pass.size(), e.k.eachPart, e.threads), 1, 1
	for j.cuts < sums && j.cuts*j.Rows < j.parts {
		j.cuts *= 2
	}
	for j.run < sums/j.cuts && j.run*j.Count < e.k.pixelRun {
		j.run *= 2
	}
	j.spare, j.tiled = e.spare, grow(j.tiled, pixelFactors*j.run*j.Count)
	return j
}

// repeated returns the buffer that holds a per-channel factor, repeated for each pixel of a kernel call.
func (j *pixelJob) repeated(factor int) []float32 {
	return j.tiled[factor*j.run*j.Count:][:j.run*j.Count]
}

// repeat sets a per-channel factor to x, storing one copy of x for each pixel of a kernel call.
func (j *pixelJob) repeat(factor int, x []float32) { repeat(j.repeated(factor), x[:j.Count]) }

// repeat fills dst with copies of x.
func repeat(dst, x []float32) {
	for n := copy(dst, x); n < len(dst); {
		n += copy(dst[n:], dst[:n])
	}
}

// pass applies the given function to all pixels of all images. The integer argument is the number of sums that the
// function computes for each image and channel. The finished sums are left in j.totals.
func (j *pixelJob) pass(e *Engine, results int, do func(j *pixelJob, w *worker, at, n int, first, second []float32)) {
	j.do, j.results, j.totals = do, results, grow(j.totals, j.Rows*results*j.Count)
	if results == 0 || j.cuts == 1 {
		e.pool.run(j, j.parts)
		return
	}
	j.partial = grow(j.partial, j.Rows*results*sums*j.Count)
	e.pool.run(j, j.Rows*j.cuts)
	for r := range j.Rows {
		j.join(e.pool.workers[0], r, j.partial[r*results*sums*j.Count:])
	}
}

func (j *pixelJob) part(w *worker, i int) {
	switch size := j.results * sums * j.Count; {
	case j.results == 0:
		pixels := interval{0, j.Rows * j.Plane}.piece(i, j.parts)
		for p := pixels.from; p < pixels.to; p += j.run {
			j.do(j, w, p*j.Count, min(j.run, pixels.to-p)*j.Count, nil, nil)
		}
	case j.cuts > 1:
		j.sumImage(w, i/j.cuts, interval{0, sums}.piece(i%j.cuts, j.cuts), j.partial[i/j.cuts*size:])
	default:
		w.spare = grow(w.spare, size)
		rows := interval{0, j.Rows}.piece(i, j.parts)
		for r := rows.from; r < rows.to; r++ {
			j.sumImage(w, r, interval{0, sums}, w.spare)
			j.join(w, r, w.spare)
		}
	}
}

// sumImage computes one thread's portion of the per-channel sums of image r. Each sum is split into 16 partial sums,
// where pixel i belongs to partial sum i mod 16. The interval argument selects the partial sums that this thread
// computes.
func (j *pixelJob) sumImage(w *worker, r int, own interval, partial []float32) {
	first, second := partial, partial[(j.results-1)*sums*j.Count:]
	w.summed = r
	clear(first[own.from*j.Count : own.to*j.Count])
	clear(second[own.from*j.Count : own.to*j.Count])
	for p := 0; p < j.Plane; p += sums {
		for i := own.from; i < min(own.to, j.Plane-p); i += j.run {
			j.do(j, w, (r*j.Plane+p+i)*j.Count, min(j.run, j.Plane-p-i)*j.Count, first[i*j.Count:], second[i*j.Count:])
		}
	}
}

// join reduces the 16 partial sums of each channel of image r, and stores the results in j.totals. It adds them by
// repeated halving, in the same fixed order as all other reductions (see tree).
func (j *pixelJob) join(w *worker, r int, partial []float32) {
	for i := range j.results {
		p := partial[i*sums*j.Count:]
		for half := sums / 2 * j.Count; half >= j.Count; half /= 2 {
			w.add(p[:half], p[half:][:half])
		}
		copy(j.totals[(r*j.results+i)*j.Count:], p[:j.Count])
	}
}

// total adds up the per-image sums of the last pass over the given images, in ascending order, and stores one total per channel
// in dst. A pass computes up to two sums per channel, and i selects which of them to use.
func (j *pixelJob) total(e *Engine, dst []float32, i int, images interval) {
	clear(dst[:j.Count])
	for r := images.from; r < images.to; r++ {
		e.pool.workers[0].add(dst[:j.Count], j.totals[(r*j.results+i)*j.Count:][:j.Count])
	}
}

func sumPixels(j *pixelJob, w *worker, at, n int, sum, _ []float32) { w.add(sum[:n], j.X[at:][:n]) }

// affinePixels implements ChannelAffine for channels-last images.
func (e *Engine) affinePixels(y, x, scale, shift []float32, c Channels) {
	if c.size() == 0 {
		return
	}
	j := e.startPixels(normJob{ChannelNorm: ChannelNorm{Channels: c, X: x}, y: y})
	j.repeat(factorScale, scale)
	j.repeat(factorShift, shift)
	j.pass(e, 0, func(j *pixelJob, w *worker, at, n int, _, _ []float32) {
		w.affineRow(j.y[at:][:n], j.X[at:], j.repeated(factorScale), j.repeated(factorShift))
	})
	j.normJob = normJob{}
}

// imageSums returns the sum over the pixels of each channel of each channels-last image, with shape (Rows, Count). The
// result is scratch memory that the engine reuses.
func (e *Engine) imageSums(x []float32, c Channels) []float32 {
	j := e.startPixels(normJob{ChannelNorm: ChannelNorm{Channels: c, X: x}})
	j.pass(e, 1, sumPixels)
	j.normJob = normJob{}
	return j.totals
}
