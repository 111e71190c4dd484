package augment

import (
	"math/bits"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// This file contains the augmentations that move pixels. When they fill an area with black, they use the normalized
// value of the byte 0, so the result is the same as if they worked on the stored image.

// fillField returns the schema of the job field that selects how to fill areas outside the original image.
func fillField() nn.Field {
	return nn.Field{Name: "fill", Type: "text", Default: "black", Values: []string{"black", "edge", "reflect"},
		Summary: "fills the area outside the image with black, the nearest pixel of the edge, or the mirrored image"}
}

// outside maps coordinate i, which may be out of bounds, to the range 0 to n-1 according to the fill mode. It returns
// -1 if the pixel should be black.
func outside(fill string, i, n int) int {
	switch {
	case i >= 0 && i < n:
		return i
	case fill == "edge":
		return min(max(i, 0), n-1)
	case fill == "reflect" && n > 1:
		i %= 2 * (n - 1)
		if i < 0 {
			i += 2 * (n - 1)
		}
		if i >= n {
			i = 2*(n-1) - i
		}
		return i
	case fill == "reflect":
		return 0
	}
	return -1
}

func cropKind() augmentKind {
	return augmentKind{
		Entry: nn.Entry{Name: "crop", Summary: "random crop: pads the image on all sides, then crops it to its original size",
			Fields: []nn.Field{
				{Name: "padding", Type: "integer", Required: true, Short: true, Min: limit(1), Max: limit(maxPadding), Summary: "the number of pixels to add on each " +
					"side, which is also the largest shift of the image"},
				fillField(),
			}},
		fit: func(s *augmentSite) augmenter {
			pad, fill := s.Int("padding"), s.Text("fill")
			if s.requireMovablePixels("crop") && pad >= min(s.in.Shape[1], s.in.Shape[2]) {
				s.fail("padding", "a padding of %d could shift an image of %d x %d completely out of the crop; make it smaller than the image's height and width", pad, s.in.Shape[1], s.in.Shape[2])
			}
			return eachImage(func(p *canvas, row int, d draws) {
				w := d.block(row, 0)
				p.shift(choose(w[0], 2*pad+1)-pad, choose(w[1], 2*pad+1)-pad, fill)
			})
		},
	}
}

// choose maps a random word to an integer in [0, n), by taking the high half of their product.
func choose(w uint32, n int) int {
	hi, _ := bits.Mul32(w, uint32(n))
	return int(hi)
}

// shift sets each pixel (y, x) to the old pixel (y+dy, x+dx). It requires |dy| < p.h and |dx| < p.w.
func (p *canvas) shift(dy, dx int, fill string) {
	if dy == 0 && dx == 0 {
		return
	}
	copy(p.spare, p.x)
	for c := range p.c {
		from, to := p.channel(p.spare, c), p.channel(p.x, c)
		for y := range p.h {
			out := to[y*p.w : (y+1)*p.w]
			sy := outside(fill, y+dy, p.h)
			if sy < 0 {
				paint(out, p.black[c])
				continue
			}
			row := from[sy*p.w : (sy+1)*p.w]
			lo, hi := max(-dx, 0), min(p.w-dx, p.w) // Columns lo to hi-1 come from inside the image.
			copy(out[lo:hi], row[lo+dx:hi+dx])
			p.border(out[:lo], row, dx, 0, fill, p.black[c])
			p.border(out[hi:], row, dx, hi, fill, p.black[c])
		}
	}
}

// border fills the part of a shifted image row whose source pixels lie outside the image. It writes to out, which
// begins at the column index given as first. The argument row is the source row in the original image.
func (p *canvas) border(out, row []float32, dx, first int, fill string, black float32) {
	for i := range out {
		if sx := outside(fill, first+i+dx, p.w); sx >= 0 {
			out[i] = row[sx]
		} else {
			out[i] = black
		}
	}
}

func (p *canvas) channel(x []float32, c int) []float32 { return x[c*p.h*p.w : (c+1)*p.h*p.w] }

func paint(x []float32, v float32) {
	for i := range x {
		x[i] = v
	}
}

func flipKind() augmentKind {
	return augmentKind{
		Entry: nn.Entry{Name: "flip", Summary: "mirrors the image",
			Fields: []nn.Field{
				{Name: "axis", Type: "text", Default: "horizontal", Short: true, Values: []string{"horizontal", "vertical"}, Summary: "`horizontal` swaps left and right, and " +
					"`vertical` swaps top and bottom"},
				probabilityField(0.5),
			}},
		fit: func(s *augmentSite) augmenter {
			s.requireMovablePixels("flip")
			vertical, probability := s.Text("axis") == "vertical", s.Float("probability")
			return eachImage(func(p *canvas, row int, d draws) {
				if unit(d.block(row, 0)[0]) < probability {
					p.flip(vertical)
				}
			})
		},
	}
}

func probabilityField(def float64) nn.Field {
	return nn.Field{Name: "probability", Type: "number", Default: def, Min: limit(0), Max: limit(1), Summary: "probability that a record is changed"}
}

func (p *canvas) flip(vertical bool) {
	for c := range p.c {
		channel := p.channel(p.x, c)
		for y := range p.h {
			row := channel[y*p.w : (y+1)*p.w]
			switch other := p.h - 1 - y; {
			case !vertical:
				reverse(row)
			case y < other:
				swap(row, channel[other*p.w:(other+1)*p.w])
			}
		}
	}
}

func reverse(x []float32) {
	for i, j := 0, len(x)-1; i < j; i, j = i+1, j-1 {
		x[i], x[j] = x[j], x[i]
	}
}

func swap(a, b []float32) {
	for i := range a {
		a[i], b[i] = b[i], a[i]
	}
}
