package tensor

// Channels is the shape (Rows, Count, Plane) of a batch whose channels are processed separately. Rows is the number of
// images, Count the number of channels, and Plane the number of pixels in an image. The output of a dense layer has a
// Plane of 1.
type Channels struct {
	Rows, Count, Plane int
	// Last means that the images are stored channels-last: (Rows, Plane, Count). The results are
	// bit-identical in both layouts.
	Last bool
}

func (c Channels) size() int { return c.Rows * c.Count * c.Plane }

// volume returns the number of elements, and panics if a size is invalid.
func (c Channels) volume(op string) int { return volume(op, c.Rows, c.Count, c.Plane) }

// plane returns the pixels of channel ch of image r in x.
func (c Channels) plane(x []float32, r, ch int) []float32 {
	return x[(r*c.Count+ch)*c.Plane:][:c.Plane]
}

// row returns all elements of image r in x.
func (c Channels) row(x []float32, r int) []float32 {
	n := c.Count * c.Plane
	return x[r*n:][:n]
}

// ChannelAffine sets y to x*scale - shift, with one scale and one shift per channel. The
// product and the difference are rounded. y may be x.
func (e *Engine) ChannelAffine(y, x, scale, shift []float32, c Channels) {
	n := c.volume("ChannelAffine")
	need2("ChannelAffine", n, len(x), len(y))
	need2("ChannelAffine", c.Count, len(scale), len(shift))
	inPlace("ChannelAffine", y[:n], x[:n])
	apart("ChannelAffine", y[:n], scale[:c.Count], shift[:c.Count])
	if c.Last && c.Plane > 1 {
		e.affinePixels(y, x, scale, shift, c)
		return
	}
	j := rowJob{do: affinePlane, rows: c.Rows * c.Count, cols: c.Plane, y: y, x: x, z: scale[:c.Count], u: shift}
	if c.Plane == 1 {
		j.do, j.rows, j.cols = affineChannels, c.Rows, c.Count
	}
	e.eachRow(j)
}

func affinePlane(j *rowJob, w *worker, r int) {
	ch := r % len(j.z)
	w.affine(j.row(j.y, r), j.row(j.x, r), j.z[ch], j.u[ch])
}

func affineChannels(j *rowJob, w *worker, r int) { w.affineRow(j.row(j.y, r), j.row(j.x, r), j.z, j.u) }

func (w *worker) affine(y, x []float32, scale, shift float32) {
	v := w.resetVec(len(y))
	v.p, v.x, v.s0, v.s1 = start(y), start(x), bits(scale), bits(shift)
	w.k.opChannel(v)
}

// affineRow sets y to x*scale - shift, with a separate scale and shift for each element.
func (w *worker) affineRow(y, x, scale, shift []float32) {
	v := w.resetVec(len(y))
	v.p, v.x, v.y, v.z = start(y), start(x), start(scale), start(shift)
	w.k.opChannels(v)
}

// PlaneDots treats dy and x as sequences of planes (single channels of an image), whose size is given by the plane
// argument. It computes two sums over each plane i:
//
//	sums[i] = sum(dy)
//	dots[i] = sum(dy * (x - mean[i/share]))
//
// The share argument is thus the number of consecutive planes that have the same mean. Each sum is accumulated in 16
// strided partial sums.
func (e *Engine) PlaneDots(sums, dots, dy, x, mean []float32, plane, share int) {
	n := len(sums)
	positive("PlaneDots", share)
	need2("PlaneDots", volume("PlaneDots", n, plane), len(dy), len(x))
	need("PlaneDots", "dots", len(dots), n)
	need("PlaneDots", "mean", len(mean), (n+share-1)/share)
	separate("PlaneDots", sums, dots[:n])
	apart("PlaneDots", sums, dy, x, mean)
	apart("PlaneDots", dots[:n], dy, x, mean)
	v := e.pool.workers[0].resetVec(plane)
	for i := range sums {
		v.x, v.y, v.s0 = start(dy[i*plane:]), start(x[i*plane:]), bits(mean[i/share])
		v.part0, v.part1 = [16]float32{}, [16]float32{}
		e.k.opPlaneSums(v)
		sums[i], dots[i] = tree(&v.part0), tree(&v.part1)
	}
}
