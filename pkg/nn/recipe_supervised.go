package nn

import "github.com/lockstep-ml/lockstep/internal/engine/schema"

// supervised is the recipe that compares the model's output for a record with the record's target. The dataset
// determines what the target is, such as a class, some numbers, the next token or a rating.
type supervised struct{}

const supervisedName = "supervised"

func supervisedKind() RecipeKind {
	return RecipeKind{
		Entry: Entry{Name: supervisedName, Class: schema.ClassRecipe,
			Summary: "the loss compares the model's output with the target of the record"},
		Fit: func(s *RecipeSite) FittedRecipe {
			return FittedRecipe{Recipe: supervised{}, Input: s.Data.AllFeatures()[0].Value, Target: s.Data.AllTargets()[0]}
		},
	}
}

func (supervised) Step(s *Step) {
	model := s.Network(0)
	model.Forward(s.X())
	for i := range s.state.E.Plan.Heads {
		model.net.Score(i, s.state.Target(s.state.E.Plan.Heads[i].Column), i, model.net.LayerLoss)
	}
	model.Backward()
}
