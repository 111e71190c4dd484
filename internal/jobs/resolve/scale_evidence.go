package resolve

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// The planner's rules are meant to keep the quality of the one-machine job. We know that they do only for the jobs whose
// plans we have trained, which bench/results/plans.md and cluster-scaling.md list. This file tells users when their job
// is unlike those. Update it when a larger plan has been trained.

// These are the numbers of parameters of the largest models whose plans have been trained with the current rules.
const (
	testedFromScratch = 1e6   // a GPT
	testedTextEncoder = 23e6  // MiniLM-L6, fully fine-tuned
	testedImageModel  = 11e6  // ResNet-18, fully fine-tuned
	testedLanguage    = 135e6 // SmolLM2-135M with LoRA

	// similarSize is the factor by which a model may exceed the largest tested one, and still count as tested.
	similarSize = 2
)

// testedSize returns the size of the job's model, and the size of the largest model of the same kind whose plan has
// been trained. Both are numbers of parameters. The second is 0 if no plan of that kind has been trained.
func testedSize(j *Fitted) (own, tested float64) {
	i := slices.IndexFunc(j.Spec.Pretrained, func(m job.Pretrained) bool { return m.Mode != pretrained.Frozen })
	if i < 0 { // The plan does not affect a frozen model, so only the layers that train from scratch count.
		return float64(j.Plan.Trained()), testedFromScratch
	}

	model, own := j.Spec.Pretrained[i], float64(j.Plan.Parameters())
	switch {
	case model.Network == nil:
		return own, 0
	case model.Network.Kind == pretrained.TextEncoder && model.Mode == pretrained.Full:
		return own, testedTextEncoder
	case model.Network.Kind == pretrained.ImageModel && model.Mode == pretrained.Full:
		return own, testedImageModel
	case model.Network.Kind == pretrained.LanguageModel && model.Mode == pretrained.LoRA:
		return own, testedLanguage
	}
	return own, 0
}

// changesTraining reports whether the plan changes what the model learns. A plan that only divides the same batch among
// more machines does not.
func (c *choice) changesTraining() bool {
	planned, base := c.job.Spec, c.base.Spec
	return c.growth > 1 || c.local || planned.Net.Optimizer.Kind != base.Net.Optimizer.Kind || planned.Net.GradientBits != base.Net.GradientBits
}

// extrapolationWarnings returns a warning if the plan applies its rules to a job on which they have not been tested.
func (c *choice) extrapolationWarnings() []dataset.Warning {
	own, tested := testedSize(c.job)
	if !c.changesTraining() || own <= similarSize*tested {
		return nil
	}

	evidence := "their effect on the model's quality has not been tested for this kind of fine-tuning"
	if tested > 0 {
		evidence = fmt.Sprintf("we have tested them on such models with up to %.0f million parameters, but this one has %.0f million", tested/1e6, own/1e6)
	}
	return []dataset.Warning{{Field: "scale", Message: fmt.Sprintf("the settings that lockstep chose for this cluster are extrapolated: %s; "+
		"if quality matters, compare the result with that of the job without scale", evidence)}}
}
