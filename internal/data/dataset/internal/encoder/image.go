package encoder

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// FitChannels sets Shift and Scale of each column in cols to the mean and the standard deviation of one image channel.
func FitChannels(cols []shard.Column, channels []imagefile.Moments) {
	for c, m := range channels {
		mean := float64(m.Sum) / float64(max(m.Count, 1))
		variance := float64(m.Squares)/float64(max(m.Count, 1)) - float64(mean*mean)
		cols[c].Shift, cols[c].Scale = mean, math.Sqrt(max(variance, 0))
		if cols[c].Scale < 1e-6 { // The channel is constant, so avoid dividing by zero.
			cols[c].Scale = 1
		}
	}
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
