// Package intake does all the parsing of submitted jobs for a coordinator. It decodes the job file, reads the data and
// the models, and plans the network. Each step runs in a child process (see package child), with limits on its memory
// and on the time without progress. The coordinator itself never parses what users send, and sees only a [Request] and
// its result.
//
//	Read    decodes only the job file, to find the files that the coordinator must fetch
//	Check   validates the job against its files, and returns the Raft command that queues it
//	Search  validates the search section of a job
//
// Before a job is submitted, ShardBytes estimates the disk space that it needs, and Describe detects the splits of an
// upload. Check and Describe can take hours, so they have separate slots for child processes and do not delay the quick
// steps. A [Queue] decides the order in which submissions are checked.
package intake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Request is the input of the Intake methods. It holds a submitted job, and the extra fields that individual methods
// need. It is sent to a child process, so it must be gob-encodable.
type Request struct {
	Job *pb.SubmitRequest

	// Dataset describes the named dataset that the job uses. It is an input of Intake.Read, and is nil until the
	// coordinator has looked the dataset up.
	Dataset *Dataset

	// DataFiles and DataBytes are the number and total size of the job's data files. ShardBytes uses them.
	DataFiles, DataBytes int64
	// PackedImages is the number of images inside the job's archives. If WholeArchives is true, the count includes
	// folders that the job may not use.
	PackedImages  int64
	WholeArchives bool
	// Describe holds the arguments for Intake.Describe, without the upload itself.
	Describe *pb.DescribeUploadRequest

	// Files determines which files Check may read.
	Files Files
	// Cache is the directory in which Intake.Check caches encoded data, and Threads is the number of threads with which
	// it decodes files.
	Cache   string
	Threads int
	// Cluster describes the available workers, and may be nil. Intake.Check uses it to tell the user how well the job
	// suits them, and Intake.Read uses it to expand "scale.machines: all".
	Cluster *survey.Cluster

	// Search and Resolved are the inputs of Intake.Search: the request for a hyperparameter search, and the fully
	// configured job of its baseline trial.
	Search   *pb.SubmitSearchRequest
	Resolved []byte
	// Earlier is the resolved job of an earlier release. It is an input of Intake.Repeats.
	Earlier []byte
	// Settings holds the overrides of one trial in a hyperparameter search. It is an input of Intake.IsBaseline.
	Settings []string
}

func (r Request) fileName() string { return cmp.Or(r.Job.FileName, "job.yaml") }

func decode(reader job.Reader, r *pb.SubmitRequest) (*job.Spec, error) {
	return reader.Decode(Request{Job: r}.fileName(), r.JobYaml, r.Overrides)
}

// MissingData is the error for a job whose files the coordinators do not have. The user can fix it by uploading them.
type MissingData struct {
	Reason string
	// Paths lists the files and folders that the client must upload. It is set if the request came with an empty list
	// of uploaded files.
	Paths []string
}

func (m *MissingData) Error() string { return m.Reason }

// Missing returns err as a *MissingData.
func Missing(err error) error { return &MissingData{Reason: err.Error()} }

// Intake runs the steps that parse and validate submitted jobs, each in a child process. It is safe for concurrent use.
// A step's error is child.ErrStart, the context's error, or a description of what is wrong with the job.
type Intake struct {
	reader      job.Reader
	log         *zap.Logger
	quick, long *child.Runner
	checks      *child.Runner // runs Check, whose callers are scheduled by a Queue
	lookups     *child.Runner // runs LacksModels, which must not wait for the downloads of other jobs
	downloads   *child.Runner // runs FetchModels, which may wait for the network for hours
}

// New returns an Intake that kills a child process when it has made no progress for the stall duration.
func New(kinds nn.Kinds, children child.Config, stall time.Duration, log *zap.Logger) *Intake {
	runner := child.NewRunner(children, stall)
	return &Intake{job.Reader{Kinds: kinds}, log, runner, runner.Sibling(), runner.Sibling(), runner.Sibling(), runner.Sibling()}
}

// Tasks returns the child tasks that a coordinator program must pass to child.Serve, given its custom layer kinds.
func Tasks(kinds nn.Kinds) []child.Handler {
	reader := job.Reader{Kinds: kinds}
	return []child.Handler{readStep().task(reader), compareStep().task(reader), checkStep().task(reader), searchStep().task(reader), baselineStep().task(reader),
		sameSettingsStep().task(reader), repeatsStep().task(reader), unsearchedStep().task(reader), locateTask(reader), remakeTask(reader), shardBytesStep().task(reader), describeStep().task(reader),
		lacksModelsStep().task(reader), fetchModelsStep().task(reader), relateTask(reader)}
}

// step is one of the operations on a submitted job, such as Read or Check, in a form that can run in a child process.
type step[T any] struct {
	name string
	do   func(context.Context, job.Reader, Request) (T, error)
}

// outcome is what a step returns to the parent process. It carries a MissingData error as a value, because errors lose
// their type on the way.
type outcome[T any] struct {
	Value   T
	Missing *MissingData
}

func (s step[T]) task(reader job.Reader) child.Task[Request, outcome[T]] {
	return child.Task[Request, outcome[T]]{Name: s.name, Do: func(ctx context.Context, r Request) (outcome[T], error) {
		progress.Report(ctx, "reading the job file", 0, 0)
		value, err := s.do(ctx, reader, r)
		if missing, ok := errors.AsType[*MissingData](err); ok {
			return outcome[T]{Missing: missing}, nil
		}
		return outcome[T]{Value: value}, err
	}}
}

func (s step[T]) call(ctx context.Context, in *Intake, runner *child.Runner, r Request) (T, error) {
	o, err := s.task(in.reader).Call(ctx, runner, r)
	if f, ok := errors.AsType[*child.Failure](err); ok {
		in.log.Error("the preparation of a submitted job failed", zap.Error(f), zap.ByteString("stack", f.Trace))
		err = fmt.Errorf("%s: %w%s", r.fileName(), f, remedy(f))
	}
	if o.Missing != nil {
		err = o.Missing
	}
	return o.Value, err
}

func remedy(f *child.Failure) string {
	switch {
	case errors.Is(f.Cause, progress.ErrStalled):
		return "; check that input and the disk or network that it is on, or ask the operator to raise --prepare-timeout"
	case errors.As(f.Cause, new(*panics.Error)):
		return "; this is a bug in lockstep, and the coordinator's log has the stack trace"
	}
	return "; check that input, or ask the operator to raise --prepare-memory or add memory"
}
