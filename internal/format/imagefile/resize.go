package imagefile

import "math"

// Resize brings images to one or three channels of Height x Width bytes. It keeps the aspect ratio
// and crops the center, unless Stretch is set.
type Resize struct {
	Channels, Height, Width int
	Stretch, Bicubic        bool
	// CropPct, unless it is 0, resizes the image to Height/CropPct x Width/CropPct before it is
	// cropped. An odd margin is halved to the nearest even number, or rounded down with CropDown.
	CropPct  float64
	CropDown bool
}

// Encode writes an image of any size as (channels, height, width) into out.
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

// resamplings returns what happens to the two axes of an image of w x h pixels.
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
