package cli

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// noRuns is the value of --runs that keeps none.
const noRuns = "none"

// runsFolder is the value of --runs: the folder in which runs are kept.
type runsFolder string

func (f *runsFolder) addFlag(flags *pflag.FlagSet) {
	flags.StringVar((*string)(f), "runs", "", "folder in which runs are recorded, or none (default: a folder of this user)")
}

// store returns the folder; ok is false if no runs are to be kept.
func (f runsFolder) store() (s runs.Store, ok bool, err error) {
	switch f {
	case noRuns:
		return s, false, nil
	case "":
		s.Dir, err = runs.DefaultDir()
		return s, err == nil, err
	}
	return runs.Store{Dir: string(f)}, true, nil
}

// runLog records a training. It never stops one: what goes wrong is a warning, said once.
type runLog struct {
	recorder *runs.Recorder // nil if nothing is recorded
	warn     io.Writer
	warned   bool
}

// keep begins to record a training of job name with the settings that --set gave. file is the
// job file; empty if it goes away.
func (f runsFolder) keep(name, file string, settings []string, warn io.Writer) *runLog {
	k := &runLog{warn: warn}
	s, ok, err := f.store()
	if ok {
		if path, err := filepath.Abs(file); err == nil && file != "" {
			file = path
		}
		k.recorder, err = s.Begin(runs.Run{ID: name + time.Now().Format("-20060102-150405"), File: file, Settings: pathscope.RedactAll(settings), Machine: runs.ThisMachine()})
	}
	if err != nil {
		fmt.Fprintf(warn, "lockstep: warning: this run is not kept: %v\n", err)
	}
	return k
}

// resume goes on with the run of an interrupted training. It returns nil if there is no such run.
func (f runsFolder) resume(id string, warn io.Writer) *runLog {
	if s, ok, _ := f.store(); ok && id != "" {
		if recorder, err := s.Resume(id); err == nil { // otherwise a new run begins
			return &runLog{recorder: recorder, warn: warn}
		}
	}
	return nil
}

// id returns the name of the run, or "" if nothing is recorded.
func (k *runLog) id() string {
	if k.recorder == nil {
		return ""
	}
	return k.recorder.ID()
}

// check warns of the first failed write. Recording goes on: the next write makes up for it.
func (k *runLog) check(err error) {
	if err != nil && !k.warned {
		fmt.Fprintf(k.warn, "lockstep: warning: could not record this run; will try again: %v\n", err)
		k.warned = true
	}
}

func (k *runLog) update(j *pb.Job, steps []*pb.StepPoint) {
	if k.recorder != nil {
		k.check(k.recorder.Update(j, steps))
	}
}

// describe records the network and the data of a job and, if it has succeeded, how its model
// behaves.
func (k *runLog) describe(ctx context.Context, c *client.Client, id string) {
	if k.recorder == nil {
		return
	}
	if d, err := c.Describe(ctx, id); err == nil { // the run is worth keeping without
		k.check(k.recorder.Describe(d))
	}
}

// interrupt ends the run after Ctrl-C, which ctx has seen. To the cluster, its job may look cancelled.
func (k *runLog) interrupt(ctx context.Context, c *client.Client, j *pb.Job) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), answerPatience)
	defer cancel()
	if j.GetState() != pb.JobState_JOB_STATE_FAILED && j != nil {
		j = proto.CloneOf(j)
		j.State, j.Reason, j.EndedAt = pb.JobState_JOB_STATE_RUNNING, "", nil // the recorder calls that interrupted
	}
	k.end(ctx, c, j, "")
}

// end writes the end of a run, with the events of the job.
func (k *runLog) end(ctx context.Context, c *client.Client, j *pb.Job, model string) {
	if k.recorder == nil {
		return
	}
	var events []*pb.Event
	if j != nil { // without events the run is still worth keeping
		k.update(j, nil)
		k.describe(ctx, c, j.GetId())
		_ = c.Logs(ctx, j.GetId(), false, func(e *pb.Event) error {
			events = append(events, e)
			return nil
		})
	}
	if path, err := filepath.Abs(model); err == nil && model != "" && !remote.Is(model) {
		model = path
	}
	if err := k.recorder.Close(events, model); err != nil {
		fmt.Fprintf(k.warn, "lockstep: warning: the record of this run is incomplete: %v\n", err)
	}
}
