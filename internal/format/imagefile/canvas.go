package imagefile

import (
	"image"
	"image/color"
	"image/draw"
)

// canvas is an RGB buffer onto which a decoded image is drawn, before any rotation.
type canvas struct {
	w, h        int
	origin      image.Point // origin is the point of the source image that maps to the canvas's top left pixel.
	rgb         [3][]byte   // rgb holds one row-major plane for each color.
	background  uint8
	transparent bool // transparent is true if the background shows through any pixel.
	used        usedRange
}

func newCanvas(w, h int, background uint8) *canvas {
	s := &canvas{w: w, h: h, background: background}
	for c := range s.rgb {
		s.rgb[c] = make([]byte, w*h)
	}
	return s
}

// at returns the index of the pixel (x, y) in each color plane.
func (s *canvas) at(x, y int) int { return (y-s.origin.Y)*s.w + x - s.origin.X }

// draw draws an image onto the canvas. Any area that the image does not cover counts as transparent.
func (s *canvas) draw(img image.Image, webp bool) {
	b := img.Bounds()
	if b.Dx()*b.Dy() < s.w*s.h {
		s.clear()
	}
	switch src := img.(type) {
	case *image.Gray:
		s.rows(b, func(x, y int) color.NRGBA { v := src.Pix[src.PixOffset(x, y)]; return color.NRGBA{v, v, v, 255} })
	case *image.YCbCr:
		s.rowsYCbCr(src, nil, webp)
	case *image.NYCbCrA:
		s.rowsYCbCr(&src.YCbCr, src, webp)
	case *image.NRGBA:
		s.rows(b, src.NRGBAAt)
	case *image.Paletted:
		var colours [256]color.NRGBA
		for i, c := range src.Palette {
			colours[i] = flat(c)
		}
		s.rows(b, func(x, y int) color.NRGBA { return colours[src.Pix[src.PixOffset(x, y)]] })
	case *image.RGBA:
		s.rows(b, func(x, y int) color.NRGBA {
			c := src.RGBAAt(x, y)
			if c.A == 255 {
				return color.NRGBA(c)
			}
			return flat(c)
		})
	default:
		s.rows(b, func(x, y int) color.NRGBA { return flat(img.At(x, y)) })
	}
}

// rows draws a rectangle of pixels onto the canvas. The callback supplies the color of each pixel.
func (s *canvas) rows(b image.Rectangle, at func(x, y int) color.NRGBA) {
	for y := b.Min.Y; y < b.Max.Y; y++ {
		i := s.at(b.Min.X, y)
		for x := b.Min.X; x < b.Max.X; x++ {
			s.put(i, at(x, y))
			i++
		}
	}
}

// put sets the pixel at index i, blending a transparent color with the background.
func (s *canvas) put(i int, c color.NRGBA) {
	if c.A != 255 {
		s.transparent = true
		c.R, c.G, c.B = s.blend(c.R, c.A), s.blend(c.G, c.A), s.blend(c.B, c.A)
	}
	s.rgb[0][i], s.rgb[1][i], s.rgb[2][i] = c.R, c.G, c.B
}

// blend alpha-blends one color value over the background, and rounds to the nearest integer.
func (s *canvas) blend(v, opacity uint8) uint8 {
	a := uint32(opacity)
	return uint8((uint32(v)*a + uint32(s.background)*(255-a) + 127) / 255)
}

func (s *canvas) clear() {
	s.transparent = true
	for _, plane := range s.rgb {
		for i := range plane {
			plane[i] = s.background
		}
	}
}

// flat converts a color to 8 bits per channel, without premultiplied alpha. A 16-bit channel keeps its high byte.
func flat(c color.Color) color.NRGBA {
	switch c := c.(type) {
	case color.NRGBA:
		return c
	case color.CMYK:
		return fromCMYK(c)
	}
	return color.NRGBAModel.Convert(c).(color.NRGBA)
}

// fromCMYK converts a CMYK color to RGB with the simple formula that uses no color profile.
func fromCMYK(c color.CMYK) color.NRGBA {
	light := func(ink uint8) uint8 { return uint8((uint32(255-ink)*uint32(255-c.K) + 127) / 255) }
	return color.NRGBA{light(c.C), light(c.M), light(c.Y), 255}
}

// drawStored draws an image with its colors premultiplied by alpha, as the legacy option Rules.Stored requires.
func (s *canvas) drawStored(img image.Image) {
	switch img.(type) {
	case *image.Gray, *image.YCbCr:
		s.draw(img, false)
		return
	}
	all := image.NewRGBA(image.Rect(0, 0, s.w, s.h))
	draw.Draw(all, all.Bounds(), img, s.origin, draw.Src)
	for i := range s.w * s.h {
		s.rgb[0][i], s.rgb[1][i], s.rgb[2][i] = all.Pix[4*i], all.Pix[4*i+1], all.Pix[4*i+2]
	}
}
