package encoder

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// FitChannels sets Shift and Scale of each column in cols to the mean and the standard deviation of one image channel.
// size is the number of pixels in a channel. scan must call its argument with all training images, in slices that hold
// whole images. The sums are computed with integers, so they are exact.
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
		if cols[c].Scale < 1e-6 { // The channel is constant, so avoid dividing by zero.
			cols[c].Scale = 1
		}
	}
	return err
}

// Pixels converts image bytes to normalized floats, using one lookup table per channel.
type Pixels [][256]float32

// NewPixels builds a lookup table for each image channel. The table of channel c maps a byte v to (v -
// channels[c].Shift) / channels[c].Scale.
func NewPixels(channels []shard.Column) Pixels {
	tables := make(Pixels, len(channels))
	for c, col := range channels {
		for v := range tables[c] {
			tables[c][v] = float32((float64(v) - col.Shift) / col.Scale)
		}
	}
	return tables
}

// Decode normalizes the bytes of one image and writes the result to dst.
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
