package nn

// supervised compares the model's output for a record with the record's target. The data
// set determines what that is: a class, numbers, the next token, a rating.
type supervised struct{}

const supervisedName = "supervised"

func supervisedKind() RecipeKind {
	return RecipeKind{
		Entry: Entry{Name: supervisedName, Class: classRecipe,
			Summary: "the loss compares the model's output with the target of the record"},
		Fit: func(s *RecipeSite) FittedRecipe {
			return FittedRecipe{Recipe: supervised{}, Input: s.Data.AllFeatures()[0].Value, Target: s.Data.AllTargets()[0]}
		},
	}
}

func (supervised) Step(s *Step) {
	model := s.Network(0)
	model.Forward(s.X())
	for i := range s.state.e.plan.heads {
		model.net.score(i, s.state.target(s.state.e.plan.heads[i].column), i, model.net.layerLoss)
	}
	model.Backward()
}
