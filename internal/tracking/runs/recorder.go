package runs

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/jobtext"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// These are the names of the files in a run's folder.
const (
	runFile    = "run.json"
	jobFile    = "job.yaml"
	epochsFile = "epochs.json"
	aboutFile  = "about.json"
	examFile   = "examination.json"
	stepsFile  = "steps.csv"
)

// writeEvery is the minimum time between two routine writes of a run's files.
const writeEvery = time.Second

// Recorder writes the files of a run while it is training. It is not safe for concurrent use.
type Recorder struct {
	dir     string
	run     Run
	earlier *Run            // the state of the run before it was resumed, or nil
	before  []jobjson.Epoch // the epochs of the earlier jobs that the current job continues
	job     *pb.Job
	steps   Series
	eta     ETA
	epochs  int       // the number of epochs that have been written for TensorBoard
	board   string    // the path of the TensorBoard event file
	lock    io.Closer // holds the run's lock file while it is being recorded
	scalars scalars
	written time.Time
	texts   map[string][]byte // the last written content of the files that rarely change, by file name
	closed  time.Time         // when Close was called; zero until then
}

// Continue resumes recording the run with the given ID, or begins it if it does not exist.
func (s Store) Continue(id string) (*Recorder, error) {
	r, err := s.open(id)
	var steps []jobjson.Point
	if err == nil {
		steps, err = s.Steps(id)
	}

	// The run may be intact although the system cannot read it right now, for example for lack of file descriptors.
	if _, unreadable := errors.AsType[*fs.PathError](err); unreadable && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot write to the runs folder: %w", err)
	}
	if err != nil {
		// Remove whatever exists of a damaged or partially written run.
		if err := os.RemoveAll(s.file(id, "")); err != nil {
			return nil, fmt.Errorf("cannot write to the runs folder: %w", err)
		}
		return s.Begin(Run{ID: id, Machine: ThisMachine()})
	}
	return s.reopen(*r, steps, r.Job.Rollbacks)
}

// reopen returns a recorder for an existing run, given the steps recorded so far. The last argument lists the steps to
// which the run's job has rolled back. The measurements that those rollbacks invalidated must already have been
// removed.
func (s Store) reopen(r Run, steps []jobjson.Point, rollbacks []int64) (*Recorder, error) {
	rec, err := s.record(r)
	if err != nil {
		return nil, err
	}
	rec.before = r.Follows.historyOf(&r)
	rec.steps.RollBack(rollbacks)
	for _, p := range steps {
		rec.steps.Add(p.Proto())
	}
	if n := len(r.Job.History); n > 0 {
		rec.epochs = int(r.Job.History[n-1].Epoch) + 1
	}
	return rec, nil
}

// Begin creates the folder of a new run and returns its recorder. If a run with the ID r.ID already exists, a number is
// appended to the ID.
func (s Store) Begin(r Run) (*Recorder, error) {
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("cannot write to the runs folder: %w", err)
	}
	name := r.ID
	for n := 2; ; n++ {
		err := os.Mkdir(filepath.Join(s.Dir, r.ID), 0o700)
		if err == nil {
			break
		}
		if !errors.Is(err, os.ErrExist) {
			return nil, fmt.Errorf("cannot write to the runs folder: %w", err)
		}
		r.ID = fmt.Sprintf("%s-%d", name, n)
	}
	return s.record(r)
}

// record returns a recorder for a run whose folder exists. It locks the run and creates a TensorBoard event file.
func (s Store) record(r Run) (*Recorder, error) {
	rec := &Recorder{dir: filepath.Join(s.Dir, r.ID), run: r, texts: map[string][]byte{}}
	now := time.Now()
	var err error
	if rec.lock, err = s.lock(r.ID); err != nil {
		return nil, err
	}
	rec.board = filepath.Join(rec.dir, fmt.Sprintf("events.out.tfevents.%d.lockstep", now.Unix()))
	rec.scalars.begin(now)
	if err := os.WriteFile(rec.board, rec.scalars.take(), 0o666); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot write to the runs folder: %w", err), rec.lock.Close())
	}
	return rec, nil
}

// LastStep returns the number of the current job's last recorded step, or 0 if there is none.
func (rec *Recorder) LastStep() int64 {
	return max(rec.steps.last.GetGlobalStep()-rec.run.Follows.Steps, 0)
}

// ID returns the name of the run.
func (rec *Recorder) ID() string { return rec.run.ID }

// Update records the job's current state and the steps since the last call. The job may be nil if it has not changed.
func (rec *Recorder) Update(job *pb.Job, steps []*pb.StepPoint) error {
	now := time.Now()
	job, steps = rec.run.Follows.shift(job, steps)
	if rec.steps.RollBack(job.GetRollbacks()) {
		rec.epochs = int(rec.run.Follows.Epochs) + int(rec.LastStep()/max(job.GetStepsPerEpoch(), 1))
	}
	for _, p := range steps {
		if rec.steps.Add(p) {
			rec.boardStep(now, p)
		}
	}
	// Write a change of state, reason or warnings at once. If the job is now waiting for something, the next update may
	// be hours away.
	urgent := job != nil && (job.GetState() != rec.job.GetState() || job.GetReason() != rec.job.GetReason() || !slices.Equal(job.GetWarnings(), rec.job.GetWarnings()))
	if job != nil {
		rec.job = job
		rec.run.estimate(&rec.eta, now, job)
	}
	for _, e := range Since(rec.job.GetHistory(), rec.epochs) {
		rec.boardEpoch(now, e)
		rec.epochs = int(e.GetEpoch()) + 1
	}
	rec.scalars.appendTo(rec.board)
	if !urgent && now.Sub(rec.written) < writeEvery {
		return nil
	}
	return rec.write(now)
}

// Describe writes the descriptions of the job's network, data and trained model. If a part is missing from the
// response, its file is left unchanged.
func (rec *Recorder) Describe(d *pb.DescribeResponse) error {
	var errs []error
	for name, text := range map[string][]byte{aboutFile: d.GetAbout(), examFile: d.GetExamination()} {
		if len(text) > 0 {
			errs = append(errs, replace(filepath.Join(rec.dir, name), text))
		}
	}
	return errors.Join(errs...)
}

// ExamineLater records the location of the data, so that the model's error analysis can be computed later.
func (rec *Recorder) ExamineLater(dataRoot string) { rec.run.DataRoot = dataRoot }

// SetJobFile writes the job file at once, so that later updates need not include it.
func (rec *Recorder) SetJobFile(text []byte) error {
	// keepJobFile writes the job file only if its text differs from this cached copy. Cache an empty text, so that
	// later updates without a job file do not overwrite it.
	rec.texts[jobFile] = nil
	return replace(filepath.Join(rec.dir, jobFile), jobtext.File(text))
}

// Log sets the job's event log, and must be given all events so far. They are written with the next update.
func (rec *Recorder) Log(events []*pb.Event) {
	rec.run.Events = nil
	if rec.earlier != nil {
		rec.run.Events = slices.Clone(rec.earlier.Events)
	}
	for _, e := range events {
		event := jobjson.EventOf(e)
		if event.Step != nil { // The curves also include the steps of the earlier jobs that this one continues.
			event.Step = new(*event.Step + rec.run.Follows.Steps)
		}
		rec.run.Events = append(rec.run.Events, event)
	}
}

// Close writes the final state of the run. The model argument is the path of the model file, or "" if there is none. A
// run that never got a job, for example because its data were invalid, is removed.
func (rec *Recorder) Close(events []*pb.Event, model string) error {
	if rec.job == nil && rec.run.Job.State == "" {
		return errors.Join(rec.lock.Close(), os.RemoveAll(rec.dir))
	}
	rec.run.Model, rec.run.Advice = model, ""
	rec.Log(events)
	now := time.Now()
	rec.closed = now
	return errors.Join(rec.write(now), rec.scalars.err, rec.lock.Close())
}

// boardStep writes a step for TensorBoard.
func (rec *Recorder) boardStep(now time.Time, p *pb.StepPoint) {
	rec.boardValues(now, p.GetGlobalStep(), "train", &p.Loss, p.GetMetrics())
	rec.scalars.add(now, p.GetGlobalStep(), "learning_rate", p.GetLearningRate())
	if norm := p.GetGradientNorm(); norm != 0 {
		rec.scalars.add(now, p.GetGlobalStep(), "gradient_norm", norm)
	}
	rec.scalars.add(now, p.GetGlobalStep(), "records_per_second", p.GetRecordsPerSecond())
}

// boardEpoch writes the results of an epoch for TensorBoard.
func (rec *Recorder) boardEpoch(now time.Time, e *pb.EpochResult) {
	rec.boardValues(now, e.GetGlobalStep(), "train_epoch", &e.TrainLoss, e.GetTrainMetrics())
	rec.boardValues(now, e.GetGlobalStep(), "validation", e.ValidationLoss, e.GetValidationMetrics())
	rec.boardValues(now, e.GetGlobalStep(), "test", e.TestLoss, e.GetTestMetrics())
}

func (rec *Recorder) boardValues(now time.Time, step int64, of string, loss *float64, metrics map[string]float64) {
	if loss == nil {
		return
	}
	rec.scalars.add(now, step, of+"/loss", *loss)
	for _, name := range slices.Sorted(maps.Keys(metrics)) {
		rec.scalars.add(now, step, of+"/"+name, metrics[name])
	}
}

// write replaces the files of the run.
func (rec *Recorder) write(now time.Time) error {
	// Take the time after writing, so that there is a pause even between slow writes.
	defer func() { rec.written = time.Now() }()
	if rec.job == nil {
		return nil
	}
	rec.run.take(rec.job)
	rec.run.Job.History = slices.Insert(rec.run.Job.History, 0, rec.before...)
	if rec.earlier != nil {
		rec.run.follow(rec.earlier)
	}
	rec.run.UpdatedAt = now.UTC()
	if !rec.closed.IsZero() && !rec.run.Ended() {
		rec.run.interrupt("the command ended before the training did")
	}

	// The epochs go into a file of their own, so run.json omits them.
	short := rec.run
	short.Job.History = []jobjson.Epoch{}
	run, err := encode(short)
	if err != nil {
		return err
	}
	epochs, err := encode(rec.run.Job.History)
	if err != nil {
		return err
	}
	return errors.Join(
		rec.keepJobFile(),
		rec.keep(epochsFile, epochs),
		replaceBy(filepath.Join(rec.dir, stepsFile), func(w io.Writer) error { return writeSteps(w, rec.steps.After(-1)) }),
		replace(filepath.Join(rec.dir, runFile), run))
}

// keep replaces a file unless this recorder has written the same text before.
func (rec *Recorder) keep(name string, text []byte) error {
	if old, ok := rec.texts[name]; ok && bytes.Equal(old, text) {
		return nil
	}
	err := replace(filepath.Join(rec.dir, name), text)
	if err == nil {
		rec.texts[name] = text
	}
	return err
}

// keepJobFile converts and writes the job file, unless the job's text is unchanged since the last write.
func (rec *Recorder) keepJobFile() error {
	text := rec.job.GetSpecYaml()
	if old, ok := rec.texts[jobFile]; ok && bytes.Equal(old, text) {
		return nil
	}
	err := replace(filepath.Join(rec.dir, jobFile), jobtext.File(text))
	if err == nil {
		rec.texts[jobFile] = text
	}
	return err
}

func replace(path string, text []byte) error { return replaceBy(path, atomicfile.Bytes(text)) }

// replaceBy replaces a file of a run atomically.
func replaceBy(path string, write func(io.Writer) error) error {
	if err := atomicfile.WriteUnsynced(path, write); err != nil {
		return fmt.Errorf("cannot write to the runs folder: %w", err)
	}
	return nil
}

// writeSteps writes the steps as CSV.
func writeSteps(w io.Writer, steps []*pb.StepPoint) error {
	out := csv.NewWriter(w)
	var names []string
	if len(steps) > 0 {
		names = slices.Sorted(maps.Keys(steps[0].GetMetrics()))
	}
	number := func(v float64) string { return strconv.FormatFloat(v, 'g', -1, 64) }
	err := out.Write(slices.Concat([]string{"global_step", "epoch", "step", "learning_rate", "gradient_norm", "records_per_second", "loss"}, names))
	for _, p := range steps {
		row := []string{strconv.FormatInt(p.GetGlobalStep(), 10), strconv.Itoa(int(p.GetCursor().GetEpoch())), strconv.FormatInt(p.GetCursor().GetStep(), 10),
			number(p.GetLearningRate()), number(p.GetGradientNorm()), number(p.GetRecordsPerSecond()), number(p.GetLoss())}
		for _, name := range names {
			row = append(row, number(p.GetMetrics()[name]))
		}
		err = errors.Join(err, out.Write(row))
	}
	out.Flush()
	return errors.Join(err, out.Error())
}
