package tensor

import "unsafe"

// Depthwise and Winograd convolutions work on channel blocks. A channel block is a copy of some rows of 16 channels, in
// which the 16 values of each pixel are adjacent (the nChw16c layout). This keeps the SIMD vectors full for any image
// size. The copies are small enough to stay in the caches.

const (
	blockWidth = 16
	blockBytes = 4 * blockWidth
)

// blockScratch holds a thread's buffers for channel blocks, which are copies of image rows with 16 channels
// interleaved.
type blockScratch struct {
	in, out, filters []float32
	temp             []float32 // temp holds the intermediate result of a Winograd transform.
	a, b, c          pointMatrices
	bias             [16 * blockWidth]float32 // bias holds the biases of one channel block, repeated for 16 pixels.
}

// images describes the shape and memory layout of the images in a batch.
type images struct {
	channels, height, width int
	last                    bool // channels-last
}

func (c *Conv) xImages() images { return images{c.InC, c.H, c.W, c.XLast} }
func (c *Conv) yImages() images { return images{c.OutC, c.OutH(), c.OutW(), c.YLast} }

func (m *images) size() int { return m.channels * m.height * m.width }

// at returns the index of the element for the given pixel and channel ch of image n.
func (m *images) at(n, ch, pixel int) int {
	if m.last {
		return n*m.size() + pixel*m.channels + ch
	}
	return n*m.size() + ch*m.height*m.width + pixel
}

// padding describes images with a border of zeros. top is the number of zero rows above each image, and left is the
// number of zero columns before it. cols is the width of a row including its padding.
type padding struct {
	images
	top, left, cols int
}

// loadBlock copies rows of image n into a zero-padded block of 16 interleaved channels, and returns the block. The last
// three arguments are the first channel, the first row of the padded image, and the number of rows. The block is valid
// until the next call.
func (w *worker) loadBlock(p *padding, src []float32, n, ch, first, rows int) []float32 {
	step := p.cols * blockWidth
	w.blocks.in = grow(w.blocks.in, rows*step)
	dst := w.blocks.in
	from, to := max(first-p.top, 0), min(first+rows-p.top, p.height)
	if from >= to {
		clear(dst[:rows*step])
		return dst
	}
	at, line := (from+p.top-first)*step+p.left*blockWidth, p.width*blockWidth
	clear(dst[:at])
	w.loadRows(dst[at:], step, &p.images, src, n, ch, interval{from, to})
	for range to - from - 1 {
		clear(dst[at+line : at+step])
		at += step
	}
	clear(dst[at+line : rows*step])
	return dst
}

// loadRows copies rows of image n into dst, as a block of 16 interleaved channels that starts at channel ch. The rows
// of dst are step elements apart. It may overwrite 7 pixels past the end of each row. If fewer than 16 channels remain,
// the values of the missing channels are unspecified.
func (w *worker) loadRows(dst []float32, step int, m *images, src []float32, n, ch int, rows interval) {
	channels, src := min(blockWidth, m.channels-ch), src[m.at(n, ch, rows.from*m.width):]
	if !m.last {
		w.interleave(dst, step, src, planes{channels, m.height * m.width, rows.len(), m.width, m.width})
		return
	}
	for r := range rows.len() {
		w.copyLines(dst[r*step:], blockWidth, src[r*m.width*m.channels:], m.channels, channels, m.width)
	}
}

// planes describes a region of a channels-first image by its numbers of channels (at most 16), rows and columns.
// channelStep and rowStep are the strides, in elements.
type planes struct{ channels, channelStep, rows, rowStep, width int }

// interleave copies the channels-first region p of src into dst, as a block of 16 interleaved channels whose rows are
// step elements apart. It may overwrite 7 pixels past the end of each row. If p has fewer than 16 channels, the values
// of the missing channels are unspecified.
func (w *worker) interleave(dst []float32, step int, src []float32, p planes) {
	if p.rowStep == p.width && step == p.width*blockWidth {
		p.rows, p.width = 1, p.rows*p.width
	}
	if w.k.turn == nil || p.channels < blockWidth {
		for r := range p.rows {
			w.turn(dst[r*step:], blockWidth, src[r*p.rowStep:], p.channelStep, p.channels, p.width)
		}
		return
	}
	w.p = pack{dst: pointer(dst, 0), dstStep: blockBytes, dstNext: uintptr(4 * step),
		src: pointer(src, 0), srcStep: uintptr(4 * p.channelStep), srcNext: uintptr(4 * p.rowStep),
		first: p.rows, mask: w.k.masks8[p.width%4], n: p.width, ahead: uintptr(unsafe.Pointer(&w.p))}
	w.k.turn(&w.p)
}

// deinterleave copies n pixels from a block of 16 interleaved channels to separate channels in dst, which are step
// elements apart. Unlike interleave, it never writes past the end.
func (w *worker) deinterleave(dst []float32, step int, src []float32, channels, n int) {
	w.transposeBlock(dst, step, src, blockWidth, n, channels)
}

// storeBlock adds the bias to src, a block of 16 interleaved channels, and applies the activation. It then copies the
// block to the given pixels of image n of the result, starting at channel ch.
func (c *convCall) storeBlock(w *worker, m *images, src []float32, n, ch int, pixels interval) {
	channels, dst := min(blockWidth, m.channels-ch), c.dst[m.at(n, ch, pixels.from):]
	src = src[:pixels.len()*blockWidth]
	if c.bias != nil {
		bias := w.blocks.bias[:]
		copy(bias, c.bias[ch:][:channels])
		repeat(bias, bias[:blockWidth])
		for at := 0; at < len(src); at += len(bias) {
			run := src[at:min(at+len(bias), len(src))]
			w.add(run, bias[:len(run)])
		}
	}
	if c.act != ActNone {
		w.actForward(src, src, c.act)
	}
	switch {
	case !m.last:
		w.deinterleave(dst, m.height*m.width, src, channels, pixels.len())
	case channels%8 == 0:
		w.copyLines(dst, m.channels, src, blockWidth, channels, pixels.len())
	default:
		for i := range pixels.len() {
			copy(dst[i*m.channels:][:channels], src[i*blockWidth:])
		}
	}
}

// blockOffsets returns the byte offsets of a grid of rows x cols pixels within a block of 16 interleaved channels. The
// first argument is the index of the grid's first pixel, and rowStep and colStep are the grid's strides in pixels.
func blockOffsets(first, rows, rowStep, cols, colStep int) []int32 {
	all := make([]int32, rows*cols)
	for i := range all {
		all[i] = int32(blockBytes * (first + i/cols*rowStep + i%cols*colStep))
	}
	return all
}

// pixel holds the 16 channel values of one pixel in a channel block.
type pixel [blockWidth]float32

func pixelAt(p unsafe.Pointer, offset int) *pixel { return (*pixel)(unsafe.Add(p, offset)) }

// run is the pure Go implementation of the Winograd transform kernels, kernels.winograd.
func (t *transform) run() {
	m := t.matrix
	from, to := unsafe.Slice((*int32)(t.from), m.cols*m.cols), unsafe.Slice((*int32)(t.to), m.rows*m.rows)
	var temp [winogradSize][winogradSize]pixel
	var x [winogradSize]pixel
	for n := range t.n {
		for col := range m.cols {
			for i := range m.cols {
				x[i] = *pixelAt(t.src, n*t.srcNext+int(from[i*m.cols+col]))
			}
			for row := range m.rows {
				temp[row][col] = m.chain(row, &x)
			}
		}
		for i, at := range to {
			*pixelAt(t.dst, n*t.dstNext+int(at)) = m.chain(i%m.rows, &temp[i/m.rows])
		}
	}
}

// chain multiplies one row of the Winograd transform matrix by the pixels in x, and returns the dot product for each of
// the 16 channels. It skips zero coefficients, and adds the other terms from the last column to the first.
func (m *winogradMatrix) chain(row int, x *[winogradSize]pixel) (sum pixel) {
	begun := false
	for j := m.cols - 1; j >= 0; j-- {
		c := m.at[row][j]
		if c == 0 {
			continue
		}
		for ch, v := range x[j] {
			if begun {
				sum[ch] = fma32(c, v, sum[ch])
			} else {
				sum[ch] = float32(c * v)
			}
		}
		begun = true
	}
	return sum
}

// run is the pure Go implementation of the depthwise convolution kernel, kernels.depthwise.
func (s *stencil) run() {
	ins, outs := unsafe.Slice((*[stencilGroup]int32)(s.ins), s.groups), unsafe.Slice((*[stencilGroup]int32)(s.outs), s.groups)
	for g := range ins {
		var group [stencilGroup]pixel
		for i := range group {
			sum := &group[i]
			if s.load != 0 {
				*sum = *pixelAt(s.y, int(outs[g][i]))
			}
			for k, tap := range unsafe.Slice((*int32)(s.taps), s.k) {
				w := pixelAt(s.w, k*blockBytes)
				for ch, x := range pixelAt(s.x, int(ins[g][i]+tap)) {
					sum[ch] = fma32(x, w[ch], sum[ch])
				}
			}
		}
		for i, at := range outs[g] {
			*pixelAt(s.y, int(at)) = group[i]
		}
	}
}
