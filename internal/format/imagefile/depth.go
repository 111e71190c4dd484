package imagefile

import (
	"image"
	"image/color"
	"math/bits"
)

// hotPixels is the inverse of the fraction of pixels that Image.Bits ignores.
const hotPixels = 1000

// reduceDepth returns an image with 8 bits per sample if img has 16 and depth is less, and otherwise img. used is Image.Bits.
func reduceDepth(img image.Image, depth int) (_ image.Image, used int) {
	var at func(x, y int) color.NRGBA64
	switch src := img.(type) {
	case widePNM:
		img, at = src.NRGBA, src.wide.NRGBA64At
	case *image.NRGBA64:
		at = src.NRGBA64At
	case *image.Gray16:
		at = func(x, y int) color.NRGBA64 { return color.NRGBA64(src.RGBA64At(x, y)) }
	case *image.RGBA64:
		at = func(x, y int) color.NRGBA64 { return unmultiplied(src.RGBA64At(x, y)) }
	default:
		return img, 0
	}

	box := img.Bounds()
	if depth < 8 || depth >= 16 {
		return img, usedBits(box, at)
	}
	reduced := image.NewNRGBA(box)
	sample := func(v uint16) uint8 { return uint8(min(v>>(depth-8), 255)) }
	for y := box.Min.Y; y < box.Max.Y; y++ {
		for x := box.Min.X; x < box.Max.X; x++ {
			c := at(x, y)
			reduced.SetNRGBA(x, y, color.NRGBA{sample(c.R), sample(c.G), sample(c.B), uint8(c.A >> 8)})
		}
	}
	return reduced, usedBits(box, at)
}

func unmultiplied(c color.RGBA64) color.NRGBA64 {
	if c.A == 0xffff {
		return color.NRGBA64(c)
	}
	return color.NRGBA64Model.Convert(c).(color.NRGBA64)
}

func usedBits(box image.Rectangle, at func(x, y int) color.NRGBA64) int {
	var counts BitCounts
	for y := box.Min.Y; y < box.Max.Y; y++ {
		for x := box.Min.X; x < box.Max.X; x++ {
			if c := at(x, y); c.A != 0 {
				counts[bits.Len16(c.R|c.G|c.B)]++
			}
		}
	}
	return counts.Depth(int64(box.Dx() * box.Dy() / hotPixels))
}

// BitCounts counts pixels or images by the bits that their values need.
type BitCounts [17]int64

// Above returns how many need more than depth bits.
func (c *BitCounts) Above(depth int) (n int64) {
	for _, count := range c[depth+1:] {
		n += count
	}
	return n
}

// Depth returns the lowest depth, from 8 on, that holds all but some outliers.
func (c *BitCounts) Depth(outliers int64) int {
	depth := 8
	for c.Above(depth) > outliers {
		depth++
	}
	return depth
}
