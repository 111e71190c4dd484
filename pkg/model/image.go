package model

import (
	"fmt"
	"image"
	"image/color"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Picture is an image of bytes, as the data hold them: Pixels is (Channels, Height,
// Width), with one channel of grey or three of red, green and blue.
type Picture struct {
	Channels, Height, Width int
	Pixels                  []byte
}

// Image returns the image for package image.
func (p Picture) Image() image.Image {
	size := p.Height * p.Width
	if p.Channels == 1 {
		return &image.Gray{Pix: p.Pixels, Stride: p.Width, Rect: image.Rect(0, 0, p.Width, p.Height)}
	}
	img := image.NewRGBA(image.Rect(0, 0, p.Width, p.Height))
	for i := range size {
		img.SetRGBA(i%p.Width, i/p.Width, color.RGBA{p.Pixels[i], p.Pixels[size+i], p.Pixels[2*size+i], 255})
	}
	return img
}

// Picture returns the size of the images that the model was trained on, without pixels.
// It is an error if its records are not grey or coloured images.
func (m *Model) Picture() (Picture, error) {
	features := m.parts.Plan.Input().AllFeatures()
	s, columns := features[0].Shape, m.channels()
	if len(features) > 1 || len(s) != 3 || s[0] != 1 && s[0] != 3 || len(columns) != s[0] {
		return Picture{}, fmt.Errorf("%s is not a model of images: its records have the shape %v, not that of grey or red, green and blue pixels", m.parts.Name, s)
	}
	return Picture{Channels: s[0], Height: s[1], Width: s[2]}, nil
}

// channels returns the scaling of the channels of a model that reads one image: a file, or a column of a table.
func (m *Model) channels() []shard.Column {
	for _, c := range m.parts.Data.Fit.Columns {
		if c.Channels != nil {
			return c.Channels
		}
	}
	return m.parts.Data.Fit.Columns
}

// draw returns a record of numbers, as the network reads and makes them, as an image of
// the size of p.
func (p Picture) draw(record []float32, channels []shard.Column) Picture {
	p.Pixels = make([]byte, len(record))
	size := p.Height * p.Width
	for i, v := range record {
		c := channels[i/size]
		p.Pixels[i] = byte(min(max(float64(float64(v)*c.Scale)+c.Shift, 0), 255) + 0.5)
	}
	return p
}
