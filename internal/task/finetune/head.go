package finetune

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func objectiveOf(spec *job.Spec, train *shard.Manifest) draft.Objective {
	return goalOf(spec, train).Objective()
}

// goalOf returns the kind of prediction that a job with pretrained models makes, such as classification or regression.
// The kind normally follows from the target. If the target is ambiguous, the job's loss decides, or the classification
// head with which the model was published.
//
// For example, a kept head with a single output is trained with binary cross-entropy if the target has two classes. The
// same holds for targets between 0 and 1, unless the model's configuration declares a regression.
func goalOf(spec *job.Spec, train *shard.Manifest) draft.Goal {
	head, keepsHead := publishedHead(spec)
	binary := objective.BaseLoss(spec.Net.Loss) == draft.BinaryLoss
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

// head describes the classification head with which a pretrained model was published.
type head struct {
	model  string
	labels []string // name of each output
	// declared is the kind of target that the model's Hugging Face configuration declares in problem_type. It is 0 if
	// the configuration declares none.
	declared draft.Goal
}

// publishedHead returns the head of the job's last pretrained model, if the job keeps that head as it was published.
func publishedHead(spec *job.Spec) (head, bool) {
	i := slices.IndexFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Last && p.Output == pretrained.Labels })
	if i < 0 {
		return head{}, false
	}
	name := spec.Pretrained[i].Model
	// Use the model file's name in messages, because the file may not record the name of its base model.
	if spec.Start.Standalone {
		name = spec.Start.Weights
	}
	return headOf(name, spec.Pretrained[i].Config), true
}

func headOf(model string, c pretrained.Config) head {
	problem, _ := c["problem_type"].(string)
	return head{model, OutputNames(c), map[string]draft.Goal{"single_label_classification": draft.Classes, "multi_label_classification": draft.Labels, "regression": draft.Numbers}[problem]}
}

// goal returns what the head predicts when it is used as published. Like the transformers library, it treats a single
// output as a regression by default.
func (h head) goal() draft.Goal {
	if len(h.labels) == 1 && h.declared != draft.Labels {
		return draft.Numbers
	}
	return cmp.Or(h.declared, draft.Classes)
}

// givesLogits reports whether each output may be the logit of an independent probability, as a reranker's output is.
func (h head) givesLogits() bool {
	return h.declared == draft.Labels || len(h.labels) == 1 && h.declared != draft.Numbers
}
