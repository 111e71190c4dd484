package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/internal/trainer/examination"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// examiner runs the models of finished jobs on their test data, one model at a time. It caches the last result, because
// every coordinator requests the same result.
type examiner struct {
	examine func(ctx context.Context, r *pb.ExamineRequest) ([]byte, error)

	// turn is a semaphore that guards the fields below.
	turn chan struct{}
	job  string
	last []byte
}

func newExaminer(w *worker) *examiner {
	return &examiner{examine: w.examine, turn: make(chan struct{}, 1)}
}

// of runs the requested job's model on the job's data, and returns the result as JSON. If the previous request was for
// the same job, it returns the cached result.
func (e *examiner) of(ctx context.Context, r *pb.ExamineRequest) ([]byte, error) {
	select {
	case e.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-e.turn }()
	if e.job == r.GetJob().GetJobId() && e.last != nil {
		return e.last, nil
	}
	text, err := e.examine(ctx, r)
	if err == nil {
		e.job, e.last = r.GetJob().GetJobId(), text
	}
	return text, err
}

// examine applies the model of a finished job to its test data or, if there is none, to other
// data of the job. It may run while the worker trains another job.
func (w *worker) examine(ctx context.Context, r *pb.ExamineRequest) (text []byte, err error) {
	defer panics.Catch(&err)
	a := r.GetJob()
	defer w.disk.TrimSoon()
	defer w.disk.Use(a.GetJobId())()
	// If the model's generated answers were already scored at the end of training, return the scores from the model
	// file's header. This avoids loading gigabytes of weights.
	if p := w.disk.ProvenanceOf(a.GetJobId()); p.HeldOut != nil && p.HeldOut.Answers != nil {
		return w.scoredAnswers(a.GetJobId(), p.HeldOut.Answers)
	}
	from, err := w.filesOf(ctx, a)
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, from.close()) }()
	j, err := w.fit(a, from)
	if err != nil {
		return nil, err
	}
	release, err := w.memory.examine(ctx, a.GetJobId(), examination.Memory(j))
	if err != nil {
		return nil, err
	}
	defer release()
	file, err := w.disk.ReadModel(ctx, r, func(b delta.Base) (*os.File, error) { return weights.Sources(j.Spec, j.Root).Find(b) })
	if err != nil {
		return nil, err
	}
	defer file.Close() // Ignore the error: the file was only read.
	return w.examineFile(ctx, a, j, file, time.Duration(r.GetBudgetMs())*time.Millisecond)
}

// scoredAnswers returns the JSON result of examining the model of a job that sets score_answers. It does not run the
// model, but reuses the scores that were computed at the end of training.
func (w *worker) scoredAnswers(job string, scores *heldout.Answers) ([]byte, error) {
	scores.Changed = w.changed.Of(job)
	return json.Marshal(model.Examination{Answers: scores})
}

// examineFile runs the model from the given file on the job's records, and returns the result as JSON. It stops after
// roughly the given duration.
func (w *worker) examineFile(ctx context.Context, a *pb.Assignment, j *prepare.Job, file *model.File, budget time.Duration) ([]byte, error) {
	if p, err := file.Provenance(); err == nil && p.HeldOut != nil && p.HeldOut.Answers != nil {
		return w.scoredAnswers(a.GetJobId(), p.HeldOut.Answers)
	}

	split, _ := examination.Split(j)
	records, done, err := w.stream(a, j, split)
	if err != nil {
		return nil, err
	}
	defer done()
	return examination.Run(ctx, j, file, model.Options{Threads: w.config.Threads, ISA: w.config.ISA}, records, budget)
}

// stream opens the records of a data split. Records that are read from shards do not include their location in the
// original files; the leader adds that to the result later.
func (w *worker) stream(a *pb.Assignment, j *prepare.Job, m *shard.Manifest) (_ *dataset.Stream, done func(), err error) {
	if a.Shards == "" {
		records, err := dataset.StreamSplit(j.Spec.Data, j.Root, m)
		return records, func() {}, err
	}
	shards := w.shardsOf(a, nil, &activity{})
	set, err := dataset.OpenShards(m, shards)
	if err != nil {
		shards.Close()
		return nil, nil, err
	}
	return set.Stream(), func() {
		_ = set.Close() // Ignore the error: the shards were only read.
		shards.Close()
	}, nil
}
