package finetune

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func objectiveOf(spec *job.Spec, train *shard.Manifest) draft.Objective {
	return goalOf(spec, train).Objective()
}

// goalOf returns the goal of a job with pretrained models. It follows from the target and, where
// that leaves a choice, from the job's loss or from the published head that the model ends with.
func goalOf(spec *job.Spec, train *shard.Manifest) draft.Goal {
	head, keepsHead := publishedHead(spec)
	binary := nn.BaseLoss(spec.Net.Loss) == draft.BinaryLoss
	switch target := train.Fit.Target; {
	case train.Input.Target.Kind == shard.Class && (binary || keepsHead && len(head.labels) == 1):
		return draft.Logit
	case train.Input.Target.Kind == shard.Class:
		return draft.Classes
	case binary, len(target) == 1 && target[0].Type == profile.List:
		return draft.Labels
	case keepsHead && spec.Net.Loss.Kind == "" && head.givesLogits() && areProbabilities(target):
		return draft.Labels
	}
	return draft.Numbers
}

// areProbabilities reports whether all values of the columns lie between 0 and 1, and are not rescaled.
func areProbabilities(columns []shard.Column) bool {
	return !slices.ContainsFunc(columns, func(c shard.Column) bool { return c.Low < 0 || c.High > 1 || c.Shift != 0 || c.Scale != 1 })
}

// head is the classifier that a model was published with.
type head struct {
	model  string
	labels []string // one for each output
	// declared is the goal that problem_type names, or 0.
	declared draft.Goal
}

// publishedHead returns the published head that a job's model ends with, if there is one.
func publishedHead(spec *job.Spec) (head, bool) {
	i := slices.IndexFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Last && p.Output == pretrained.Labels })
	if i < 0 {
		return head{}, false
	}
	name := spec.Pretrained[i].Model
	if spec.Start.Standalone { // the file may not know the name of its base model
		name = spec.Start.Weights
	}
	return headOf(name, spec.Pretrained[i].Config), true
}

func headOf(model string, c pretrained.Config) head {
	problem, _ := c["problem_type"].(string)
	return head{model, OutputNames(c), map[string]draft.Goal{"single_label_classification": draft.Classes, "multi_label_classification": draft.Labels, "regression": draft.Numbers}[problem]}
}

// goal returns what the head predicts when it is used as published. transformers takes one output for a number.
func (h head) goal() draft.Goal {
	if len(h.labels) == 1 && h.declared != draft.Labels {
		return draft.Numbers
	}
	return cmp.Or(h.declared, draft.Classes)
}

// givesLogits reports whether each output may be the logit of a probability of its own, as that of a reranker is.
func (h head) givesLogits() bool {
	return h.declared == draft.Labels || len(h.labels) == 1 && h.declared != draft.Numbers
}
