package nn

// graphSpec is nn.Spec without its recipes, and with the blocks expanded.
type graphSpec struct {
	Model                     []Node
	Custom                    []LayerKind
	Loss, Optimizer, Schedule Node
	Metrics                   []Node
	Outputs                   []Output
	Groups                    []Group
	EarlyStop, LocalSteps     *Node

	Seed                         uint64
	Epochs, StepsPerEpoch, Steps int
	Lanes, GlobalBatch           int
	GradientBits                 int
	Tested, InTurns, Exact       bool
}

// recipeNeeds is nn.FittedRecipe without the recipe itself.
type recipeNeeds struct {
	Input                       Value
	Target                      Target
	Output, Alternation, Keep   []int
	Networks                    []NetworkSpec
	Numbers                     []string
	Drawn, OwnTarget, PerRecord bool

	Supervised bool
	// SinglePass means that a step is known to be one forward pass, the losses and one backward pass.
	// Other recipes may run passes in any order, so what lasts beyond a pass shares no memory.
	SinglePass bool
}

// total returns the number of updates.
func (s *graphSpec) total() int {
	if s.Steps > 0 {
		return s.Steps
	}
	return s.Epochs * s.StepsPerEpoch
}

// NetworkSpec describes a network that a recipe trains besides the model.
type NetworkSpec struct {
	// Name is the prefix of the names of its tensors.
	Name string
	// Model lists its layers, Input describes what they read.
	Model []Node
	Input Value
	// Optimizer updates its parameters. The schedule is that of the job.
	Optimizer Node
	// Passes is the largest number of forward passes in a step, and of calls of
	// Network.Backward; 0 means 1.
	Passes int
	// InputGradient means that Backward also computes the gradient with respect to the
	// input.
	InputGradient bool
}

// inGroup reports whether the group matches the name.
func inGroup(g *Group, name string) bool {
	for _, m := range g.Match {
		if m.MatchString(name) {
			return true
		}
	}
	return false
}

// GroupFields returns the fields of a group in a job file.
func GroupFields() []Field {
	return []Field{
		{Name: "match", Type: TypeTexts, Required: true,
			Summary: "regular expressions that match whole names of parameters as in a model file, such as stem.weight; a parameter belongs to the first group that matches"},
		number("lr_factor", 1, "factor of the learning rate; 0 freezes the parameters, and a layer without trained parameters works as in inference").min(0),
		number("decay_factor", 1, "factor of the optimizer's weight_decay and l1; often 0 for biases and normalization layers").min(0),
	}
}
