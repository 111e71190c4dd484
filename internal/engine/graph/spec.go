package graph

import (
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// Spec is the part of nn.Spec that a plan is built from. See nn.Spec for the meaning of the fields. Unlike nn.Spec, it
// has no training recipe, and the blocks of its model are already expanded to plain layers.
type Spec struct {
	Model                     []schema.Node
	Custom                    []layer.LayerKind
	Loss, Optimizer, Schedule schema.Node
	Metrics                   []schema.Node
	Outputs                   []schema.Output
	Groups                    []schema.Group
	EarlyStop, LocalSteps     *schema.Node

	Seed                                 uint64
	Epochs, StepsPerEpoch, Steps         int
	Lanes, GlobalBatch                   int
	GradientBits                         int
	Tested, InTurns, Exact, Int8, Mixed  bool
	Int8OnlyInTraining, Int8Taps         bool
	OutlierChannels, SkipUnreadPositions bool
	MoreMixedLayers, FlushState          bool
	MeanWeights                          []float64
	BatchNormWindow                      float64
	Prefix                               []int32
}

// Recipe holds the networks, inputs and buffers that a training recipe needs. Most of its fields are documented at
// nn.FittedRecipe.
type Recipe struct {
	Input                       record.Value
	Target                      record.Target
	Output, Alternation, Keep   []int
	Networks                    []NetworkSpec
	Numbers                     []string
	Drawn, OwnTarget, PerRecord bool

	Supervised bool
	// SinglePass means that a step is known to consist of one forward pass, the losses and one backward pass. Other
	// recipes may run passes in any order, so their buffers cannot share memory if they outlive a pass.
	SinglePass bool
}

// Total returns the number of updates in the whole training.
func (s *Spec) Total() int {
	if s.Steps > 0 {
		return s.Steps
	}
	return s.Epochs * s.StepsPerEpoch
}

// NetworkSpec describes a network that a recipe trains in addition to the model, such as a GAN's discriminator.
type NetworkSpec struct {
	// Name is the prefix of the names of its tensors.
	Name string
	// Model lists the network's layers, and Input describes what they read.
	Model []schema.Node
	Input record.Value
	// Optimizer updates the network's parameters. It follows the job's learning rate schedule.
	Optimizer schema.Node
	// Passes is the largest number of times that a step may call Network.Forward. The same limit applies to
	// Network.Backward. 0 means 1.
	Passes int
	// InputGradient means that the network's backward pass also computes the gradient with respect to the network's
	// input.
	InputGradient bool
}

// inGroup reports whether any pattern of parameter group g matches the parameter name.
func inGroup(g *schema.Group, name string) bool {
	for _, m := range g.Match {
		if m.MatchString(name) {
			return true
		}
	}
	return false
}

// GroupFields returns the fields of a group in a job file.
func GroupFields() []schema.Field {
	return append([]schema.Field{
		{Name: "match", Type: schema.TypeTexts, Required: true,
			Summary: "regular expressions that select the group's parameters by their whole names, such as stem.weight. A parameter belongs to the first group that matches it"},
		schema.Number("lr_factor", 1, "multiplies the learning rate of the group. 0 freezes the parameters, and a layer whose parameters are all frozen runs in inference mode").AtLeast(0),
		schema.Number("decay_factor", 1, "multiplies the optimizer's `weight_decay` and `l1` for the group. It is often 0 for biases and normalization layers").AtLeast(0),
		{Name: "schedule", Type: schema.TypeSchedule, Summary: "a learning rate schedule for this group, instead of the job's schedule"},
	}, groupSettings()...)
}
