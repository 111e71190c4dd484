package imagefile

import "math"

// Resize converts images to a fixed size of Height × Width bytes, with one or three channels. It keeps the aspect ratio
// and crops the center, unless Stretch is set.
type Resize struct {
	Channels, Height, Width int
	Stretch, Bicubic        bool
	// CropPct is the fraction of the resized height and width that the center crop keeps. If it is nonzero, the image
	// is first resized to Height/CropPct × Width/CropPct. The crop then starts at half of the excess pixels. If that is
	// not an integer, it is rounded to even, or rounded down if CropDown is set.
	CropPct  float64
	CropDown bool
}

// Encode resizes an image and writes it to out, in the layout (channels, height, width). If the output is grayscale, it
// overwrites the source image's red plane.
func (o Resize) Encode(out []byte, p *Image) {
	if o.Channels == 1 {
		grey(p.RGB[0], p.RGB[1], p.RGB[2])
	}
	across, down := o.resamplings(p.Width, p.Height)
	resize, size := o.resizer(p.Width, across, down), o.Width*o.Height
	for c := range o.Channels {
		resize(out[c*size:][:size], p.RGB[c])
	}
}

// resamplings returns how the horizontal and the vertical axis of a w × h image are resized and cropped.
func (o Resize) resamplings(w, h int) (across, down resampling) {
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

func (o Resize) half(margin int) int {
	if o.CropDown {
		return margin / 2
	}
	return int(math.RoundToEven(float64(margin) / 2))
}

// middle returns the largest centered box in a w × h image that has the aspect ratio of the target size, tw × th.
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

// grey converts an RGB image to grayscale with the BT.601 weights. The result overwrites the red plane.
func grey(r, g, b []byte) {
	for i := range r {
		r[i] = byte((19595*uint32(r[i]) + 38470*uint32(g[i]) + 7471*uint32(b[i]) + 1<<15) >> 16)
	}
}
