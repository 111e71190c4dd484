package encoder

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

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
