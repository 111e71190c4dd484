package training

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/history/resume"
	"github.com/lockstep-ml/lockstep/internal/history/runlog"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// NoCheckpoints is the value of --checkpoint-dir that disables checkpoints.
const NoCheckpoints = "none"

// Resumption keeps checkpoints on disk, so that repeating a command resumes an interrupted training.
type Resumption struct {
	Dir   string // the value of --checkpoint-dir
	Fresh bool
	// SaveLast makes the workers also save a checkpoint after the last step. It is meant for Python scripts. A script
	// that is interrupted just after training cannot pick up the model file by hand. It is run again instead, and then
	// resumes from that checkpoint.
	SaveLast bool
	// Draining is called after an interruption, when the workers start to finish their step and save a checkpoint. If
	// the context that it returns is cancelled, the workers are killed.
	Draining func(context.Context) (context.Context, context.CancelFunc)

	kept     *resume.Training // kept is the folder that holds this training's checkpoints. It is nil if none are kept.
	earlier  []string         // earlier lists files with earlier versions of the job, whose checkpoints the workers may resume from.
	storeErr error            // storeErr is the reason why no checkpoints are kept. It is nil if the user disabled them.
	from     int64            // from is the step from which this command resumes, or 0.
}

// identify returns the store of interrupted trainings, and the description by which the current job is looked up in
// that store.
func (r *Resumption) identify(ctx context.Context, file *jobfile.File, runs runlog.Folder, given *jobfile.Job, warn io.Writer) (s resume.Store, n *resume.Successor, err error) {
	spec, root := given.Spec, given.Root
	s.Say = func(text string) { pipe.Notify(warn, "%s", text) }
	if r.Dir == "" {
		s.Dir, err = resume.DefaultDir()
	} else {
		s.Dir, err = filepath.Abs(r.Dir)
	}
	if err != nil {
		return s, nil, err
	}
	n = &resume.Successor{Job: resume.Job{Spec: string(spec.Canonical()), Edition: spec.Edition}, Spec: spec, Root: root, Reader: file.Reader, Resolve: given.Resolve}
	if n.Job.Source, err = filepath.Abs(file.Path); err != nil {
		return s, nil, err
	}
	n.Written = file.Written
	n.Job.Command = commandDigest(file, n.Written)
	n.Runs, _, _ = runs.Store() // Ignore the error: without a run history, no earlier run is found.
	n.Job.Files, err = prepare.Digests(ctx, spec, root)
	return s, n, err
}

// commandDigest returns a hash of the job and overrides as the user wrote them. Only the hash is stored, because
// overrides may contain credentials.
func commandDigest(file *jobfile.File, written *job.Spec) string {
	parts := append([]string{string(written.Canonical())}, file.Overrides...)
	if file.IsData() {
		parts = append(parts, file.Auto.Model)
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}

// open finds the job's interrupted training, or creates the folder for a new one. Being unable to keep checkpoints is
// not an error. recordSubmission warns about it later.
func (r *Resumption) open(ctx context.Context, file *jobfile.File, runs runlog.Folder, given *jobfile.Job, warn io.Writer) error {
	if r.Dir == NoCheckpoints {
		return nil
	}
	store, next, err := r.identify(ctx, file, runs, given, warn)
	if err == nil {
		if err := r.find(ctx, store, next); err != nil {
			return usererr.Hint(fmt.Errorf("cannot continue the interrupted training: %w", err),
				"to train from the beginning instead, choose another folder for checkpoints with --checkpoint-dir DIR")
		}
		store.Tidy()
	}
	if r.kept != nil {
		r.from = r.kept.Step()
		store.Say(fmt.Sprintf("continuing the interrupted training from step %d of %d; %s starts from the beginning",
			r.from, r.kept.Steps, pipe.Phrase(warn, "--fresh", "fresh=True")))
		return nil
	}
	if err == nil {
		r.kept, err = store.Create(given.Spec.Name, next.Job)
	}
	// Postpone the warning. If the job's data is the cause, the coordinator gives a better error on submission.
	r.storeErr = err
	return ctx.Err()
}

// find looks for an interrupted training to resume, and stores it in r.kept. With --fresh, it deletes all interrupted
// trainings of the job instead.
func (r *Resumption) find(ctx context.Context, store resume.Store, next *resume.Successor) (err error) {
	if r.Fresh {
		for r.kept, err = store.Find(ctx, next.Job); r.kept != nil; r.kept, err = store.Find(ctx, next.Job) {
			if err := r.kept.Remove(); err != nil {
				return err
			}
		}
	} else {
		r.kept, err = store.Continue(ctx, next)
		if r.kept != nil {
			if r.earlier, err = r.kept.EarlierJobs(); err != nil {
				return errors.Join(err, r.kept.Release())
			}
		} else if err == nil {
			store.MentionChanged(next, func(jobFile string) string { return r.salvageAdvice(jobFile, next) })
		}
	}
	if errors.Is(err, resume.ErrRunning) {
		store.Say(err.Error() + "; this one starts from the beginning, with checkpoints of its own")
		return nil
	}
	return err
}

// salvageAdvice returns advice for the user when the current job cannot resume an interrupted training. The advice
// lists the commands that keep that training's progress. The first argument is the path of a file with the training's
// original job.
func (r *Resumption) salvageAdvice(jobFile string, next *resume.Successor) string {
	command := "lockstep train " + remedy.ShellWord(jobFile) + " --data-root " + remedy.ShellWord(next.Root)
	if r.Dir != "" {
		command += " --checkpoint-dir " + remedy.ShellWord(r.Dir)
	}
	// Abs cannot fail, because identify has already determined the working directory.
	weights, _ := filepath.Abs(next.Spec.Name + "-unfinished.safetensors")
	return fmt.Sprintf("finish it as it was with `%s`,\n  or add `--unfinished --out %s` to that, and start the changed job from its weights with %s",
		command, remedy.ShellWord(filepath.Base(weights)), remedy.Set("start.weights", weights))
}

// configure returns the local cluster's configuration, adjusted so that the workers resume from the training's
// checkpoint and save new checkpoints in its folder.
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

// run returns the id of the interrupted training's entry in the run history, or "" if there is none.
func (r *Resumption) run() string {
	if r.kept == nil {
		return ""
	}
	return r.kept.Run
}

// recordSubmission is called after the job has been submitted. It saves the information that the next command needs to
// resume the training if this command is killed.
func (r *Resumption) recordSubmission(ctx context.Context, c *runner.Conn, reader job.Reader, id, run string, warn io.Writer) error {
	if r.storeErr != nil {
		display.Warn(warn, fmt.Sprintf("lockstep: warning: this training cannot be continued if it is interrupted: %v; name a folder with --checkpoint-dir", r.storeErr))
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
	resolved, err := reader.DecodeResolved(id, j.GetSpecYaml())
	if err != nil {
		return err
	}
	r.kept.Runs(resolved)
	if err := r.kept.Begin(); err != nil {
		display.Warn(warn, fmt.Sprint("lockstep: warning: ", err))
	}
	return nil
}

// check warns if the job's first reported step shows that the workers rejected the checkpoint and started over. They do
// that if a data file changed while it was being read.
func (r *Resumption) check(warn io.Writer, points []*pb.StepPoint) {
	if len(points) > 0 && r.from > 0 && points[0].GetGlobalStep() <= r.from {
		r.from = 0
		display.Warn(warn, "lockstep: warning: training has started from the beginning, because the saved checkpoint does not match "+
			"this job and its data")
	}
}

// lacksLastStep reports whether a job has succeeded but has no checkpoint of its last step. The final weights then
// exist only in the job's model.
func (r *Resumption) lacksLastStep(j *pb.Job) bool {
	last := checkpoint.Cursor{Epoch: int(j.GetCursor().GetEpoch()), Step: int(j.GetCursor().GetStep())}
	return r.kept != nil && !r.SaveLast && j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED && !r.kept.HasSaved(last)
}

// close is called when the command no longer needs its checkpoints. If the user has received the model, it deletes
// them. Otherwise it keeps the newest checkpoint, and returns advice on how to resume from it. The advice is "" if
// there is no checkpoint.
func (r *Resumption) close(delivered bool, warn io.Writer) (advice string) {
	if r.kept == nil {
		return ""
	}
	end := r.kept.Close
	// Forget the cluster's directory, so that it is not cleaned up later. The cluster has either removed it or kept it
	// to rescue a model.
	r.kept.Cluster = ""
	if delivered {
		end = r.kept.Remove
	} else {
		_ = r.kept.Save() // Ignore the error: the record that is already on disk is good enough.
	}
	if err := end(); err != nil {
		display.Warn(warn, fmt.Sprintf("lockstep: warning: could not update the checkpoint folder %s: %v", r.kept.Dir(), err))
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

// adviceIfKilled returns advice on how to resume the training if this process is killed. Unlike the advice of close,
// it must hold for any step.
func (r *Resumption) adviceIfKilled(warn io.Writer) string {
	advice := pipe.Phrase(warn, "the same command", "the same call") + " continues from the newest checkpoint, if one was saved"
	if r.Fresh {
		return pipe.Phrase(warn, "without --fresh, ", "without fresh=True, ") + advice
	}
	return advice
}

// drainOnInterrupt runs the given function, which watches the job, and handles an interruption gracefully. If the first
// context is cancelled or a client callback fails, the workers first finish their step and save a checkpoint. Only then
// is the job cancelled, so that the watching function sees every step.
//
// The second context must be derived from the first, so that Ctrl-C never cancels it earlier than the first.
func (r *Resumption) drainOnInterrupt(interrupt, running context.Context, c *runner.Conn, id string, follow func(context.Context)) {
	// Detach the watch from cancellation, so that it keeps receiving steps while the workers drain.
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
		if interrupt.Err() == nil && !errors.Is(context.Cause(running), errCallback) {
			// The context was cancelled because the cluster failed, so there is nothing to drain.
			return
		}
		patient, end := r.Draining(following)
		defer end()
		c.Local.Drain(patient)
		last, cancel := context.WithTimeout(patient, connect.AnswerPatience)
		defer cancel()
		_, _ = c.Cancel(last, id) // Ignore the error: at worst, the run history misses the last steps.
		select {
		case <-followed:
		case <-last.Done():
		}
	})
	follow(following)
}
