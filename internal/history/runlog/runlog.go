// Package runlog records each training as a run in the user's run history, which `lockstep runs` and the web UI show. A
// failure to record never stops a training, and only causes a warning.
package runlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// None is the value of --runs that disables recording.
const None = "none"

// Folder is the value of the --runs flag: the directory in which runs are recorded. The empty string selects the
// default directory.
type Folder string

// Store returns the run history in this directory. ok is false if recording is disabled, or if there is no default
// directory.
func (f Folder) Store() (s runs.Store, ok bool, err error) {
	switch f {
	case None:
		return s, false, nil
	case "":
		s.Dir, err = runs.DefaultDir()
		return s, err == nil, err
	}
	return runs.Store{Dir: string(f)}, true, nil
}

// Log records one training in the run history. Its failures never stop the training. The first failed write causes a
// warning.
type Log struct {
	Recorder *runs.Recorder // Recorder writes the run. It is nil if recording is disabled or could not be started.
	warn     io.Writer
	warned   bool

	examinesLater bool
}

// Keep starts recording a new run. The arguments are the job's name, the path of its job file, and the overrides from
// --set. The path should be empty if there is no job file or it is temporary.
func (f Folder) Keep(name, file string, settings []string, warn io.Writer) *Log {
	k := &Log{warn: warn}
	s, ok, err := f.Store()
	if ok {
		if path, err := filepath.Abs(file); err == nil && file != "" {
			file = path
		}
		k.Recorder, err = s.Begin(runs.Run{ID: name + time.Now().Format("-20060102-150405"), File: file, Settings: pathscope.RedactAll(settings), Machine: runs.ThisMachine()})
	}
	if err != nil {
		fmt.Fprintf(warn, "lockstep: warning: this run cannot be recorded, so `lockstep runs` will not list it: %v\n", err)
	}
	return k
}

// Resume continues recording the run of an interrupted training. It returns nil if there is no run with that id.
func (f Folder) Resume(id string, warn io.Writer) *Log {
	if s, ok, _ := f.Store(); ok && id != "" {
		if recorder, err := s.Resume(id); err == nil { // On an error, return nil so that the caller starts a new run.
			return &Log{Recorder: recorder, warn: warn}
		}
	}
	return nil
}

// Extend continues an existing run with a new job that carries on the training of an earlier job. It returns nil if
// there is no such run.
func (f Folder) Extend(follows runs.Follows, warn io.Writer) *Log {
	k := f.Resume(follows.Run, warn)
	if k != nil {
		s, _, _ := f.Store() // Store cannot fail here, because Resume has just used it.
		s.Extend(k.Recorder, follows)
	}
	return k
}

// ID returns the name of the run, or "" if nothing is recorded.
func (k *Log) ID() string {
	if k.Recorder == nil {
		return ""
	}
	return k.Recorder.ID()
}

// check takes the result of a write to the run history, and prints a warning for the first one that fails. Recording
// continues, because the next successful write also stores what was missed.
func (k *Log) check(err error) {
	if err != nil && !k.warned {
		fmt.Fprintf(k.warn, "lockstep: warning: could not record this run; will try again: %v\n", err)
		k.warned = true
	}
}

// Update records the state of the job and its new steps.
func (k *Log) Update(j *pb.Job, steps []*pb.StepPoint) {
	if k.Recorder != nil {
		k.check(k.Recorder.Update(j, steps))
	}
}

// Describe fetches the description of a job's network and data from the cluster, and stores it in the run. For a job
// that has succeeded, the description includes the analysis of the model's predictions.
func (k *Log) Describe(ctx context.Context, c *client.Client, id string) {
	if k.Recorder == nil || k.examinesLater {
		return
	}
	if d, err := c.Describe(ctx, id); err == nil { // Ignore the error: the run is still useful without a description.
		k.check(k.Recorder.Describe(d))
	}
}

// Interrupt finishes the recording of a training run after Ctrl-C. It works even though ctx is already cancelled.
// Unless the job has failed, the run is recorded as interrupted, even if the cluster reports the job as cancelled.
func (k *Log) Interrupt(ctx context.Context, c *client.Client, j *pb.Job) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), connect.AnswerPatience)
	defer cancel()
	if j.GetState() != pb.JobState_JOB_STATE_FAILED && j != nil {
		j = proto.CloneOf(j)
		// The recorder marks a job that is still running at the end as interrupted.
		j.State, j.Reason, j.EndedAt = pb.JobState_JOB_STATE_RUNNING, "", nil
	}
	k.End(ctx, c, j, "")
}

// AdviseIfKilled records how to continue the training if this process is killed.
func (k *Log) AdviseIfKilled(advice string) {
	if k.Recorder != nil {
		k.Recorder.AdviseIfKilled(advice)
	}
}

// Explain copies the error with which a command ends into the run with the given id, so that the web UI shows the same
// cause and advice as the terminal. The run must have ended. Explain does nothing if the error is nil or the id is empty.
func (f Folder) Explain(id string, failure error) {
	s, ok, _ := f.Store() // If there is no store, Keep has warned already.
	if !ok || id == "" || failure == nil {
		return
	}

	const stopped = "the command was interrupted by Ctrl-C or another signal"
	cause, advice := usererr.Split(failure)
	if interruption, ok := errors.AsType[usererr.Interruption](failure); ok {
		cause, advice = stopped, interruption.Error()
	} else if errors.Is(failure, context.Canceled) {
		cause = stopped
	}
	// Ignore the error: the run may have been removed because it never got a job, and the user sees the failure anyway.
	_ = s.Explain(id, cause, strings.ReplaceAll(advice, "\n  ", "\n"))
}

// SetNewValues adds the score on new values to the run with the given id, which must have ended. It does nothing if n is
// nil or the id is empty.
func (f Folder) SetNewValues(id string, n *jobjson.NewValues, warn io.Writer) {
	s, ok, _ := f.Store() // If there is no store, Keep has warned already.
	if !ok || id == "" || n == nil {
		return
	}
	if err := s.SetNewValues(id, n); err != nil {
		fmt.Fprintf(warn, "lockstep: warning: could not record the score on new values in run %s: %v\n", id, err)
	}
}

// End finishes the run. It records the job's final state, its event log and the path of its model.
func (k *Log) End(ctx context.Context, c *client.Client, j *pb.Job, model string) {
	if k.Recorder == nil {
		return
	}
	var events []*pb.Event
	if j != nil { // Errors are ignored below, because the run is still useful without its events.
		k.Update(j, nil)
		k.Describe(ctx, c, j.GetId())
		_ = c.Logs(ctx, j.GetId(), false, func(e *pb.Event) error {
			events = append(events, e)
			return nil
		})
	}
	if path, err := filepath.Abs(model); err == nil && model != "" && !remote.Is(model) {
		model = path
	}
	if err := k.Recorder.Close(events, model); err != nil {
		fmt.Fprintf(k.warn, "lockstep: warning: the record of this run is incomplete: %v\n", err)
	}
}
