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
	// maxSide is the height and width up to which images are shown as they are.
	maxSide = 96
)

// temperatures are those of the sampled texts: careful, and as the model says.
var temperatures = []float64{0.7, 1}

// generate lets a model that generates texts or images do so. text reports whether it is a
// language model, whose predictions of single tokens say little.
func (x *examiner) generate(ctx context.Context) (text bool, err error) {
	m := x.m
	if m.Chats() { // it would need prompts
		return true, nil
	}
	if m.task.Reads == task.Language {
		for i, t := range temperatures {
			part := time.Until(x.until) / time.Duration(len(temperatures)-i)
			if part <= 0 { // starting a text takes passes over the whole window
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
		return false, nil // most models make no images
	}
	for _, p := range pictures {
		x.found.Pictures = append(x.found.Pictures, encoded(p))
	}
	return false, nil
}

// write returns a text of the model, shorter if the time is over.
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
		if next, err = c.Next(); errors.Is(err, io.EOF) {
			return b.String(), nil
		}
		b.WriteString(next)
	}
	return b.String(), err
}

// remake lets an autoencoder of images make some of the data anew. Other records would say little.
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

// encoded returns an image as a PNG file, at most maxSide high and wide.
func encoded(p Picture) []byte {
	var b bytes.Buffer
	if err := png.Encode(&b, p.reduced(maxSide).Image()); err != nil {
		return nil // no size that PNG allows
	}
	return b.Bytes()
}

// reduced returns the image with squares of pixels averaged, so that no side is longer than most.
func (p Picture) reduced(most int) Picture {
	n := (max(p.Height, p.Width) + most - 1) / most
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
