// Package finetune holds the defaults for jobs with pretrained models. It has the rules for text and image
// classification, which other tasks partly override. It also handles classification heads that are used as they were
// published. docs/reference/defaults.md gives an overview.
//
// An entry is one occurrence of a pretrained model in a job's list of layers. Pinning an entry writes the model's exact
// version, options and preprocessing into the job.
package finetune

import (
	"context"
	"io/fs"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// object is a short name for the Go type that represents a YAML mapping in a job file.
type object = map[string]any

// Rules holds the functions that choose the unspecified settings of a job with pretrained models.
type Rules struct {
	// Options sets the Output, Mode and Pooling of a pretrained model, where the job has not specified them.
	Options func(ctx context.Context, p *Pinner, e *Entry)
	// Data sets the fields of the job's data section that produce the pretrained model's input. It connects the model
	// to that input by setting the model's "from" field.
	Data func(p *Pinner, e *Entry) error
	// Objective returns the loss and the metrics.
	Objective func(spec *job.Spec, train *shard.Manifest) draft.Objective
	// Training returns the default training settings. They are based on the job's first pretrained model that is not
	// frozen or, if all are frozen, on the first one.
	Training func(p job.Pretrained, train *shard.Manifest, o draft.Objective) draft.Training
	// Check is optional. It returns warnings about a pretrained model that the job trains.
	Check func(spec *job.Spec, train *shard.Manifest, p job.Pretrained, folder *pretrained.Folder) []dataset.Warning
}

// ByKind returns the rules for classification and regression with the given kind of pretrained model. Under these
// rules, a language model is used like a text encoder.
func ByKind(kind pretrained.Kind) Rules {
	if kind == pretrained.ImageModel {
		return Rules{Options: imageOptions, Data: imageData, Objective: objectiveOf, Training: imageTraining}
	}
	return Rules{Options: TextOptions, Data: textData, Objective: objectiveOf, Training: TextTraining}
}

// frozenSteps limits how far the default batch size grows when a new head is trained on a frozen model. The job should
// still run for at least this many steps (see draft.Sizing.EnoughSteps).
const frozenSteps = 5000

// Pinner collects changes to a job while its pretrained models are pinned, that is, while their exact versions, options
// and preprocessing are written into the job.
type Pinner struct {
	draft.Draft
	// Root is the directory that the job's relative paths start from.
	Root string
	// Old is the trained model that the job continues. It may be nil.
	Old *startmodel.Model

	inputs     map[string]any // entries added to data.inputs so far
	tokenizers []any          // entries added to data.tokenizers so far
}

// Entry is a pretrained model in a job's list of layers, together with its opened files.
type Entry struct {
	job.Pretrained
	Folder *pretrained.Folder
	// Prompts holds the prompts that a text model gets unless the job has its own. [TextOptions] chooses them.
	Prompts map[string]string
	// Tokenizer is the name of the model that provides the tokenizer, which for an adapter may be its base model.
	// TokenizerFiles holds that model's files.
	Tokenizer      string
	TokenizerFiles fs.FS
}
