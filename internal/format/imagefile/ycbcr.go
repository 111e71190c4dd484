package imagefile

import (
	"image"
	"image/color"
)

// rowsYCbCr draws a YCbCr image onto the canvas. alpha is nil if the image is opaque. Subsampled chroma is interpolated
// in the same way as in libjpeg and libwebp.
func (s *canvas) rowsYCbCr(src *image.YCbCr, alpha *image.NYCbCrA, webp bool) {
	w, h := src.Rect.Dx(), src.Rect.Dy()
	cb, cr := newChroma(src.Cb, src, w, h), newChroma(src.Cr, src, w, h)
	toRGB := color.YCbCrToRGB
	if webp {
		toRGB = studioToRGB
	}
	for y := range h {
		for _, c := range []*chroma{cb, cr} {
			switch {
			case webp:
				c.rowWebP(y)
			case src.SubsampleRatio == image.YCbCrSubsampleRatio420:
				c.row420(y)
			case src.SubsampleRatio == image.YCbCrSubsampleRatio422:
				c.row422(y)
			default:
				for x := range w {
					c.out[x] = c.pix[src.COffset(src.Rect.Min.X+x, src.Rect.Min.Y+y)]
				}
			}
		}
		i, light := s.at(src.Rect.Min.X, src.Rect.Min.Y+y), src.Y[y*src.YStride:]
		if alpha == nil && !webp {
			rowToRGB(s.rgb[0][i:], s.rgb[1][i:], s.rgb[2][i:], light[:w], cb.out, cr.out)
			continue
		}
		for x := range w {
			r, g, b := toRGB(light[x], cb.out[x], cr.out[x])
			if alpha == nil {
				s.rgb[0][i], s.rgb[1][i], s.rgb[2][i] = r, g, b
			} else {
				s.put(i, color.NRGBA{r, g, b, alpha.A[y*alpha.AStride+x]})
			}
			i++
		}
	}
}

// rowToRGB converts a row of pixels as color.YCbCrToRGB does, but without a function call per pixel.
func rowToRGB(r, g, b, y, cb, cr []byte) {
	r, g, b, cb, cr = r[:len(y)], g[:len(y)], b[:len(y)], cb[:len(y)], cr[:len(y)]
	for i, v := range y {
		light, blue, red := int32(v)*0x10101, int32(cb[i])-128, int32(cr[i])-128
		r[i] = clip(light + 91881*red)
		g[i] = clip(light - 22554*blue - 46802*red)
		b[i] = clip(light + 116130*blue)
	}
}

// clip converts a fixed-point number with 16 fractional bits to a byte, clamping it to the range 0 to 255.
func clip(v int32) byte {
	if uint32(v) < 1<<24 {
		return byte(v >> 16)
	}
	return byte(^(v >> 31))
}

// chroma upsamples a Cb or Cr plane that is stored at half the width, and possibly at half the height.
type chroma struct {
	pix    []byte
	stride int
	w, h   int
	out    []byte // out holds the current row, upsampled to the full width.
}

func newChroma(pix []byte, src *image.YCbCr, w, h int) *chroma {
	return &chroma{pix, src.CStride, (w + 1) / 2, (h + 1) / 2, make([]byte, w+1)}
}

// near returns the two stored chroma rows that are closest to the output row y, the closer one first.
func (c *chroma) near(y int) (near, next []byte) {
	at := y / 2
	other := at + 1
	if y%2 == 0 {
		other = at - 1
	}
	other = min(max(other, 0), c.h-1)
	return c.pix[at*c.stride:], c.pix[other*c.stride:]
}

// row420 upsamples row y of 4:2:0 chroma as libjpeg does. Along each axis, the nearest stored sample has weight 3/4 and
// the next nearest has weight 1/4. The rounding alternates between pixels, to avoid a bias.
func (c *chroma) row420(y int) {
	a, b := c.near(y)
	a, b = a[:c.w], b[:c.w]
	left := 3*uint32(a[0]) + uint32(b[0])
	c.out[0] = byte((4*left + 8) >> 4)
	for i := 1; i < len(a); i++ { // Each iteration computes the two output pixels between the stored columns i-1 and i.
		right, out := 3*uint32(a[i])+uint32(b[i]), c.out[2*i-1:2*i+1]
		out[0], out[1] = byte((3*left+right+7)>>4), byte((3*right+left+8)>>4)
		left = right
	}
	c.put(2*c.w-1, byte((4*left+7)>>4))
}

// row422 upsamples row y of 4:2:2 chroma, which is stored at half the width and the full height.
func (c *chroma) row422(y int) {
	a := c.pix[y*c.stride : y*c.stride+c.w]
	for i, v := range a {
		s := int32(v)
		left, right := s, s
		if i > 0 {
			left = int32(a[i-1])
		}
		if i < c.w-1 {
			right = int32(a[i+1])
		}
		c.put(2*i, byte((3*s+left+1)>>2))
		c.put(2*i+1, byte((3*s+right+2)>>2))
	}
}

// rowWebP upsamples row y of 4:2:0 chroma as libwebp does. It uses the same weights as row420, but rounds in two steps.
func (c *chroma) rowWebP(y int) {
	a, b := c.near(y)
	for x := range 2 * c.w {
		i := x / 2
		j := i + 1
		if x%2 == 0 {
			j = i - 1
		}
		j = min(max(j, 0), c.w-1)
		mix := (int32(a[i]) + 3*int32(a[j]) + 3*int32(b[i]) + int32(b[j]) + 8) >> 3
		c.put(x, byte((mix+int32(a[i]))>>1))
	}
}

func (c *chroma) put(x int, v byte) {
	if x < len(c.out) {
		c.out[x] = v
	}
}

// studioToRGB converts WebP's limited-range YCbCr, in which black is 16 and white is 235, to RGB. The constants are the
// BT.601 coefficients with 14 fractional bits.
func studioToRGB(y, cb, cr uint8) (r, g, b uint8) {
	part := func(v uint8, factor int32) int32 { return int32(v) * factor >> 8 }
	byteOf := func(v int32) uint8 { return uint8(min(max(v>>6, 0), 255)) }
	light := part(y, 19077)
	return byteOf(light + part(cr, 26149) - 14234),
		byteOf(light - part(cb, 6419) - part(cr, 13320) + 8708),
		byteOf(light + part(cb, 33050) - 17685)
}
