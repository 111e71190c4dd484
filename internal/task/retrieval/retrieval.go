// Package retrieval is the task of text embeddings, which are trained on pairs of matching texts. It also labels
// the pairs of a reranker, whose job is then one of a table. docs/guides/embeddings.md describes both.
package retrieval

import (
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// object is a mapping of a job file.
type object = map[string]any

// Task returns the task of a table of matching texts, without a target.
func Task() task.Task {
	return task.Task{Is: (*job.Spec).Contrastive, Claim: labelPairs, Finetune: rules, Place: answer.Line}
}

func rules(pretrained.Kind) finetune.Rules {
	objective := func(*job.Spec, *shard.Manifest) draft.Objective {
		return draft.Objective{Loss: "contrastive", Metrics: []any{"retrieval_accuracy"}}
	}
	return finetune.Rules{Options: embeddingOptions, Data: embeddingData, Objective: objective, Training: embeddingTraining}
}
