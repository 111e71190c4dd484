package nn

import (
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// variational is the recipe for a variational autoencoder. A gaussian_sample layer draws the latent code, both in
// training and in evaluations. The loss of a record is the negative evidence lower bound:
//
//	sum of the loss over the record's elements + beta * KL divergence of the code
//
// It is measured in nats if the job's loss is a negative log-likelihood, such as binary_cross_entropy.
//
// Source: D. Kingma, M. Welling, "Auto-Encoding Variational Bayes", ICLR 2014.
type variational struct{}

// These are the indices of the metrics that a variational autoencoder reports: its reconstruction loss and its KL
// divergence.
const (
	variationalOutput = iota
	variationalCode
)

func variationalKind() RecipeKind {
	return RecipeKind{
		Entry: Entry{Name: "variational_autoencoder", Class: schema.ClassRecipe,
			Summary: "a variational autoencoder, whose latent code is sampled by a `gaussian_sample` layer. The loss is the negative evidence lower " +
				"bound (ELBO), summed over the elements of a record"},
		Fit: func(s *RecipeSite) FittedRecipe {
			if n := s.samples(); n != 1 {
				s.Fail("", "a variational autoencoder needs exactly one gaussian_sample layer, which samples the latent vector, but the model has %d", n)
			}
			f := s.ownTarget(variational{})
			f.PerRecord, f.Numbers = true, []string{"reconstruction", "divergence"}
			return f
		},
	}
}

// samples returns the number of gaussian_sample layers in the model.
func (s *RecipeSite) samples() int {
	n := 0
	for _, node := range s.Spec.Model {
		if node.Kind == layer.SampleName {
			n++
		}
	}
	return n
}

func (variational) Step(s *Step) {
	model := s.Network(0)
	model.Forward(s.X())
	model.Loss(Targets{Y: s.X()})
	s.Report(variationalOutput, model.Losses())
	s.Report(variationalCode, model.LayerLosses())
	model.Backward()
}
