package main

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// weights writes the inner kernels for the weight gradient of a convolution. Each row of a kernel's tile covers one
// filter tap or three adjacent taps, for one or two vectors of output channels.
func weights(dir string, s isa, f, pack layout) error {
	c := build.NewContext()
	c.ConstraintExpr("!purego")
	for _, shape := range weightShapes(s) {
		for rows := 1; rows <= shape.rows; rows++ {
			w := &weight{Context: c, isa: s, f: f, rows: rows, span: shape.span, vecs: shape.vecs}
			w.write()
		}
	}
	if s.name == "avx2" {
		turns(c, s, pack)
	}
	return write(c, filepath.Join(dir, "conv_weight_"+s.name+"_amd64"), weightTable(s))
}

// weightShape describes a family of weight gradient kernels: the maximum number of rows in a tile, the number of
// adjacent filter taps per row (span), and the number of vectors of output channels.
type weightShape struct{ rows, span, vecs int }

func weightShapes(s isa) []weightShape {
	return []weightShape{{s.rows, 1, 1}, {s.rows, 1, 2}, {s.rows * 3 / 4, 3, 1}}
}

func (w weightShape) kernel(rows int, s isa) string {
	return fmt.Sprintf("weight%dx%dx%d_%s", rows, w.span, w.vecs, s.name)
}

// weightTable returns Go code that lists the kernels.
func weightTable(s isa) string {
	text := fmt.Sprintf("\n// weights_%s lists the kernels: see kernels.weight.\nfunc weights_%[1]s() [3][]func(*weigh) {\n\treturn [3][]func(*weigh){\n", s.name)
	for _, shape := range weightShapes(s) {
		text += "\t\t{"
		for rows := 1; rows <= shape.rows; rows++ {
			if rows > 1 {
				text += ", "
			}
			text += shape.kernel(rows, s)
		}
		text += "},\n"
	}
	return text + "\t}\n}\n"
}

// weight writes one kernel for the weight gradient of a convolution. The kernel keeps its sums in registers while it
// loops over the output pixels of some images:
//
//	acc[r][s][v] += image[at+offset[r]+s] * dy[v]
//
// Here r is a row of the tile, s is one of that row's adjacent filter taps, and dy[v] is a vector of the output
// gradient. Each row has a base register, and all rows share the offset at.
//
// With adjacent taps, each image value is loaded only once. The first tap multiplies it by the gradient of the current
// pixel, the second tap by the gradient of the previous pixel, and so on.
type weight struct {
	*build.Context
	isa
	f                layout
	rows, span, vecs int

	first []reg.GPVirtual // first holds each tile row's image address for the first output pixel.
	at    reg.GPVirtual   // This register holds the byte offset in the image from the first pixel to the current one.
	dy    reg.GPVirtual
	acc   [][]reg.VecVirtual
	local operand.Mem
}

// weightFields lists the stack variables of a weight gradient kernel. Those before linesLeft are copies of its
// arguments, and the rest hold the state of its loops.
var weightFields = []string{"sums", "line", "lineGap", "lines", "imageGap", "images", "ahead", "aheadStep",
	"linesLeft", "lineEnd", "stepsEnd"}

func (w *weight) in(name string) operand.Mem {
	return w.local.Offset(8 * slices.Index(weightFields, name))
}

// weightSteps is the number of output pixels per loop iteration, in kernels whose tile rows have a single filter tap.
const weightSteps = 4

func (w *weight) write() {
	w.begin(weightShape{span: w.span, vecs: w.vecs}.kernel(w.rows, w.isa))
	w.Label("image")
	w.copy("lines", "linesLeft")
	w.Label("line")
	w.oneLine()
	w.ADDQ(w.in("lineGap"), w.at)
	w.DECQ(w.in("linesLeft"))
	w.JNE(operand.LabelRef("line"))
	w.ADDQ(w.in("imageGap"), w.at)
	w.DECQ(w.in("images"))
	w.JNE(operand.LabelRef("image"))
	w.end()
}

// end stores the sums and returns from the kernel.
func (w *weight) end() {
	sums := w.GP64()
	w.MOVQ(w.in("sums"), sums)
	w.eachSum(sums, func(sum operand.Mem, acc reg.VecVirtual) { w.VMOVUPS(acc, sum) })
	w.VZEROUPPER()
	w.RET()
}

func (w *weight) copy(from, to string) {
	r := w.GP64()
	w.MOVQ(w.in(from), r)
	w.MOVQ(r, w.in(to))
}

// begin starts the kernel, loads its arguments, and initializes the sums to zero or from memory.
func (w *weight) begin(name string) {
	p := function(w.Context, name, "weigh")
	field := func(name string) operand.Mem {
		at, ok := w.f[name]
		if !ok {
			panic("weigh has no field " + name)
		}
		return operand.Mem{Base: p, Disp: at}
	}
	w.local = w.AllocLocal(8 * len(weightFields))
	r := w.GP64()
	for _, name := range weightFields[:slices.Index(weightFields, "linesLeft")] {
		w.MOVQ(field(name), r)
		w.MOVQ(r, w.in(name))
	}
	w.MOVQ(field("sums"), r)
	w.acc = make([][]reg.VecVirtual, w.rows*w.span)
	for t := range w.acc {
		for range w.vecs {
			w.acc[t] = append(w.acc[t], w.vec(w.Context))
		}
	}
	w.eachSum(r, func(_ operand.Mem, acc reg.VecVirtual) { w.zero(w.Context, acc) })
	w.CMPQ(field("load"), operand.Imm(0))
	w.JEQ(operand.LabelRef("begun"))
	w.eachSum(r, func(sum operand.Mem, acc reg.VecVirtual) { w.VMOVUPS(sum, acc) })
	w.Label("begun")
	image, offsets := w.GP64(), w.GP64()
	w.MOVQ(field("image"), image)
	w.MOVQ(field("offsets"), offsets)
	w.dy, w.at = w.GP64(), w.GP64()
	w.MOVQ(field("dy"), w.dy)
	for r := range w.rows {
		first := w.GP64()
		w.MOVLQSX(operand.Mem{Base: offsets, Disp: 4 * w.span * r}, first)
		w.ADDQ(image, first)
		w.first = append(w.first, first)
	}
	w.XORQ(w.at, w.at)
}

// until computes a loop bound and stores it in the named stack variable. The bound is the offset of the end of the
// current image row, minus the given number of pixels.
func (w *weight) until(name string, before int) {
	w.ADDQ(w.in("line"), w.at)
	w.SUBQ(operand.Imm(uint64(4*before)), w.at)
	w.MOVQ(w.at, w.in(name))
	w.ADDQ(operand.Imm(uint64(4*before)), w.at)
	w.SUBQ(w.in("line"), w.at)
}

// oneLine writes the loops over the pixels of one output row: an unrolled loop, and a loop for the remainder.
func (w *weight) oneLine() {
	steps := weightSteps
	if w.span > 1 {
		steps = w.span
	}
	w.until("lineEnd", 0)
	w.until("stepsEnd", steps)
	dy := make([]reg.VecVirtual, w.span*w.vecs)
	for i := range dy {
		dy[i] = w.vec(w.Context)
	}
	if w.span > 1 {
		w.enter(dy)
	}
	w.CMPQ(w.at, w.in("stepsEnd"))
	w.JGT(operand.LabelRef("rest"))
	w.Label("steps")
	w.prefetch(max(2, w.span))
	w.steps(dy, steps)
	w.CMPQ(w.at, w.in("stepsEnd"))
	w.JLE(operand.LabelRef("steps"))
	w.Label("rest")
	w.CMPQ(w.at, w.in("lineEnd"))
	w.JEQ(operand.LabelRef("done"))
	w.Label("one")
	if w.span > 1 {
		w.shiftGradients(dy)
	}
	w.steps(dy, 1)
	w.CMPQ(w.at, w.in("lineEnd"))
	w.JNE(operand.LabelRef("one"))
	w.Label("done")
	if w.span > 1 {
		w.leave(dy)
	}
}

// enter handles the start of an image row, in kernels that compute three adjacent filter taps together. The row's first
// values are read only by the taps on the left.
func (w *weight) enter(dy []reg.VecVirtual) {
	n := w.span - 1
	for i := range n {
		now := dy[(n-1-i)*w.vecs:]
		w.next(now, i)
		w.multiply(now, 0, i, i)
	}
	w.advance(n)
}

// leave handles the end of an image row, in kernels that compute three adjacent filter taps together. The row's last
// values are read only by the taps on the right.
func (w *weight) leave(dy []reg.VecVirtual) {
	for i := range w.span - 1 {
		w.multiply(dy, i+1, w.span-1, i)
	}
}

// shiftGradients shifts the window of output gradients in the registers dy by one pixel, so that the next pixel's
// gradient can be loaded at the front.
func (w *weight) shiftGradients(dy []reg.VecVirtual) {
	for i := len(dy) - 1; i >= w.vecs; i-- {
		w.VMOVAPS(dy[i-w.vecs], dy[i])
	}
}

// multiply loads one image value per tile row, and accumulates it for the adjacent filter taps in the inclusive range
// [from, to]. dy begins with the output gradient for the first of those taps.
func (w *weight) multiply(dy []reg.VecVirtual, from, to, element int) {
	for r, first := range w.first {
		x := w.vec(w.Context)
		w.VBROADCASTSS(operand.Mem{Base: first, Index: w.at, Scale: 1, Disp: 4 * element}, x)
		for s := from; s <= to; s++ {
			for v := range w.vecs {
				w.VFMADD231PS(dy[(s-from)*w.vecs+v], x, w.acc[r*w.span+s][v])
			}
		}
	}
}

// steps processes n output pixels. With adjacent filter taps, n must be 1 or the number of taps. In the latter case,
// the registers in dy rotate through a full cycle, so no values need to be moved.
func (w *weight) steps(dy []reg.VecVirtual, n int) {
	for i := range n {
		if n > 1 && w.span > 1 {
			dy = slices.Concat(dy[len(dy)-w.vecs:], dy[:len(dy)-w.vecs])
		}
		w.next(dy, i)
		w.multiply(dy, 0, w.span-1, i)
	}
	w.advance(n)
}

// next loads the output gradient of a pixel into dy. The second argument is that pixel's distance from the current one.
func (w *weight) next(dy []reg.VecVirtual, element int) {
	for v := range w.vecs {
		w.VMOVUPS(operand.Mem{Base: w.dy, Disp: (element*w.vecs + v) * w.bytes()}, dy[v])
	}
}

// advance moves the image offset and the gradient pointer forward by n pixels.
func (w *weight) advance(n int) {
	w.ADDQ(operand.Imm(uint64(4*n)), w.at)
	w.ADDQ(operand.U32(uint32(n*w.vecs*w.bytes())), w.dy)
}

// prefetch prefetches the given number of cache lines into L2, and advances the prefetch address.
func (w *weight) prefetch(lines int) {
	ahead := w.GP64()
	w.MOVQ(w.in("ahead"), ahead)
	for i := range lines {
		w.PREFETCHT1(operand.Mem{Base: ahead, Disp: 64 * i})
	}
	w.ADDQ(w.in("aheadStep"), ahead)
	w.MOVQ(ahead, w.in("ahead"))
}

func (w *weight) eachSum(sums reg.GPVirtual, f func(sum operand.Mem, acc reg.VecVirtual)) {
	for t, row := range w.acc {
		for v, acc := range row {
			f(operand.Mem{Base: sums, Disp: (t*w.vecs + v) * w.bytes()}, acc)
		}
	}
}
