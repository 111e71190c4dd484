package training

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/app/pipe"
	"github.com/lockstep-ml/lockstep/internal/app/resume"
	"github.com/lockstep-ml/lockstep/internal/app/runlog"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// NoCheckpoints is the value of --checkpoint-dir that keeps none.
const NoCheckpoints = "none"

// Resumption lets a training outlive its command.
type Resumption struct {
	Dir   string // --checkpoint-dir
	Fresh bool
	// SaveLast is for a script, which cannot use a model that is rescued after an interruption, and repeats its call instead.
	SaveLast bool
	// Draining is called when the workers begin to save after an interruption. They are killed if the context that it returns ends.
	Draining func(context.Context) (context.Context, context.CancelFunc)

	kept    *resume.Training // nil if the training cannot be continued
	earlier []string         // see resume.Training.EarlierJobs
	trouble error            // why it cannot, unless the user wants that
	from    int64            // the step from which this command continues
}

// identify returns the store of interrupted trainings, and the job as it is known there.
func (r *Resumption) identify(ctx context.Context, file *jobfile.File, runs runlog.Folder, spec *job.Spec, root string, warn io.Writer) (s resume.Store, n *resume.Successor, err error) {
	s.Say = func(text string) { pipe.Notify(warn, "%s", text) }
	if r.Dir == "" {
		s.Dir, err = resume.DefaultDir()
	} else {
		s.Dir, err = filepath.Abs(r.Dir)
	}
	if err != nil {
		return s, nil, err
	}
	n = &resume.Successor{Job: resume.Job{Spec: string(spec.Canonical()), Edition: spec.Edition}, Spec: spec, Root: root, Reader: file.Reader}
	if n.Job.Source, err = filepath.Abs(file.Path); err != nil {
		return s, nil, err
	}
	n.Written = writtenJob(file, spec)
	n.Job.Command = commandDigest(file, n.Written)
	n.Runs, _, _ = runs.Store() // without a folder, no run is found
	n.Job.Files, err = prepare.Digests(ctx, spec, root)
	return s, n, err
}

// writtenJob returns the job of a file before it was completed to spec, or spec if the file cannot be read again.
func writtenJob(file *jobfile.File, spec *job.Spec) *job.Spec {
	if info, err := os.Stat(file.Path); err == nil && !info.IsDir() && !info.Mode().IsRegular() { // a pipe would block
		return spec
	}

	written, _, err := file.Decode()
	if err != nil {
		return spec
	}
	return written
}

// commandDigest identifies what the user wrote. Overrides may hold credentials, so they are not stored.
func commandDigest(file *jobfile.File, written *job.Spec) string {
	parts := append([]string{string(written.Canonical())}, file.Overrides...)
	if file.IsData() {
		parts = append(parts, file.Auto.Model)
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}

// open finds the interrupted training of a job, or begins one. If no checkpoints can be kept, began warns.
func (r *Resumption) open(ctx context.Context, file *jobfile.File, runs runlog.Folder, spec *job.Spec, root string, warn io.Writer) error {
	if r.Dir == NoCheckpoints {
		return nil
	}
	store, next, err := r.identify(ctx, file, runs, spec, root, warn)
	if err == nil {
		if err := r.find(ctx, store, next); err != nil {
			return usererr.Hint(fmt.Errorf("continue the interrupted training: %w", err), "with --checkpoint-dir DIR, training starts from the beginning and saves elsewhere")
		}
		store.Tidy(time.Now())
	}
	if r.kept != nil {
		r.from = r.kept.Step()
		store.Say(fmt.Sprintf("continuing the interrupted training from step %d of %d; %s starts from the beginning",
			r.from, r.kept.Steps, pipe.Phrase(warn, "--fresh", "fresh=True")))
		return nil
	}
	if err == nil {
		r.kept, err = store.Create(spec.Name, next.Job)
	}
	r.trouble = err // if the data are the cause, the coordinator explains it better
	return ctx.Err()
}

// find sets kept if there is a training to continue. With --fresh, it removes all those of the same job instead.
func (r *Resumption) find(ctx context.Context, store resume.Store, next *resume.Successor) (err error) {
	if r.Fresh {
		for r.kept, err = store.Find(ctx, next.Job); r.kept != nil; r.kept, err = store.Find(ctx, next.Job) {
			if err := r.kept.Remove(); err != nil {
				return err
			}
		}
	} else if r.kept, err = store.Continue(ctx, next); r.kept != nil {
		if r.earlier, err = r.kept.EarlierJobs(); err != nil {
			return errors.Join(err, r.kept.Release())
		}
	} else if err == nil {
		store.MentionChanged(next, func(jobFile string) string { return r.ways(jobFile, next) })
	}
	if errors.Is(err, resume.ErrRunning) {
		store.Say(err.Error() + "; this one starts from the beginning, with checkpoints of its own")
		return nil
	}
	return err
}

// ways returns the commands that keep the work of a training, whose job is in a file, although next does not continue it.
func (r *Resumption) ways(jobFile string, next *resume.Successor) string {
	command := "lockstep train " + remedy.ShellWord(jobFile) + " --data-root " + remedy.ShellWord(next.Root)
	if r.Dir != "" {
		command += " --checkpoint-dir " + remedy.ShellWord(r.Dir)
	}
	weights, _ := filepath.Abs(next.Spec.Name + "-unfinished.safetensors") // identify has found the working directory
	return fmt.Sprintf("finish it as it was with `%s`,\n  or add `--unfinished --out %s` to that, and start the changed job from its weights with %s",
		command, remedy.ShellWord(filepath.Base(weights)), remedy.Set("start.weights", weights))
}

// configure returns a cluster whose workers continue the training, and save into its folder.
func (r *Resumption) configure(c localcluster.Config) localcluster.Config {
	if r.kept != nil {
		c.Checkpoints, c.ContinueFrom = r.kept.Workers(), r.kept.Checkpoint()
	}
	if r.kept != nil && r.SaveLast {
		c.WorkerArgs = append(slices.Clip(c.WorkerArgs), "--save-last")
	}
	for _, file := range r.earlier {
		c.WorkerArgs = append(slices.Clip(c.WorkerArgs), "--continue-job", file)
	}
	return c
}

// run returns the id of the run that has recorded the training so far, or "".
func (r *Resumption) run() string {
	if r.kept == nil {
		return ""
	}
	return r.kept.Run
}

// began records what the next command needs if this one is killed.
func (r *Resumption) began(ctx context.Context, c *runner.Conn, reader job.Reader, id, run string, warn io.Writer) error {
	if r.trouble != nil {
		display.Warn(warn, fmt.Sprintf("lockstep: warning: this training cannot be continued if it is interrupted: %v; name a folder with --checkpoint-dir", r.trouble))
	}
	if r.kept == nil {
		return nil
	}
	j, err := c.Job(ctx, id)
	if err != nil {
		return err
	}
	r.kept.Cluster, r.kept.Run = c.Local.Dir(), run
	r.kept.StepsPerEpoch, r.kept.Steps = j.GetStepsPerEpoch(), (&runner.SpecCache{Reader: reader}).TotalSteps(j)
	r.kept.Runs(string(j.GetSpecYaml())) // with its mark, which the digest in a checkpoint covers
	if err := r.kept.Begin(); err != nil {
		display.Warn(warn, fmt.Sprint("lockstep: warning: ", err))
	}
	return nil
}

// check warns if the workers have refused the checkpoint, as they do if a file changed while it was read.
func (r *Resumption) check(warn io.Writer, points []*pb.StepPoint) {
	if len(points) > 0 && r.from > 0 && points[0].GetGlobalStep() <= r.from {
		r.from = 0
		display.Warn(warn, "lockstep: warning: the checkpoint does not fit the job and its data after all, so training has started from the beginning")
	}
}

// lacksLastStep reports whether a job has succeeded without a checkpoint of its last step, so that only its model has that work.
func (r *Resumption) lacksLastStep(j *pb.Job) bool {
	last := checkpoint.Cursor{Epoch: int(j.GetCursor().GetEpoch()), Step: int(j.GetCursor().GetStep())}
	return r.kept != nil && !r.SaveLast && j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED && !r.kept.HasSaved(last)
}

// close deletes the checkpoints of a training whose model is delivered. Otherwise it keeps the newest,
// and returns what the user can do with it, or "" if there is none.
func (r *Resumption) close(delivered bool, warn io.Writer) (advice string) {
	if r.kept == nil {
		return ""
	}
	end := r.kept.Close
	if r.kept.Cluster = ""; delivered { // the cluster has removed its directory, or keeps a model there
		end = r.kept.Remove
	} else {
		_ = r.kept.Save() // the record that is there will do
	}
	if err := end(); err != nil {
		display.Warn(warn, fmt.Sprintf("lockstep: warning: checkpoints in %s: %v", r.kept.Dir(), err))
	}
	if r.kept.Checkpoint() == "" {
		return ""
	}

	next := pipe.Phrase(warn, "the same command continues from there; add --unfinished to write the model so far, or --fresh to start from the beginning",
		"the same call continues from there; add unfinished=True for the weights so far, or fresh=True to start over")
	if r.Fresh {
		next = pipe.Phrase(warn, "without --fresh, ", "without fresh=True, ") + next
	}
	return fmt.Sprintf("step %d of %d is saved in %s\n  %s", r.kept.Step(), r.kept.Steps, r.kept.Dir(), next)
}

// drainOnInterrupt calls follow. If interrupt ends or the callback fails meanwhile, the workers finish their step and save it, and then
// the job is cancelled, so that follow sees every step. running must derive from interrupt, so that it does not notice Ctrl-C first.
func (r *Resumption) drainOnInterrupt(interrupt, running context.Context, c *runner.Conn, id string, follow func(context.Context)) {
	following, stop := context.WithCancel(context.WithoutCancel(running))
	defer stop()
	var draining sync.WaitGroup
	defer draining.Wait()
	followed := make(chan struct{})
	defer close(followed)
	draining.Go(func() {
		defer stop()
		select {
		case <-followed:
			return
		case <-running.Done():
		}
		if interrupt.Err() == nil && !errors.Is(context.Cause(running), errCallback) { // the cluster has failed
			return
		}
		patient, end := r.Draining(following)
		defer end()
		c.Local.Drain(patient)
		last, cancel := context.WithTimeout(patient, connect.AnswerPatience)
		defer cancel()
		_, _ = c.Cancel(last, id) // the run's record can do without the last steps
		select {
		case <-followed:
		case <-last.Done():
		}
	})
	follow(following)
}
