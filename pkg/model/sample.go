package model

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

var (
	// ErrMakesNothing means that the model cannot generate samples, because it is neither a GAN nor a variational
	// autoencoder. Apply it to records instead.
	ErrMakesNothing = errors.New("cannot generate samples, because it is neither a GAN (recipe gan) nor a variational autoencoder whose output depends " +
		"only on a gaussian_sample layer")
	// ErrReadsNothing means that the model is a GAN, which takes no records as input. Use [Model.Sample] instead.
	ErrReadsNothing = errors.New("generates samples from random noise, so it takes no input records")
	// ErrNoAutoencoder means that the model is not an autoencoder, so its output is not a reconstruction of its input.
	ErrNoAutoencoder = errors.New("is not an autoencoder, so its output cannot be saved as an image")
)

// Sample generates count new images with a GAN or a variational autoencoder. Image i depends only on the model, seed
// and first+i. It is therefore identical on every machine, and for any count.
func (m *Model) Sample(seed uint64, first, count int) ([]Picture, error) {
	size, err := m.Picture()
	if err != nil {
		return nil, err
	}
	if m.parts.Plan.Latent() == 0 {
		return nil, fmt.Errorf("%s %w", m.parts.Name, ErrMakesNothing)
	}
	var out []Picture
	for len(out) < count {
		n := min(count-len(out), m.parts.Job.GlobalBatch, maxRows)
		err := m.pool.run(n, 1, func(e *nn.Executor) error {
			y, err := e.Sample(seed, first+len(out), n)
			for i := 0; i < n && err == nil; i++ {
				out = append(out, size.draw(m.activate(&m.heads[0], y[i*len(y)/n:][:len(y)/n]), m.channels()))
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// Reconstruction holds an image (Record) and an autoencoder's reconstruction of it (Made).
type Reconstruction struct {
	Record, Made Picture
	// Seen is the image that the model received as input. For a denoising autoencoder, it is the original image (the
	// field Record) with noise added, and the field Repairs is true. Otherwise it equals the original.
	Seen    Picture
	Repairs bool
}

// Reconstruct applies an image autoencoder to the records of s. Iteration may continue after a *RecordError. Any other
// error ends it.
func (m *Model) Reconstruct(ctx context.Context, s *Stream) iter.Seq2[Reconstruction, error] {
	return func(yield func(Reconstruction, error) bool) {
		if err := m.reconstruct(ctx, s, yield); err != nil {
			yield(Reconstruction{}, err)
		}
	}
}

func (m *Model) reconstruct(ctx context.Context, s *Stream, f func(Reconstruction, error) bool) error {
	size, err := m.Picture()
	if err != nil {
		return err
	}
	if !m.parts.Plan.OwnTarget() {
		return fmt.Errorf("%s %w", m.parts.Name, ErrNoAutoencoder)
	}
	b := s.NewBatch(max(m.parts.Job.GlobalBatch, 1))
	flush := func() error {
		var all []Reconstruction
		err := m.pool.run(b.Len(), 1, func(e *nn.Executor) (err error) {
			all, err = m.remake(e, b, size)
			return err
		})
		for _, r := range all {
			if !f(r, nil) {
				return errEnough
			}
		}
		b.Rows[1], b.Step = 0, b.Step+1
		return err
	}
	err = s.Each(ctx, func(r *dataset.Record) error {
		if r.Err != nil {
			if !f(Reconstruction{}, &RecordError{r.Err}) {
				return errEnough
			}
			return nil
		}
		s.Put(b, b.Len(), r)
		b.Rows[1]++
		if b.Len() < max(m.parts.Job.GlobalBatch, 1) {
			return nil
		}
		return flush()
	})
	if err == nil && b.Len() > 0 {
		err = flush()
	}
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// remake runs the autoencoder on a batch, and returns each record's reconstruction.
func (m *Model) remake(e *nn.Executor, b *nn.Batch, size Picture) ([]Reconstruction, error) {
	n := b.Len()
	seen, made, err := e.Reconstruct(b)
	if err != nil {
		return nil, err
	}
	if len(made) != n*size.Channels*size.Height*size.Width {
		return nil, fmt.Errorf("%s outputs %d numbers per record, which do not form an image of shape %v", m.parts.Name, len(made)/n, []int{size.Channels, size.Height, size.Width})
	}
	made = m.activate(&m.heads[0], made)
	out, channels := make([]Reconstruction, n), m.channels()
	for i := range out {
		of := func(x []float32) Picture { return size.draw(x[i*len(made)/n:][:len(made)/n], channels) }
		out[i] = Reconstruction{Record: of(b.Inputs[0].F32), Made: of(made), Seen: of(seen), Repairs: &seen[0] != &b.Inputs[0].F32[0]}
	}
	return out, nil
}
