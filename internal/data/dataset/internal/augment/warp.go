package augment

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// This file contains the augmentations that resample an image. Each output pixel is computed by bilinear interpolation
// of the four input pixels around its source position.

func rotationKind() augmentKind {
	return augmentKind{
		Entry: nn.Entry{Name: "rotation", Summary: "rotates the image about its center",
			Fields: []nn.Field{
				{Name: "degrees", Type: "number", Required: true, Short: true, Above: limit(0), Max: limit(180), Summary: "the largest angle, in either direction"},
				fillField(),
			}},
		fit: func(s *augmentSite) augmenter {
			s.requireMovablePixels("rotation")
			most, fill := s.Float("degrees")/180, s.Text("fill")
			return eachImage(func(p *canvas, row int, d draws) {
				sin, cos := sinCosPi(within(d.block(row, 0)[0], -most, most))
				y, x := float64(float64(p.h-1)/2), float64(float64(p.w-1)/2)
				p.warp(affine{
					yy: cos, yx: sin, y0: y - float64(cos*y) - float64(sin*x),
					xy: -sin, xx: cos, x0: x + float64(sin*y) - float64(cos*x),
				}, fill)
			})
		},
	}
}

func resizeCropKind() augmentKind {
	return augmentKind{
		Entry: nn.Entry{Name: "resize_crop", Summary: "random resized crop: crops a region of random size, aspect ratio and position, and resizes it to the image's size",
			Fields: []nn.Field{
				{Name: "area", Type: "number", Default: 0.25, Short: true, Above: limit(0), Max: limit(1), Summary: "the smallest fraction of the image's area that a crop may have"},
				{Name: "ratio", Type: "number", Default: 4.0 / 3, Min: limit(1), Max: limit(100), Summary: "the largest factor by which a crop's aspect " +
					"ratio may differ from the image's"},
			}},
		fit: func(s *augmentSite) augmenter {
			s.requireMovablePixels("resize_crop")
			area, stretch := s.Float("area"), log(s.Float("ratio"))
			return eachImage(func(p *canvas, row int, d draws) {
				w := d.block(row, 0)
				size := within(w[0], area, 1)
				ratio := exp(within(w[1], -stretch, stretch))
				down, across := min(math.Sqrt(size*ratio), 1), min(math.Sqrt(size/ratio), 1)
				// The variables down and across hold the crop's height and width, as fractions of the image's height
				// and width. The terms with 0.5 align the centers of the pixels instead of their corners.
				top := float64(unit(w[2]) * float64(p.h) * (1 - down))
				left := float64(unit(w[3]) * float64(p.w) * (1 - across))
				p.warp(affine{yy: down, y0: top + float64(down*0.5) - 0.5, xx: across, x0: left + float64(across*0.5) - 0.5}, "edge")
			})
		},
	}
}

// affine maps an output pixel (y, x) to its source position in the input image:
//
//	(y0 + yy*y + yx*x, x0 + xy*y + xx*x)
type affine struct{ yy, yx, y0, xy, xx, x0 float64 }

// warp resamples the image in place. The affine map gives the source position of each output pixel.
func (p *canvas) warp(a affine, fill string) {
	copy(p.spare, p.x)
	for y := range p.h {
		sy := a.y0 + float64(a.yy*float64(y))
		sx := a.x0 + float64(a.xy*float64(y))
		for x := range p.w {
			p.interpolate(y*p.w+x, sy+float64(a.yx*float64(x)), sx+float64(a.xx*float64(x)), fill)
		}
	}
}

// interpolate computes one output pixel in all channels, by bilinear interpolation of the original image (p.spare) at
// position (y, x). at is the output pixel's index within a channel.
func (p *canvas) interpolate(at int, y, x float64, fill string) {
	fy, fx := math.Floor(y), math.Floor(x)
	dy, dx := float32(y-fy), float32(x-fx)
	y0, x0 := int(fy), int(fx)
	if size := p.h * p.w; y0 >= 0 && x0 >= 0 && y0 < p.h-1 && x0 < p.w-1 {
		for i := y0*p.w + x0; at < len(p.x); i, at = i+size, at+size {
			top, bottom := p.spare[i:i+2], p.spare[i+p.w:i+p.w+2]
			p.x[at] = mix(mix(top[0], top[1], dx), mix(bottom[0], bottom[1], dx), dy)
		}
		return
	}
	y1, x1 := outside(fill, y0+1, p.h), outside(fill, x0+1, p.w)
	y0, x0 = outside(fill, y0, p.h), outside(fill, x0, p.w)
	for c := range p.c {
		top := mix(p.at(c, y0, x0), p.at(c, y0, x1), dx)
		bottom := mix(p.at(c, y1, x0), p.at(c, y1, x1), dx)
		p.x[c*p.h*p.w+at] = mix(top, bottom, dy)
	}
}

// at returns the pixel (y, x) in channel c of the original image, which is kept in p.spare. A negative coordinate
// stands for a pixel outside the image, which is black.
func (p *canvas) at(c, y, x int) float32 {
	if y < 0 || x < 0 {
		return p.black[c]
	}
	return p.spare[(c*p.h+y)*p.w+x]
}

// mix interpolates linearly between a (at t = 0) and b (at t = 1).
func mix(a, b, t float32) float32 { return a + float32(t*(b-a)) }
