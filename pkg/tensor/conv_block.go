package tensor

import "unsafe"

// Depthwise and Winograd convolutions compute on channel blocks: copies of some rows of 16
// planes in which the 16 channels of each pixel lie side by side (the nChw16c layout). Vectors
// are then full whatever the size of a plane. The copies are small enough to stay in the caches.

const (
	blockWidth = 16
	blockBytes = 4 * blockWidth
)

// blockScratch holds a worker's buffers for channel blocks.
type blockScratch struct {
	in, out, filters []float32
	temp             []float32 // of transforms
	a, b, c          pointMatrices
}

// padding describes a plane inside a border of zeros: top rows lie above it, left columns
// before it, and a padded row has cols elements.
type padding struct{ height, width, top, left, cols int }

// loadBlock returns some padded rows of at most 16 planes as a channel block, beginning with
// padded row first. The block is valid until the next call.
func (w *worker) loadBlock(p *padding, src []float32, channels, first, rows int) []float32 {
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
	w.interleave(dst[at:], step, src[from*p.width:], planes{channels, p.height * p.width, to - from, p.width, p.width})
	for range to - from - 1 {
		clear(dst[at+line : at+step])
		at += step
	}
	clear(dst[at+line : rows*step])
	return dst
}

// planes describes rows of width elements in at most 16 channels.
type planes struct{ channels, channelStep, rows, rowStep, width int }

// interleave copies planes to a channel block whose rows are step apart. It may overwrite 7
// pixels behind each row. Missing channels are unspecified.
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

// deinterleave copies n pixels of a channel block to planes that are step apart, and writes
// nothing else.
func (w *worker) deinterleave(dst []float32, step int, src []float32, channels, n int) {
	whole := 0
	if n >= 8 && channels >= 8 {
		whole = channels / 8 * 8
		w.turn(dst, step, src, blockWidth, n/8*8, whole)
		if n%8 != 0 {
			w.turn(dst[n-8:], step, src[(n-8)*blockWidth:], blockWidth, 8, whole)
		}
	}
	for ch := whole; ch < channels; ch++ {
		for i := range n {
			dst[ch*step+i] = src[i*blockWidth+ch]
		}
	}
}

// storeBlock copies n pixels of a channel block to planes of the result that are step apart,
// adds the bias, beginning with that of channel first, and applies the activation.
func (c *convCall) storeBlock(w *worker, dst []float32, step int, src []float32, first, channels, n int) {
	w.deinterleave(dst, step, src, channels, n)
	for ch := 0; ch < channels && (c.bias != nil || c.act != ActNone); ch++ {
		row := dst[ch*step:][:n]
		if c.bias != nil {
			v := w.resetVec(n)
			v.p, v.x, v.s0, v.s1 = start(row), start(row), bits(1), bits(-c.bias[first+ch])
			w.k.opChannel(v)
		}
		if c.act != ActNone {
			w.actForward(row, row, c.act)
		}
	}
}

// blockOffsets returns the offsets in bytes of rows by cols pixels of a channel block, which
// lie rowStep and colStep pixels apart, beginning with pixel first.
func blockOffsets(first, rows, rowStep, cols, colStep int) []int32 {
	all := make([]int32, rows*cols)
	for i := range all {
		all[i] = int32(blockBytes * (first + i/cols*rowStep + i%cols*colStep))
	}
	return all
}

// pixel is one element of a channel block.
type pixel [blockWidth]float32

func pixelAt(p unsafe.Pointer, offset int) *pixel { return (*pixel)(unsafe.Add(p, offset)) }

// run is the portable form of kernels.winograd.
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

// chain returns the product of a row of the matrix and x.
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

// run is the portable form of kernels.depthwise.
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
