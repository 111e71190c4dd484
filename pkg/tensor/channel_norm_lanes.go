package tensor

// This file computes the sums of batch normalization for several lanes (slices of the batch) of channels-last images at
// once. A lane often has fewer images than the engine has threads, and dividing an image among threads is inefficient.

// ChannelMomentsLanes is equivalent to one call of ChannelMoments for each lane that has images. Lane i has the images
// rows[i] to rows[i+1] of x, which must be channels-last. moments has the shape (lanes, 2, Count), and receives the mean
// and the variance of each lane.
func (e *Engine) ChannelMomentsLanes(moments, x []float32, c Channels, rows []int) {
	const op = "ChannelMomentsLanes"
	moments = c.checkLanes(op, moments, rows)
	need(op, "x", len(x), c.volume(op))
	apart(op, moments, x[:c.size()])
	e.eachLaneGroup(normJob{ChannelNorm: ChannelNorm{Channels: c, X: x}}, moments, rows, (*pixelJob).measureLanes)
}

// ChannelNormSumsLanes is equivalent to one call of ChannelNormSums for each lane that has images. The lanes are as for
// ChannelMomentsLanes. gradients has the shape (lanes, 2, Count), and receives dw and db of each lane.
func (e *Engine) ChannelNormSumsLanes(gradients, dy, y []float32, n ChannelNorm, rows []int) {
	const op = "ChannelNormSumsLanes"
	gradients = n.checkLanes(op, gradients, rows)
	j := normJob{ChannelNorm: n, y: y, dy: dy, dw: gradients, db: gradients[n.Count:]}
	j.checkBackward(op)
	for _, s := range [...][]float32{j.dy, y, n.X, n.Mean, n.Variance, n.Weight, n.Bias} {
		apart(op, gradients, s)
	}
	e.eachLaneGroup(j, gradients, rows, (*pixelJob).sumBackLanes)
}

// checkLanes panics unless the lanes lie within channels-last images. It returns the part of results that they fill.
func (c Channels) checkLanes(op string, results []float32, rows []int) []float32 {
	if last := laneRows(op, rows); !c.Last || c.Plane < 2 || len(rows) < 2 || last > c.Rows {
		fail(op, "it needs channels-last images of several pixels, and at least one lane within the %d images", c.Rows)
	}
	size := volume(op, len(rows)-1, 2, c.Count)
	need(op, "the result", len(results), size)
	return results[:size]
}

// pixelLanes describes the lanes that a pixelJob covers, and where their results go.
type pixelLanes struct {
	// rows holds the boundaries of the lanes. The job's first image has the number rows[0].
	rows    []int
	results []float32 // results has the shape (lanes, 2, Count).
}

// eachLaneGroup runs a pass on a few lanes at a time. A group has an image for every thread, and is otherwise small enough
// to stay in the threads' caches for a second pass. The last lanes come first, because they were written last.
func (e *Engine) eachLaneGroup(all normJob, results []float32, rows []int, pass func(*pixelJob, *Engine, pixelLanes)) {
	e.spare = grow(e.spare, 5*all.Count)
	image := all.Count * all.Plane
	least := max(e.threads, e.threads*e.k.blockA/max(image, 1))
	for end := len(rows) - 1; end > 0 && image > 0; {
		first := end - 1
		for first > 0 && rows[end]-rows[first] < least {
			first--
		}

		group, from := all, rows[first]*image
		group.Rows, group.X = rows[end]-rows[first], all.X[from:]
		group.y, group.dy = all.y[min(from, len(all.y)):], all.dy[min(from, len(all.dy)):]
		if group.Rows > 0 {
			j := e.startPixels(group)
			pass(j, e, pixelLanes{rows[first : end+1], results[2*first*all.Count:]})
			j.normJob = normJob{}
		}
		end = first
	}
}

// images returns the images of a lane, counted from the first image of the job.
func (l pixelLanes) images(lane int) interval {
	return interval{l.rows[lane] - l.rows[0], l.rows[lane+1] - l.rows[0]}
}

// result returns the first or the second result of a lane.
func (l pixelLanes) result(lane, i, count int) []float32 { return l.results[(2*lane+i)*count:][:count] }

// measureLanes computes the mean and the variance of each lane.
func (j *pixelJob) measureLanes(e *Engine, l pixelLanes) {
	size := j.run * j.Count
	j.means = grow(j.means, j.Rows*size)
	j.pass(e, 1, sumPixels)
	j.averageLanes(e, l, 0)
	for lane := range len(l.rows) - 1 {
		images := l.images(lane)
		repeat(j.means[images.from*size:images.to*size], l.result(lane, 0, j.Count))
	}

	j.pass(e, 1, func(j *pixelJob, w *worker, at, n int, squares, _ []float32) {
		v := w.resetVec(n)
		v.p, v.x, v.z = start(squares), start(j.X[at:]), start(j.means[w.summed*j.run*j.Count:])
		w.k.opPixelSquares(v)
	})
	j.averageLanes(e, l, 1)
}

// averageLanes stores the sums of the last pass, divided by their number of terms, as result i of each lane.
func (j *pixelJob) averageLanes(e *Engine, l pixelLanes, i int) {
	for lane := range len(l.rows) - 1 {
		if images, mean := l.images(lane), l.result(lane, i, j.Count); images.len() > 0 {
			j.total(e, mean, 0, images)
			e.pool.workers[0].scale(mean, mean, 1/float32(images.len()*j.Plane))
		}
	}
}

// sumBackLanes computes dw and db of each lane.
func (j *pixelJob) sumBackLanes(e *Engine, l pixelLanes) {
	j.setScales()
	j.pass(e, 2, sumBackPixels)

	roots := j.scratchRow(2)
	for ch := range j.Count {
		_, _, roots[ch] = j.factors(ch)
	}
	for lane := range len(l.rows) - 1 {
		if images, dw := l.images(lane), l.result(lane, 0, j.Count); images.len() > 0 {
			j.total(e, l.result(lane, 1, j.Count), 0, images)
			j.total(e, dw, 1, images)
			for ch := range dw {
				dw[ch] *= roots[ch]
			}
		}
	}
}
