package nn

import (
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// autoencoder is the recipe that compares the model's output for a record with the record itself. If noise or mask is
// set, the model reads a corrupted record, and learns to repair it.
type autoencoder struct {
	noise, mask float32
}

// These constants select independent random streams for the noise and the mask of a denoising autoencoder.
const (
	noiseStream = iota
	maskStream
)

func autoencoderKind() RecipeKind {
	return RecipeKind{
		Entry: Entry{Name: "autoencoder", Class: schema.ClassRecipe,
			Summary: "the model learns to reconstruct its input. Targets in the data are ignored"},
		Fit: func(s *RecipeSite) FittedRecipe { return fitAutoencoder(s, autoencoder{}) },
	}
}

func denoisingKind() RecipeKind {
	return RecipeKind{
		Entry: Entry{Name: "denoising_autoencoder", Class: schema.ClassRecipe,
			Summary: "the model learns to reconstruct a record from a noisy copy. Noise is added in both training and evaluation",
			Fields: []Field{
				schema.Number("noise", 0.3, "standard deviation of the Gaussian noise").AtLeast(0),
				schema.Number("mask", 0, "the fraction of the input's elements that are set to 0 after the noise is added").AtLeast(0).Under(1),
			}},
		Fit: func(s *RecipeSite) FittedRecipe {
			a := autoencoder{noise: float32(s.Float("noise")), mask: float32(s.Float("mask"))}
			if a.noise == 0 && a.mask == 0 {
				s.Fail("", "noise and mask are both 0, so there is nothing to denoise; set one of them, or use autoencoder")
			}
			return fitAutoencoder(s, a)
		},
	}
}

func fitAutoencoder(s *RecipeSite, a autoencoder) FittedRecipe {
	if s.samples() > 0 {
		s.Fail("", "a plain autoencoder cannot have a %s layer; remove that layer, or use variational_autoencoder instead",
			layer.SampleName)
	}
	f := s.ownTarget(a)
	if a != (autoencoder{}) {
		f.Keep = []int{shapes.Size(f.Input.Shape), shapes.Size(f.Input.Shape)}
	}
	return f
}

// ownTarget returns the requirements of an autoencoder recipe, in which each record is both the model's input and its
// target.
func (s *RecipeSite) ownTarget(r Recipe) FittedRecipe {
	shape := s.numbers("an autoencoder")
	return FittedRecipe{Recipe: r, Input: Value{Shape: shape}, Target: Target{Kind: TargetValue, Shape: shape}, OwnTarget: true}
}

func (a autoencoder) Step(s *Step) {
	x := s.X()
	if a != (autoencoder{}) {
		x = a.corrupt(s)
	}
	model := s.Network(0)
	model.Forward(x)
	model.Loss(Targets{Y: s.X()})
	model.Backward()
}

// corrupt returns a copy of the records with Gaussian noise added, and with randomly chosen elements set to zero.
func (a autoencoder) corrupt(s *Step) []float32 {
	x, draws := s.Keep(0), s.Keep(1)
	copy(x, s.X())
	if a.noise > 0 {
		s.Normal(draws, noiseStream)
		s.Engine().Scale(draws, a.noise)
		s.Engine().Add(x, x, draws)
	}
	if a.mask > 0 {
		s.Uniform(draws, maskStream)
		for i, u := range draws {
			if u < a.mask {
				x[i] = 0
			}
		}
	}
	return x
}
