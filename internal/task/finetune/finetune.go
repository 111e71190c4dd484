// Package finetune holds the defaults of jobs with pretrained models: the rules for classifying texts and images,
// of which other tasks replace some, and the use of a head as it was published. docs/reference/defaults.md states the rules.
package finetune

import (
	"context"
	"io/fs"

	"github.com/lockstep-ml/lockstep/internal/input/startmodel"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// object is a mapping of a job file.
type object = map[string]any

// Rules choose what a job with pretrained models leaves open.
type Rules struct {
	// Options sets the Output, Mode and Pooling of an entry where they are empty.
	Options func(ctx context.Context, p *Pinner, e *Entry)
	// Data sets the fields of the data section that make the model's input, and the field from of the entry.
	Data func(p *Pinner, e *Entry) error
	// Objective returns the loss and the metrics.
	Objective func(spec *job.Spec, train *shard.Manifest) draft.Objective
	// Training returns the settings of training for the job's first pretrained model.
	Training func(p job.Pretrained, train *shard.Manifest, o draft.Objective) draft.Training
	// Check, unless it is nil, returns warnings about a model that the job trains.
	Check func(spec *job.Spec, train *shard.Manifest, p job.Pretrained, folder *pretrained.Folder) []dataset.Warning
}

// ByKind returns the rules for classification and regression with a kind of model. A language model
// then reads texts like an encoder.
func ByKind(kind pretrained.Kind) Rules {
	if kind == pretrained.ImageModel {
		return Rules{Options: imageOptions, Data: imageData, Objective: objectiveOf, Training: imageTraining}
	}
	return Rules{Options: TextOptions, Data: textData, Objective: objectiveOf, Training: TextTraining}
}

// frozenSteps is Sizing.EnoughSteps for a new head on a frozen model.
const frozenSteps = 5000

// Pinner is the draft of a job whose pretrained entries are being pinned.
type Pinner struct {
	draft.Draft
	// Root is the directory that the job's relative paths start from.
	Root string
	// Old is the model that the job starts from; it may be nil.
	Old *startmodel.Model

	inputs     map[string]any // what was added to data.inputs
	tokenizers []any          // and to data.tokenizers
}

// Entry is a pretrained entry that is being pinned.
type Entry struct {
	job.Pretrained
	Folder *pretrained.Folder
	// Tokenizer names the model whose tokenizer it uses, and TokenizerFiles are that model's files.
	Tokenizer      string
	TokenizerFiles fs.FS
}
