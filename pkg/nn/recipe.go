package nn

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// Recipe defines what a training step does with a batch: which network runs on which input, and what the loss compares.
// Examples are supervised learning and a GAN. A Recipe holds only its settings, and gets its buffers from the Step.
//
// A step updates every network once, or only the network that FittedRecipe.Alternation selects. All gradients of a step
// are taken at the same parameters, and all random numbers come from Step.Stream. A step can therefore be discarded and
// repeated, and no lane (a slice of the batch) depends on another.
type Recipe interface {
	// Step computes the losses of a batch and, when s.Training(), their gradients. If a
	// worker has no records in a step, it gets an empty batch and must make the same
	// calls as the others.
	Step(s *Step)
}

// Kinds holds layers and recipes that a program adds to the Catalogue.
//
// To keep the results bit-identical, each output row of a layer must depend only on the same row of its inputs. Sums
// over rows, such as parameter gradients, must be computed separately for each lane (slice of the batch). The order of
// the additions must depend only on the shapes.
//
// A panic in a layer or a recipe fails the job, and the worker logs the stack trace. A panic in a goroutine that a
// layer has started crashes the whole worker. To open a model that uses these layers, pass the Kinds in model.Options.
type Kinds struct {
	Layers  []LayerKind
	Recipes []RecipeKind
}

// Entries returns the catalogue entries of the custom layers and recipes, which describe how a job file can use them.
func (k Kinds) Entries() []Entry {
	var all []Entry
	for _, l := range k.Layers {
		if l.Class != schema.ClassActivation {
			l.Class = schema.ClassLayer
		}
		all = append(all, l.Entry)
	}
	for _, r := range k.Recipes {
		r.Class = schema.ClassRecipe
		all = append(all, r.Entry)
	}
	return all
}

// RecipeKind describes one recipe of the catalogue: the fields that a job can set, and how the recipe is fitted to the
// job.
type RecipeKind struct {
	Entry
	// Fit checks that the recipe suits the job, and returns the recipe's requirements. It reports mistakes through
	// s.Fail, in which case the result is ignored.
	Fit func(s *RecipeSite) FittedRecipe
}

// RecipeSite gives RecipeKind.Fit access to the job and its data, and collects the mistakes that Fit finds.
type RecipeSite struct {
	// Args holds the recipe's fields.
	Args
	// Spec describes the job's network and training, and Data describes the records of its dataset.
	Spec Spec
	Data Input

	path string
	errs *Errors
}

// Fail reports why the recipe does not suit the job. path locates the mistake, and is the Path of one of the job's
// nodes. If it is empty, the path of the recipe is used.
func (s *RecipeSite) Fail(path, format string, args ...any) {
	if path == "" {
		path = s.path
	}
	s.errs.Addf(path, format, args...)
}

// numbers checks that each record is a single numeric tensor of fixed size, and returns its shape. kind is the name of
// the recipe in error messages.
func (s *RecipeSite) numbers(kind string) []int {
	f, ok := graph.Single(s.Data.AllFeatures())
	if !ok {
		s.Fail("", "%s needs records with a single input of fixed size; remove the named inputs", kind)
	} else if f.Tokens > 0 {
		s.Fail("", "%s needs records of numbers, but the data are tokens", kind)
	}
	return f.Shape
}

// FittedRecipe is a recipe together with the networks, inputs and buffers that it needs for a particular job.
type FittedRecipe struct {
	Recipe Recipe
	// Input describes what the model reads. Target describes what the loss and the metrics compare the model's output
	// with. Input is ignored if records have several features or a feature of variable length, because the model then
	// reads those features directly.
	Input  Value
	Target Target
	// Drawn means that the model reads normal random numbers instead of records.
	Drawn bool
	// OwnTarget means that the model learns to reproduce its input record, as an autoencoder does.
	OwnTarget bool
	// Output is the shape that the recipe requires of the model's output. Only the number of elements has to match. If
	// Output is nil, the loss checks the model's output instead.
	Output []int
	// Networks lists the networks that are trained in addition to the model, such as a discriminator. The loss reads
	// the output of the last network.
	Networks []NetworkSpec
	// Alternation lists the indices of the networks in the order in which they take turns. Each step updates one of
	// them, and the list repeats. If it is empty, every step updates all networks.
	Alternation []int
	// PerRecord means that the loss of a record is the sum over its elements, not their
	// mean.
	PerRecord bool
	// Numbers holds the names of the additional metrics that the recipe reports through Step.Report.
	Numbers []string
	// Keep lists the sizes of the scratch buffers that the recipe needs, in elements per record. Step.Keep returns
	// these buffers.
	Keep []int
}

// recipeKinds lists the built-in recipes.
func recipeKinds() []RecipeKind {
	return []RecipeKind{supervisedKind(), autoencoderKind(), denoisingKind(), variationalKind(), ganKind()}
}

// fitRecipe looks up the job's recipe, which is supervised by default, and fits it to the job. It adds any mistakes to
// errs.
func fitRecipe(spec Spec, data Input, errs *Errors) (f FittedRecipe) {
	n := spec.Recipe
	n.Kind = cmp.Or(n.Kind, supervisedName)
	kind, ok := schema.Lookup(slices.Concat(spec.Custom.Recipes, recipeKinds()), n, "recipe", errs)
	if !ok {
		return f
	}
	before := len(*errs)
	site := &RecipeSite{Args: schema.CheckArgs(kind.Entry, n, errs), Spec: spec, Data: data, path: n.Path, errs: errs}
	if len(*errs) > before {
		return f
	}
	return kind.Fit(site)
}

// needs returns the recipe's requirements in the form that package graph builds a plan from.
func (f FittedRecipe) needs() graph.Recipe {
	n := graph.Recipe{Input: f.Input, Target: f.Target, Output: f.Output, Alternation: f.Alternation, Keep: f.Keep, Networks: f.Networks,
		Numbers: f.Numbers, Drawn: f.Drawn, OwnTarget: f.OwnTarget, PerRecord: f.PerRecord}
	switch f.Recipe.(type) {
	case supervised:
		n.Supervised, n.SinglePass = true, true
	case autoencoder, variational:
		n.SinglePass = true
	}
	return n
}
