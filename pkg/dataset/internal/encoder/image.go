package encoder

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Image resizes images to one or three channels of Height x Width bytes. It keeps the aspect ratio
// and crops the center, unless Stretch is set.
type Image struct {
	Channels, Height, Width int
	Stretch, Bicubic        bool
	// CropPct, unless it is 0, resizes the image to Height/CropPct x Width/CropPct before it is
	// cropped. An odd margin is halved to the nearest even number, or rounded down with CropDown.
	CropPct  float64
	CropDown bool
}

// Encode writes an image of any size as (channels, height, width) into out.
func (o Image) Encode(out []byte, p *imagefile.Image) {
	if o.Channels == 1 {
		grey(p.RGB[0], p.RGB[1], p.RGB[2])
	}
	across, down := o.resamplings(p.Width, p.Height)
	size := o.Width * o.Height
	for c := range o.Channels {
		o.resize(out[c*size:][:size], p.RGB[c], p.Width, across, down)
	}
}

// resamplings returns what happens to the two axes of an image of w x h pixels.
func (o Image) resamplings(w, h int) (across, down resampling) {
	if o.CropPct == 0 {
		x0, y0, x1, y1 := 0, 0, w, h
		if !o.Stretch {
			x0, y0, x1, y1 = middle(w, h, o.Width, o.Height)
		}
		return resampling{x0, x1 - x0, o.Width, 0, o.Width}, resampling{y0, y1 - y0, o.Height, 0, o.Height}
	}
	tw, th := int(float64(o.Width)/o.CropPct), int(float64(o.Height)/o.CropPct)
	if !o.Stretch {
		tw, th = max(tw, th*w/h), max(th, tw*h/w)
	}
	return resampling{0, w, tw, o.half(tw - o.Width), o.Width}, resampling{0, h, th, o.half(th - o.Height), o.Height}
}

func (o Image) half(margin int) int {
	if o.CropDown {
		return margin / 2
	}
	return int(math.RoundToEven(float64(margin) / 2))
}

// middle returns the largest box in the middle of w x h with the proportions of
// tw x th.
func middle(w, h, tw, th int) (x0, y0, x1, y1 int) {
	bw, bh := w, h
	if w*th > h*tw {
		bw = max(1, (h*tw+th/2)/th)
	} else {
		bh = max(1, (w*th+tw/2)/tw)
	}
	x0, y0 = (w-bw)/2, (h-bh)/2
	return x0, y0, x0 + bw, y0 + bh
}

// grey puts the brightness into r, by the weights of BT.601.
func grey(r, g, b []byte) {
	for i := range r {
		r[i] = byte((19595*uint32(r[i]) + 38470*uint32(g[i]) + 7471*uint32(b[i]) + 1<<15) >> 16)
	}
}

// FitChannels sets Shift and Scale to the mean and the deviation of each channel of
// size pixels. The sums are of integers, so they are exact. scan calls its argument with runs of whole images.
func FitChannels(cols []shard.Column, size int, scan func(func(images []byte)) error) error {
	counts := make([][256]uint64, len(cols))
	stride := size * len(cols)
	err := scan(func(b []byte) {
		for ; len(b) >= stride; b = b[stride:] {
			for c := range counts {
				for _, v := range b[c*size : (c+1)*size] {
					counts[c][v]++
				}
			}
		}
	})
	for c := range cols {
		var n, sum, squares uint64
		for v, k := range counts[c] {
			n += k
			sum += k * uint64(v)
			squares += k * uint64(v*v)
		}
		mean := float64(sum) / float64(max(n, 1))
		variance := float64(squares)/float64(max(n, 1)) - float64(mean*mean)
		cols[c].Shift, cols[c].Scale = mean, math.Sqrt(max(variance, 0))
		if cols[c].Scale < 1e-6 { // one color only
			cols[c].Scale = 1
		}
	}
	return err
}

// Pixels scales the bytes of images, with a lookup table for each channel.
type Pixels [][256]float32

// NewPixels returns tables in which byte v of channel c is (v - Shift) / Scale of channels[c].
func NewPixels(channels []shard.Column) Pixels {
	tables := make(Pixels, len(channels))
	for c, col := range channels {
		for v := range tables[c] {
			tables[c][v] = float32((float64(v) - col.Shift) / col.Scale)
		}
	}
	return tables
}

// Decode writes the numbers of one image to dst.
func (p Pixels) Decode(dst []float32, image []byte) {
	size := len(dst) / len(p)
	for c := range p {
		table, src := &p[c], image[c*size:(c+1)*size]
		out := dst[c*size:][:len(src)]
		for i, v := range src {
			out[i] = table[v]
		}
	}
}
