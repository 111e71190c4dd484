package model

import (
	"fmt"
	"image"
	"image/color"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Picture is an 8-bit image. Pixels has the shape (Channels, Height, Width), with either one gray channel or three
// channels for red, green and blue.
type Picture struct {
	Channels, Height, Width int
	Pixels                  []byte
}

// Image converts p to an [image.Image].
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

// Picture returns the dimensions of the images that the model was trained on, as a Picture without pixels. It returns
// an error if the model's records are not grayscale or RGB images.
func (m *Model) Picture() (Picture, error) {
	features := m.parts.Plan.Input().AllFeatures()
	s, columns := features[0].Shape, m.channels()
	if len(features) > 1 || len(s) != 3 || s[0] != 1 && s[0] != 3 || len(columns) != s[0] {
		return Picture{}, fmt.Errorf("%s is not an image model: its inputs have the shape %v, which is not the shape of a grayscale or RGB image", m.parts.Name, s)
	}
	return Picture{Channels: s[0], Height: s[1], Width: s[2]}, nil
}

// channels returns the per-channel normalization of a model that reads a single image. The image may come from an image
// file or from a column of a table.
func (m *Model) channels() []shard.Column {
	for _, c := range m.parts.Data.Fit.Columns {
		if c.Channels != nil {
			return c.Channels
		}
	}
	return m.parts.Data.Fit.Columns
}

// draw converts normalized values, as the network reads and outputs them, back to an 8-bit image with the dimensions of
// p.
func (p Picture) draw(record []float32, channels []shard.Column) Picture {
	p.Pixels = make([]byte, len(record))
	size := p.Height * p.Width
	for i, v := range record {
		c := channels[i/size]
		p.Pixels[i] = byte(min(max(float64(float64(v)*c.Scale)+c.Shift, 0), 255) + 0.5)
	}
	return p
}
