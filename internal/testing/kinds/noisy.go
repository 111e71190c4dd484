package main

import "github.com/lockstep-ml/lockstep/pkg/nn"

// noisy is a training recipe that adds fresh Gaussian noise to the inputs in every step. Evaluations use the inputs
// without noise.
type noisy struct{ deviation float32 }

func noisyKind() nn.RecipeKind {
	least := 0.0
	return nn.RecipeKind{
		Entry: nn.Entry{Name: "noisy", Summary: "adds noise to the records; the loss compares the output with the targets",
			Fields: []nn.Field{{Name: "deviation", Type: "number", Default: 0.1, Min: &least, Short: true, Summary: "standard deviation of the noise"}}},
		Fit: fitNoisy,
	}
}

// fitNoisy validates the data for the recipe. It declares the model's input, the loss's target, and a buffer for the
// noisy inputs.
func fitNoisy(s *nn.RecipeSite) nn.FittedRecipe {
	features := s.Data.AllFeatures()
	if len(features) > 1 || features[0].Variable || features[0].Tokens > 0 {
		s.Fail("", "noisy needs records with one input of numbers, of fixed size")
		return nn.FittedRecipe{}
	}
	size := 1
	for _, d := range features[0].Shape {
		size *= d
	}
	return nn.FittedRecipe{Recipe: noisy{float32(s.Float("deviation"))}, Input: features[0].Value, Target: s.Data.AllTargets()[0], Keep: []int{size}}
}

// Step runs the forward and backward pass on noisy inputs. The noise comes from nn.Step.Normal, which depends only on
// the seed, the step, the record's lane (a fixed slice of the batch) and its position in that lane. The noise is
// therefore the same whichever worker computes it.
func (r noisy) Step(s *nn.Step) {
	x := s.X()
	if s.Training() {
		x = s.Keep(0)
		s.Normal(x, 0)
		for i, v := range s.X() {
			x[i] = v + float32(r.deviation*x[i])
		}
	}
	model := s.Network(0)
	model.Forward(x)
	model.Loss(s.Target())
	model.Backward()
}
