// Package retrieval implements the task of training text embeddings on pairs of matching texts. It also turns the data
// of a reranker into labeled pairs, after which the reranker is an ordinary table job. docs/reference/tasks.md
// describes both.
package retrieval

import (
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// object is a short name for the Go type that represents a YAML mapping in a job file.
type object = map[string]any

// Task returns the hooks for jobs that train on a table of matching texts without a target.
func Task() task.Task {
	return task.Task{Is: (*job.Spec).Contrastive, Claim: labelPairs, Finetune: rules, Place: answer.Line}
}

func rules(pretrained.Kind) finetune.Rules {
	objective := func(*job.Spec, *shard.Manifest) draft.Objective {
		return draft.Objective{Loss: "contrastive", Metrics: []any{"retrieval_accuracy"}}
	}
	return finetune.Rules{Options: embeddingOptions, Data: embeddingData, Objective: objective, Training: embeddingTraining}
}
