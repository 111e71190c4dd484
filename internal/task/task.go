// Package task says what a task is: a kind of job, such as forecasting or finding anomalies, with everything that
// differs from other kinds. Each has a package below this one, and a line in package tasks. No other package knows them.
//
//	draft     collects the settings that fill in a job
//	finetune  the defaults of pretrained models
//	answer    predictions, and their fields in JSON, tables and tensors
//	tasks     the table, and the task of a job
//
// CONTRIBUTING.md says how to add one.
package task

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/domain/drift"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Task describes one kind of job from its defaults to its answers. Only Is is required. Where a field
// is empty, the task behaves as classification and regression do.
type Task struct {
	// Is reports whether a job is of this task.
	Is func(*job.Spec) bool
	// Claim sees the jobs of all tasks before they are resolved. It may return one as a job of this task, if
	// its data show that, or refuse it. Any other it returns as it is.
	Claim func(ctx context.Context, spec *job.Spec, root string) (*job.Spec, error)

	// Complete fills in a job with "model: auto". Comments are those that init writes for its fields, by path.
	Complete func(context.Context, *draft.AutoJob) error
	Comments map[string]string
	// Finetune returns the rules for a kind of pretrained model.
	Finetune func(pretrained.Kind) finetune.Rules
	// Published returns the job that applies a published model of this task, and nil for any other model.
	Published func(finetune.Use) *finetune.Published
	// Warnings lists the signs that a job is not what its user means.
	Warnings func(*job.Spec, *shard.Fit) []dataset.Warning

	// Study returns what a job concludes once it has trained; nil leaves it to heldout.Numbers.
	Study func(*heldout.Job) heldout.Study
	// Report returns the lines that show what Study has concluded.
	Report func(heldout.Result) []string

	// Describe corrects the description of an output.
	Describe func(*answer.Output, nn.ModelOutput)
	// Decoder returns the function that computes the answers of a model; nil leaves it to Network.Fill.
	Decoder func(Model) (Decode, error)
	// Layout returns how those are shown, with the Frame of the request.
	Layout func(Model, answer.Request) answer.Layout

	// Reads says what a record is, and Place what locates it.
	Reads Input
	Place answer.Place
	// Columns returns the columns that a new record must have, if they are not those of the fit.
	Columns func(Model) []shard.Column
	// Optional names the columns that it may have too.
	Optional func(*job.Spec) []string
	// WithColumn returns a job that reads its text from another column.
	WithColumn func(spec *job.Spec, column string) *job.Spec
	// Unexplained says, after the name of a model, why its predictions cannot be explained.
	Unexplained string
	// ONNX returns what the user must know about the export of a model, or refuses it.
	ONNX func(Model) (warning string, err error)
}

// Input is a kind of record, as the inference server names it.
type Input string

// The kinds of records.
const (
	Table    Input = "table"
	Series   Input = "series" // rows in the order of time, of which the newest are held out
	Image    Input = "image"
	Language Input = "language"
	Arrays   Input = "arrays"
)

// Model is the part of model.Model that describes it.
type Model interface {
	Name() string
	Job() *job.Spec
	Plan() *nn.Plan
	Data() *shard.Manifest
	Outputs() []answer.Output
	HeldOut() heldout.Result
}

// Decode fills in the answers of a batch with at least one row. Several goroutines may call it at once.
type Decode func(context.Context, Network, *Batch) error

// Batch holds records whose answers are due.
type Batch struct {
	// Data has the Rows records without an error. At most Limit may be computed at once.
	Data        *nn.Batch
	Rows, Limit int
	Answers     []Pending
}

// Pending is a prediction that has only what its record says.
type Pending struct {
	answer.Prediction
	// Row is its row in Batch.Data, unless the record has an error.
	Row int
	Err error
	// Sentence is that of dataset.Record.
	Sentence *dataset.Sentence
	// Shared are the changes of its stream that the record has, and Reported those that it warns of.
	Shared, Reported []drift.Change
}

// Network computes for a Decode.
type Network interface {
	// Run calls f with an executor for that many rows.
	Run(rows int, f func(*nn.Executor) error) error
	// Fill predicts the classes or numbers of all outputs.
	Fill(*Batch) error
	// Probabilities reads y as the first output's scores of classes. best is the likeliest.
	Probabilities(y []float32) (best int, p []float64)
}
