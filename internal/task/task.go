// Package task defines the hooks through which the rest of lockstep handles a kind of job, such as forecasting or
// anomaly detection. We call such a kind a task.
//
// Each task has a package below this one, which returns a [Task], and an entry in the table of package tasks. tasks.Of
// finds the task of a job in that table. Package resolve, the worker, package model, the commands and the inference
// server then call its hooks, so they need not know the individual tasks. The typed Go API for single tasks, such as
// Model.Chat, is in package model.
//
// The tasks are:
//
//	table      classes, labels and numbers for a table's rows
//	forecast   time series
//	recommend  items for a user
//	anomaly    unusual rows
//	tagging    a tag for each word
//	retrieval  text embeddings, and training pairs for rerankers
//	language   next-token prediction; answers to prompts, and their scores
//	images     image classification
//	arrays     any network on named arrays; a class for each position or pixel
//
// They share these packages:
//
//	draft     collects default settings for a job: splits, batch size and length
//	finetune  has the defaults for pretrained models
//	heldout   computes calibrations and other results after training
//	answer    has predictions, and their fields in JSON, tables and tensors
//	tasks     lists all tasks, and finds the task of a job
//
// docs/development/extending.md explains how to add a task.
package task

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Task holds the hooks for one kind of job, from choosing its defaults to formatting its predictions. Every field
// except [Task.Is] is optional. Where a field is empty, the task behaves like plain classification or regression.
type Task struct {
	// Is reports whether a job belongs to this task.
	Is func(*job.Spec) bool
	// Claim is called for every job before it is resolved, whatever its task. If the data show that the job belongs to
	// this task, Claim may rewrite the job accordingly, or reject it. It must return all other jobs unchanged.
	Claim func(ctx context.Context, spec *job.Spec, root string) (*job.Spec, error)

	// Complete chooses the model and the training settings for a job with "model: auto". Comments maps field paths to
	// the comments that `lockstep init` writes beside those fields.
	Complete func(context.Context, *draft.AutoJob) error
	Comments map[string]string
	// Finetune returns the rules that choose the defaults for fine-tuning the given kind of pretrained model.
	Finetune func(pretrained.Kind) finetune.Rules
	// Published describes the job that runs a pretrained model without fine-tuning. It returns nil if the model is not
	// for this task.
	Published func(finetune.Use) *finetune.Published
	// Warnings returns warnings if the job probably does something other than its user intends.
	Warnings func(*job.Spec, *shard.Fit) []dataset.Warning

	// Study returns the analysis to run after training, such as choosing a decision threshold. If the hook or its
	// result is nil, the default analysis is used (heldout.Numbers).
	Study func(*heldout.Job) heldout.Study
	// Report formats the result of Study as lines of text for the user.
	Report func(heldout.Result) []string

	// Describe adds task-specific details to the generic description of a model's output.
	Describe func(*answer.Output, nn.ModelOutput)
	// Decoder returns the function that turns a model's outputs into predictions. If the hook or its result is nil, the
	// outputs are decoded as ordinary classification or regression (Network.Fill).
	Decoder func(Model) (Decode, error)
	// Layout returns the output fields of the task's predictions. It must include the fields that all tasks share,
	// which Request.Frame adds.
	Layout func(Model, answer.Request) answer.Layout

	// Reads is the kind of record that the task's models read. Place is the column that identifies a record in a table
	// of predictions.
	Reads Input
	Place answer.Place
	// Columns returns the columns that a record must have for prediction. It is needed only if they differ from the
	// input columns of the training data.
	Columns func(Model) []shard.Column
	// Optional returns the names of additional columns that a record may have for prediction.
	Optional func(*job.Spec) []string
	// WithColumn returns a copy of the job that reads its text from the given column.
	WithColumn func(spec *job.Spec, column string) *job.Spec
	// Unexplained is the reason why this task does not support explanations of its predictions. The error message
	// consists of the model's name followed by this text.
	Unexplained string
	// ONNX is called before a model is exported to ONNX. It returns a warning for the user, or an error if the model
	// cannot be exported.
	ONNX func(Model) (warning string, err error)
}

// Input is the kind of record that a model reads. The values are the names that the inference server uses.
type Input string

// The kinds of records.
const (
	Table    Input = "table"
	Series   Input = "series" // rows in chronological order; the newest rows are held out for evaluation
	Image    Input = "image"
	Language Input = "language"
	Arrays   Input = "arrays"
)

// Model is the subset of model.Model's methods that the hooks need to inspect a trained model.
type Model interface {
	Name() string
	Job() *job.Spec
	Plan() *nn.Plan
	Data() *shard.Manifest
	Outputs() []answer.Output
	HeldOut() heldout.Result
}

// Decode computes the predictions for a batch, and stores them in Batch.Answers. The batch has at least one row. A
// Decode must be safe for concurrent use.
type Decode func(context.Context, Network, *Batch) error

// Batch holds records that are waiting for their predictions.
type Batch struct {
	// Data holds the records that were read without an error, and Rows is the number of those records. Limit is the
	// largest number of rows that the network can compute at once.
	Data        *nn.Batch
	Rows, Limit int
	Answers     []Pending
}

// Pending is a prediction that is still to be computed. So far, it holds only what is known from the input record.
type Pending struct {
	answer.Prediction
	// Row is the record's row in Batch.Data. It is not valid if Err is set.
	Row int
	Err error
	// Sentence holds the words and token windows of a record for token classification. It is nil for other records.
	Sentence *dataset.Sentence
	// Drifted names the columns of the record whose dates or years have moved on since training.
	Drifted []string
}

// Network gives a [Decode] function access to the trained network.
type Network interface {
	// Run calls f with an executor that can run the network on a batch with the given number of rows.
	Run(rows int, f func(*nn.Executor) error) error
	// Fill computes ordinary classification or regression predictions for all outputs.
	Fill(*Batch) error
	// Probabilities converts y, the class scores of the first output, to probabilities. best is the index of the most
	// likely class.
	Probabilities(y []float32) (best int, p []float64)
}
