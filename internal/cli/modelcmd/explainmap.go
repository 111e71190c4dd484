package modelcmd

import (
	"image"
	"image/color"
	"math"

	"github.com/lockstep-ml/lockstep/pkg/model"
)

// drawMaps draws one row per image, with the image on the left and its heat map on the right. Small images are
// enlarged.
func drawMaps(all []*model.EffectMap) image.Image {
	p := all[0].Picture
	zoom := max(1, 224/max(p.Width, p.Height))
	w, h := p.Width*zoom, p.Height*zoom
	out := image.NewRGBA(image.Rect(0, 0, 2*w, h*len(all)))
	for i, m := range all {
		record := m.Picture.Image()
		largest := 0.0
		for _, s := range m.Sizes {
			largest = max(largest, math.Abs(s))
		}
		for y := range h {
			for x := range w {
				c := color.RGBAModel.Convert(record.At(x/zoom, y/zoom)).(color.RGBA)
				out.SetRGBA(x, i*h+y, c)
				s := m.Sizes[y*m.Height/h*m.Width+x*m.Width/w]
				out.SetRGBA(w+x, i*h+y, tinted(c, s, largest))
			}
		}
	}
	return out
}

// tinted colors one pixel of a heat map. It converts the pixel to grey, and tints it red if its effect on the
// prediction is positive or blue if it is negative.
func tinted(c color.RGBA, size, largest float64) color.RGBA {
	grey := float64(0.299*float64(c.R)) + float64(0.587*float64(c.G)) + float64(0.114*float64(c.B))
	share := 0.0
	if largest > 0 {
		share = math.Abs(size) / largest
	}
	mix := func(to float64) uint8 {
		return uint8(float64((1-float64(0.85*share))*grey*0.6) + float64(0.85*share*to))
	}
	if size < 0 {
		return color.RGBA{mix(30), mix(80), mix(255), 255}
	}
	return color.RGBA{mix(255), mix(60), mix(20), 255}
}
