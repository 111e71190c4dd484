package model

import (
	"bytes"
	"context"
	"errors"
	"image/png"
	"io"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/task"
)

const (
	sampledTokens       = 300
	sampledImages       = 24
	reconstructedImages = 12
	// maxSide is the maximum height and width of a displayed image. Larger images are scaled down.
	maxSide = 96
)

// temperatures lists the sampling temperatures of the sample texts: a conservative one, and the model's unmodified
// distribution.
var temperatures = []float64{0.7, 1}

// generate adds generated sample texts or images to the examination, if the model can generate any. Its first result
// reports whether the model is a language model, whose predictions of single tokens are not worth examining.
func (x *examiner) generate(ctx context.Context) (text bool, err error) {
	m := x.m
	if m.Chats() { // A chat model would need prompts, so it generates no samples.
		return true, nil
	}
	if m.task.Reads == task.Language {
		for i, t := range temperatures {
			part := time.Until(x.until) / time.Duration(len(temperatures)-i)
			// Do not start a text after the deadline, because even its first token takes forward passes over the whole
			// context window.
			if part <= 0 {
				break
			}
			sample, err := x.write(ctx, t, time.Now().Add(part))
			if err != nil {
				return true, err
			}
			if sample != "" {
				x.found.Texts = append(x.found.Texts, sample)
			}
		}
		return true, nil
	}
	pictures, err := m.Sample(0, 0, sampledImages)
	if err != nil {
		return false, nil // Ignore the error: most models cannot generate images.
	}
	for _, p := range pictures {
		x.found.Pictures = append(x.found.Pictures, encoded(p))
	}
	return false, nil
}

// write samples a text from the model. If the deadline passes, it returns the text generated so far.
func (x *examiner) write(ctx context.Context, temperature float64, until time.Time) (string, error) {
	c, err := x.m.Continue("", Choice{Temperature: temperature, TopK: 40, Seed: 1, MaxTokens: sampledTokens})
	if errors.Is(err, ErrNoText) {
		return "", nil
	}
	var b strings.Builder
	for err == nil && time.Now().Before(until) {
		if err = ctx.Err(); err != nil {
			break
		}
		var next string
		next, err = c.Next()
		if errors.Is(err, io.EOF) {
			return b.String(), nil
		}
		b.WriteString(next)
	}
	return b.String(), err
}

// remake adds reconstructions of a few records to the examination, if the autoencoder works on images. Reconstructions
// of other kinds of records would not be informative.
func (x *examiner) remake(ctx context.Context) error {
	if _, err := x.m.Picture(); err != nil {
		return nil
	}
	for r, err := range x.m.Reconstruct(ctx, x.s) {
		if err != nil {
			return err
		}
		x.found.Remade = append(x.found.Remade, Remade{Seen: encoded(r.Seen), Made: encoded(r.Made)})
		if len(x.found.Remade) == reconstructedImages {
			break
		}
	}
	return nil
}

// encoded returns an image in PNG format, scaled down to at most maxSide pixels in height and width.
func encoded(p Picture) []byte {
	var b bytes.Buffer
	if err := png.Encode(&b, p.reduced(maxSide).Image()); err != nil {
		return nil // The image has a size that PNG does not allow.
	}
	return b.Bytes()
}

// reduced scales the image down by averaging square blocks of pixels, so that neither side is longer than limit.
func (p Picture) reduced(limit int) Picture {
	n := (max(p.Height, p.Width) + limit - 1) / limit
	if n <= 1 {
		return p
	}
	out := Picture{Channels: p.Channels, Height: max(p.Height/n, 1), Width: max(p.Width/n, 1)}
	for c := range p.Channels {
		for y := range out.Height {
			for x := range out.Width {
				sum, count := 0, 0
				for i := y * n; i < min(y*n+n, p.Height); i++ {
					for _, v := range p.Pixels[(c*p.Height+i)*p.Width:][x*n : min(x*n+n, p.Width)] {
						sum, count = sum+int(v), count+1
					}
				}
				out.Pixels = append(out.Pixels, byte(sum/count))
			}
		}
	}
	return out
}
