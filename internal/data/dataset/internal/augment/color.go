package augment

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// This file contains the augmentations that change values without moving them.

func colorKind() augmentKind {
	field := func(name, summary string) nn.Field {
		return nn.Field{Name: name, Type: "number", Default: 0.0, Min: limit(0), Max: limit(1), Summary: summary}
	}
	return augmentKind{
		Entry: nn.Entry{Name: "colour", Summary: "color jitter: multiplies brightness, contrast and saturation by random factors. A strength of 0.2 " +
			"gives a factor from 0.8 to 1.2",
			Fields: []nn.Field{
				field("brightness", "the strength of the brightness jitter, which scales all pixel values"),
				field("contrast", "the strength of the contrast jitter, which scales each pixel's distance from the image's mean"),
				field("saturation", "the strength of the saturation jitter, which scales each color's distance from gray. It requires images with three channels"),
			}},
		fit: func(s *augmentSite) augmenter {
			v := [3]float64{s.Float("brightness"), s.Float("contrast"), s.Float("saturation")}
			switch {
			case s.requireImage("colour") && s.in.Shape[0] != 3 && v[2] > 0:
				s.fail("saturation", "saturation requires RGB images, but the images have %s", wording.Plural(s.in.Shape[0], "channel"))
			case v == [3]float64{}:
				s.fail("", "colour has no effect, because all of its strengths are 0; set brightness, contrast or saturation")
			}
			return eachImage(func(p *canvas, row int, d draws) {
				w := d.block(row, 0)
				var f [3]float32
				for i := range f {
					f[i] = float32(within(w[i], 1-v[i], 1+v[i]))
				}
				p.jitter(f[0], f[1], f[2])
			})
		},
	}
}

// jitter scales the image's brightness, contrast and saturation by the given factors, which must not be negative. A
// factor of 1 has no effect. Pixels are clamped between black and white after each of the three steps.
func (p *canvas) jitter(brightness, contrast, saturation float32) {
	// Undo the normalization, so that the three steps work on intensities between 0 and 1.
	for c := range p.c {
		black, gain := p.black[c], p.gain[c]
		for i, x := range p.channel(p.x, c) {
			p.channel(p.x, c)[i] = clamp(brightness * ((x - black) / gain))
		}
	}
	if contrast != 1 {
		sum := 0.0
		for i := range p.h * p.w {
			sum += float64(p.grey(i))
		}
		mean := float32(sum / float64(p.h*p.w))
		for i, v := range p.x {
			p.x[i] = clamp(mix(mean, v, contrast))
		}
	}
	if saturation != 1 {
		p.saturate(saturation)
	}
	// Normalize the pixels again.
	for c := range p.c {
		black, gain := p.black[c], p.gain[c]
		for i, v := range p.channel(p.x, c) {
			p.channel(p.x, c)[i] = black + float32(v*gain)
		}
	}
}

func clamp(v float32) float32 { return min(max(v, 0), 1) }

// saturate scales the distance of every pixel from its gray value by factor.
func (p *canvas) saturate(factor float32) {
	for i := range p.h * p.w {
		grey := p.grey(i)
		for c := range p.c {
			x := &p.x[c*p.h*p.w+i]
			*x = clamp(mix(grey, *x, factor))
		}
	}
}

// grey returns the luminance of pixel i, for an image with intensities between 0 and 1. It uses the BT.601 weights for
// RGB images, and the mean of the channels otherwise.
func (p *canvas) grey(i int) float32 {
	size := p.h * p.w
	if p.c == 3 {
		return float32(0.299*p.x[i]) + float32(0.587*p.x[size+i]) + float32(0.114*p.x[2*size+i])
	}
	sum := float32(0)
	for c := range p.c {
		sum += p.x[c*size+i]
	}
	return sum / float32(p.c)
}

func eraseKind() augmentKind {
	share := func(name string, def float64, summary string) nn.Field {
		return nn.Field{Name: name, Type: "number", Default: def, Above: limit(0), Max: limit(1), Summary: summary}
	}
	most := share("most", 0.25, "the largest fraction of the image to erase")
	most.Short = true
	return augmentKind{
		Entry: nn.Entry{Name: "erase", Summary: "random erasing: sets a rectangle to 0, which is the mean if the data is normalized",
			Fields: []nn.Field{
				most,
				share("least", 0.02, "the smallest fraction of the image to erase"),
				{Name: "ratio", Type: "number", Default: 3.0, Min: limit(1), Max: limit(100), Summary: "the largest ratio between the sides of the rectangle"},
				probabilityField(0.5),
			}},
		fit: func(s *augmentSite) augmenter {
			s.requireImage("erase")
			least, most := s.Float("least"), s.Float("most")
			if least > most {
				s.fail("most", "the largest area to erase (most: %v) must not be below the smallest (least: %v)", most, least)
			}
			stretch, probability := log(s.Float("ratio")), s.Float("probability")
			return eachImage(func(p *canvas, row int, d draws) {
				w := d.block(row, 0)
				if unit(w[0]) >= probability {
					return
				}
				area := within(w[1], least, most) * float64(p.h*p.w)
				ratio := exp(within(w[2], -stretch, stretch))
				h := min(int(math.Sqrt(area*ratio)+0.5), p.h)
				wide := min(int(math.Sqrt(area/ratio)+0.5), p.w)
				at := d.block(row, 1)
				p.erase(choose(at[0], p.h-h+1), choose(at[1], p.w-wide+1), h, wide)
			})
		},
	}
}

// erase sets a rectangle of the image, h pixels high and w pixels wide, to 0.
func (p *canvas) erase(top, left, h, w int) {
	for c := range p.c {
		for y := top; y < top+h; y++ {
			clear(p.channel(p.x, c)[y*p.w+left:][:w])
		}
	}
}

// noise is the augmenter that adds Gaussian noise to every input value of a record.
type noise struct{ deviation float32 }

func noiseKind() augmentKind {
	return augmentKind{
		Entry: nn.Entry{Name: "noise", Summary: "adds Gaussian noise to every feature, after normalization",
			Fields: []nn.Field{
				{Name: "deviation", Type: "number", Required: true, Short: true, Above: limit(0), Max: limit(1e6), Summary: "standard deviation of the noise"},
			}},
		fit: func(s *augmentSite) augmenter {
			s.requireFloats("noise")
			return noise{float32(s.Float("deviation"))}
		},
	}
}

func (n noise) apply(m *Workspace) {
	size := len(m.x) / m.rows
	for row := range m.rows {
		x := m.x[row*size : (row+1)*size]
		for i := 0; i < len(x); i += 4 {
			w := m.block(row, i/4)
			for j := range x[i:min(i+4, len(x))] {
				x[i+j] += float32(n.deviation * float32(normal(w[j])))
			}
		}
	}
}
