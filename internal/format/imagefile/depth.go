package imagefile

import (
	"image"
	"image/color"
	"math/bits"
)

// hotPixels sets the tolerance for outliers such as hot sensor pixels. When an image's bit depth is measured,
// 1/hotPixels of its pixels are ignored.
const hotPixels = 1000

// reduceDepth converts a 16-bit image to 8 bits per sample, if the rules specify a bit depth or a black level.
// Otherwise it returns the image unchanged. For a 16-bit image it also measures the range of values in use.
func reduceDepth(img image.Image, rules Rules) (image.Image, usedRange) {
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
		return img, usedRange{}
	}

	box, depth := img.Bounds(), rules.BitDepth
	if depth < 8 || depth > 16 {
		depth = 16
	}
	if black, stored := uint16(rules.BlackLevel), at; black > 0 {
		at = func(x, y int) color.NRGBA64 {
			c := stored(x, y)
			return color.NRGBA64{max(c.R, black) - black, max(c.G, black) - black, max(c.B, black) - black, c.A}
		}
	} else if depth == 16 {
		return img, measure(box, at)
	}

	reduced := image.NewNRGBA(box)
	sample := func(v uint16) uint8 { return uint8(min(v>>(depth-8), 255)) }
	for y := box.Min.Y; y < box.Max.Y; y++ {
		for x := box.Min.X; x < box.Max.X; x++ {
			c := at(x, y)
			reduced.SetNRGBA(x, y, color.NRGBA{sample(c.R), sample(c.G), sample(c.B), uint8(c.A >> 8)})
		}
	}
	return reduced, measure(box, at)
}

func unmultiplied(c color.RGBA64) color.NRGBA64 {
	if c.A == 0xffff {
		return color.NRGBA64(c)
	}
	return color.NRGBA64Model.Convert(c).(color.NRGBA64)
}

// usedRange describes the values that a 16-bit image uses: their bit depth, their minimum and their maximum.
type usedRange struct{ bits, low, high int }

func measure(box image.Rectangle, at func(x, y int) color.NRGBA64) usedRange {
	var counts BitCounts
	var levels Levels
	for y := box.Min.Y; y < box.Max.Y; y++ {
		for x := box.Min.X; x < box.Max.X; x++ {
			if c := at(x, y); c.A != 0 {
				counts[bits.Len16(c.R|c.G|c.B)]++
				levels.low[min(c.R, c.G, c.B)/levelStep]++
				levels.high[max(c.R, c.G, c.B)/levelStep]++
			}
		}
	}
	outliers := int64(box.Dx() * box.Dy() / hotPixels)
	low, high := levels.Range(outliers)
	return usedRange{counts.Depth(outliers), low, high}
}

const levelStep = 64

// Levels holds two histograms of 16-bit values: one of minimums and one of maximums. Each counted item is either a
// pixel or a whole image.
type Levels struct{ low, high [1 << 16 / levelStep]int64 }

// Add adds the value range of a 16-bit image to the histograms.
func (l *Levels) Add(of *Image) {
	l.low[uint16(of.Low)/levelStep]++
	l.high[uint16(of.High)/levelStep]++
}

// Range returns the range of the counted values, ignoring the given number of outliers at each end. It returns the full
// 16-bit range if too few values have been counted.
func (l *Levels) Range(outliers int64) (low, high int) {
	low, high = 0, len(l.high)-1
	for n := l.low[low]; n <= outliers && low < high; n += l.low[low] {
		low++
	}
	for n := l.high[high]; n <= outliers && high > 0; n += l.high[high] {
		high--
	}
	if low > high {
		return 0, 1<<16 - 1
	}
	return low * levelStep, (high+1)*levelStep - 1
}

// BitCounts is a histogram of pixels or images, indexed by the number of bits that their values need.
type BitCounts [17]int64

// Above returns the number of pixels or images that need more than depth bits.
func (c *BitCounts) Above(depth int) (n int64) {
	for _, count := range c[depth+1:] {
		n += count
	}
	return n
}

// Depth returns the smallest bit depth, at least 8, that is exceeded by no more than the given number of outliers.
func (c *BitCounts) Depth(outliers int64) int {
	depth := 8
	for c.Above(depth) > outliers {
		depth++
	}
	return depth
}
