package nn

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// gan is the recipe that trains the model, a generator, against a discriminator:
//
//	z     a latent vector of normal random numbers, one per record
//	G(z)  a generated record
//	D(x)  one number, which is higher the more real x looks
//
//	discriminator   mean of loss(D(x), 1) and loss(D(G(z)), 0)
//	generator       loss(D(G(z)), 1)
//
// With binary_cross_entropy this is the GAN with the non-saturating loss, and with mse it is the least squares GAN.
// batch_norm layers normalize real and generated records separately.
//
// The networks take turns: the discriminator gets discriminator_steps updates, and then the generator gets one
// (algorithm 1 of the first source). Every step thus has one update and one all-reduce, but always reports both losses.
// If discriminator_steps is 0, every step updates both networks from gradients at the same parameters ("simultaneous"
// descent, section 3 of the second source).
//
// Sources: I. Goodfellow et al., "Generative Adversarial Nets", NIPS 2014; I. Goodfellow, "NIPS 2016 Tutorial:
// Generative Adversarial Networks"; A. Radford, L. Metz, S. Chintala, "Unsupervised Representation Learning with Deep
// Convolutional Generative Adversarial Networks", ICLR 2016.
type gan struct {
	real     float32 // the discriminator's target for records from the dataset, as opposed to generated ones
	boundary float32 // a discriminator output above this value classifies a record as real
}

// These are the indices of the GAN's two networks.
const (
	generatorNet = iota
	discriminatorNet
)

// These are the indices of the metrics that the GAN reports.
const (
	discriminatorLoss = iota
	generatorLoss
	toldApart
)

// These are the indices of the GAN's scratch buffers.
const (
	latentKeep = iota
	targetKeep
	verdictKeep
)

func ganKind() RecipeKind {
	return RecipeKind{
		Entry: Entry{Name: "gan", Class: schema.ClassRecipe,
			Summary: "a generative adversarial network. The job's `model` is the generator, which turns Gaussian noise into records, and a " +
				"discriminator learns to tell those from real records. The job's `loss` is applied to the discriminator's output",
			Fields: []Field{
				schema.Integer("latent", 64, "size of the latent space: the number of normal random numbers per generated record").AtLeast(1).AtMost(1 << 20),
				{Name: "discriminator", Type: TypeLayers, Required: true, Summary: "the layers of the discriminator; the last one has a single output"},
				{Name: "optimizer", Type: TypeOptimizer, Summary: "the optimizer of the discriminator. By default, it has the same settings as the generator's optimizer"},
				schema.Integer("discriminator_steps", 1, "the number of discriminator updates per generator update. Each update takes one training step. "+
					"With 0, both networks are updated in every step").AtLeast(0).AtMost(100),
				schema.Number("smoothing", 0, "label smoothing: the discriminator's target for real records is 1 minus this").AtLeast(0).Under(1),
			}},
		Fit: fitGAN,
	}
}

func fitGAN(s *RecipeSite) FittedRecipe {
	shape := s.numbers("gan")
	for _, m := range s.Spec.Metrics {
		s.Fail(m.Path, "this metric needs a target, and a GAN is trained without one; remove the metric. A GAN always reports the "+
			"metrics discriminator_loss, generator_loss and told_apart")
	}
	g := gan{real: float32(1 - s.Float("smoothing")), boundary: 0.5}
	if objective.BaseLoss(s.Spec.Loss) == "binary_cross_entropy" {
		g.boundary = 0 // This loss reads logits, so the decision boundary is 0.
	}
	discriminator := NetworkSpec{Name: "discriminator", Model: s.Nodes("discriminator"), Input: Value{Shape: shape},
		Optimizer: s.Node("optimizer"), Passes: 2, InputGradient: true}
	if len(discriminator.Model) == 0 {
		s.Fail("", "the discriminator has no layers")
	}
	if discriminator.Optimizer.Kind == "" {
		discriminator.Optimizer = s.Spec.Optimizer
	}
	latent := s.Int("latent")
	return FittedRecipe{Recipe: g, Input: Value{Shape: []int{latent}}, Drawn: true, Output: shape,
		Target: Target{Kind: TargetValue}, Networks: []NetworkSpec{discriminator}, Alternation: alternation(s.Int("discriminator_steps")), Keep: []int{latent, 1, 1},
		Numbers: []string{"discriminator_loss", "generator_loss", "told_apart"}}
}

// alternation returns the order in which a GAN's networks are updated: the given number of discriminator updates, and
// then one generator update. For 0 it returns nil, which updates both networks in every step.
func alternation(discriminator int) []int {
	if discriminator == 0 {
		return nil
	}
	return append(slices.Repeat([]int{discriminatorNet}, discriminator), generatorNet)
}

func (g gan) Step(s *Step) {
	generator, discriminator := s.Network(generatorNet), s.Network(discriminatorNet)
	latent := s.Keep(latentKeep)
	s.Normal(latent, 0)
	made := generator.Forward(latent)

	g.discriminate(s, s.X(), g.real)
	g.discriminate(s, made, 0)

	// The generator's loss reuses the discriminator's output for the generated records, but with the target for "real".
	discriminator.LossFor(generator, g.target(s, 1))
	s.Report(generatorLoss, discriminator.Losses())
	if s.Updates(generatorNet) {
		discriminator.BackwardInput()
		copy(generator.Gradient(), discriminator.InputGradient())
		generator.Backward()
	}
}

// discriminate runs the discriminator on x, which holds either real or generated records, and reports its loss and
// accuracy. If the step updates the discriminator, discriminate also runs its backward pass.
func (g gan) discriminate(s *Step, x []float32, target float32) {
	discriminator := s.Network(discriminatorNet)
	out := discriminator.Forward(x)
	discriminator.Loss(g.target(s, target))
	s.Report(discriminatorLoss, discriminator.Losses())
	right := s.Keep(verdictKeep)
	for i, y := range out {
		right[i] = 0
		if (y > g.boundary) == (target > 0) {
			right[i] = 1
		}
	}
	s.Report(toldApart, right)
	if s.Updates(discriminatorNet) {
		discriminator.Backward()
	}
}

func (g gan) target(s *Step, y float32) Targets {
	s.Engine().Fill(s.Keep(targetKeep), y)
	return Targets{Y: s.Keep(targetKeep)}
}
