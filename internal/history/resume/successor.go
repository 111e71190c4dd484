package resume

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/jobtext"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Successor is the job of the current command. It may resume an interrupted training, even one that began with
// different settings.
type Successor struct {
	Job    Job
	Spec   *job.Spec
	Root   string // Root is the directory against which relative data paths are resolved.
	Reader job.Reader
	// Written is the job as the user wrote it, before automatic settings were filled in and pretrained models were
	// pinned.
	Written *job.Spec
	// Resolve, if not nil, resolves Spec. It lets the command share that work, instead of resolving the job again.
	Resolve func(context.Context) (*prepare.Job, error)
	// Runs is the run history, which may hold the resolved job of an interrupted training.
	Runs runs.Store

	resolved *prepare.Job     // resolved is the job with its data and all defaults. It is computed on first use.
	refused  map[string]error // refused holds the reason why each training could not be resumed, by the training's folder.
}

// current returns the current job, resolved and with its data.
func (n *Successor) current(ctx context.Context) (_ *prepare.Job, err error) {
	if n.resolved != nil {
		return n.resolved, nil
	}

	spec := n.Spec
	if n.Resolve != nil {
		j, err := n.Resolve(ctx)
		if err != nil {
			return nil, err
		}
		spec = j.Spec
	}
	n.resolved, err = n.prepare(ctx, spec)
	return n.resolved, err
}

// prepare reads a job's data, and resolves the job unless it is resolved, as a coordinator does on submission.
func (n *Successor) prepare(ctx context.Context, spec *job.Spec) (*prepare.Job, error) {
	j, err := prepare.Outline(ctx, spec, n.Root)
	if err == nil && j.Start != nil {
		j.Spec.PinWeights(j.Start.SHA256)
	}
	return j, err
}

func (n *Successor) decode(t *Training, text string) (*job.Spec, error) {
	return n.Reader.Decode(t.path(jobFile), []byte(text), nil)
}

// earlier returns the resolved job of an interrupted training. If the previous process was killed before it recorded
// that job, earlier resolves it again.
func (n *Successor) earlier(ctx context.Context, t *Training) (job.Resolved, error) {
	if len(t.Resolved) == 0 {
		spec, err := n.decode(t, t.Job.Spec)
		if err != nil {
			return job.Resolved{}, err
		}
		j, err := n.prepare(ctx, spec)
		if err != nil {
			return job.Resolved{}, err
		}
		t.runsText(string(j.Spec.Text()))
	}
	return n.Reader.DecodeResolved(t.path(jobFile), []byte(t.Resolved[len(t.Resolved)-1]))
}

// takeOver lets the current job continue an interrupted training, which the caller has locked. It returns an error
// instead if the current job would have computed the finished steps differently.
//
// The callback finds and verifies the checkpoint. That is slow, so it is called only after the two jobs' fields have
// been found compatible.
func (n *Successor) takeOver(ctx context.Context, t *Training, collect func() error) (err error) {
	next, err := n.current(ctx)
	if err != nil {
		return err
	}
	earlier, err := n.earlier(ctx, t)
	if err != nil {
		return err
	}
	spec := earlier.Spec()
	if err := prepare.CheckEditedFields(resolve.ChangedFields(spec, next.Spec)); err != nil {
		return err
	}
	old, err := prepare.FitOutline(earlier, n.Root, manifestsOf(next))
	if err == nil {
		err = collect()
	}
	if err == nil {
		err = prepare.CheckEditedSteps(old, next, t.at, n.Reader.Kinds.Recipes)
	}
	if err != nil {
		return err
	}
	// The edit may have changed the job's length. A refit on all data doubles the number of steps.
	if len(resolve.ChangedFields(spec, next.Spec)) > 0 {
		steps, _ := next.Length()
		t.Steps = int64(steps)
		if next.Refit != nil {
			t.Steps *= 2
		}
	}
	t.Job.Spec, t.Job.Command = n.Job.Spec, n.Job.Command
	t.takenOver = true
	t.runsText(string(next.Spec.Text()))
	return nil
}

func manifestsOf(j *prepare.Job) dataset.Manifests {
	m := dataset.Manifests{Train: j.Train.Manifest}
	if j.Test != nil {
		m.Test = j.Test.Manifest
	}
	if j.Validation != nil {
		m.Validation = j.Validation.Manifest
	}
	return m
}

// Runs records that the training runs the given job from now on.
func (t *Training) Runs(resolved job.Resolved) { t.runsText(string(resolved.Text())) }

// runsText is like Runs, for the job's exact text. The digest in a checkpoint covers that text, with its comments.
func (t *Training) runsText(resolved string) {
	// Forget the earlier versions of the job, because the workers would reject their checkpoints. The exception is a
	// training that an edited job has taken over, for which those checkpoints are known to be valid.
	if !t.takenOver {
		t.Resolved = nil
	}
	t.Resolved = append(slices.DeleteFunc(t.Resolved, func(r string) bool { return r == resolved }), resolved)
}

// EarlierJobs writes the earlier versions of the training's job to files, and returns their paths. The workers need
// these files to accept a checkpoint that was saved under one of those versions.
func (t *Training) EarlierJobs() (files []string, err error) {
	if !t.takenOver {
		return nil, nil
	}
	err = os.MkdirAll(t.Workers(), 0o700)
	for i, text := range t.Resolved {
		files = append(files, filepath.Join(t.Workers(), fmt.Sprintf("job-%d.yaml", i)))
		err = errors.Join(err, os.WriteFile(files[i], []byte(text), 0o600))
	}
	return files, err
}

// Continue returns the interrupted training that the job should resume, or nil if there is none. It prefers a training
// of the identical job. Otherwise it takes the most recent training of the same command whose finished steps are not
// affected by the job's changes. The caller must close the result.
func (s Store) Continue(ctx context.Context, n *Successor) (*Training, error) {
	t, err := s.Find(ctx, n.Job)
	if t == nil && err == nil {
		t, err = s.find(ctx, n.Job, func(t *Training) bool { return n.repeats(ctx, t) })
	}
	if t != nil && (t.ofOtherRelease() || t.Job.Spec != n.Job.Spec) {
		return s.continueInherited(ctx, n, t)
	}

	if t != nil && (len(t.Resolved) > 1 || n.Spec.Workers.Min > 1) {
		// The checkpoint may have been saved under an earlier version of the job, or with a different number of workers.
		// Ignore the error: the workers then decide whether the checkpoint matches.
		_ = n.takeOver(ctx, t, func() error { return nil })
	}
	if t != nil || err != nil {
		return t, err
	}
	// There is no training of this exact job, so look for one that the edited job can take over.
	n.refused = map[string]error{}
	for _, t := range s.list() {
		if !maps.Equal(t.Job.Files, n.Job.Files) || !n.sameCall(t) || t.claim() != nil {
			continue
		}
		old := t.Job
		if t.ofOtherRelease() {
			err = n.inheritChanged(ctx, t)
		} else {
			err = n.takeOver(ctx, t, func() error { return t.recover(ctx) })
		}
		if err == nil && t.Checkpoint() != "" {
			s.Say(n.Job.changes(old) + ", but that does not affect the finished steps")
			s.noteDifferences(t)
			if n.Job.Source != t.path(jobFile) {
				t.Job.Source = n.Job.Source
			}
			_ = os.Remove(t.path(jobFile)) // Ignore the error: the file may not exist.
			return t, nil
		}
		n.refused[t.dir] = err
		if err := errors.Join(t.lock.Close(), ctx.Err()); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// sameCall reports whether the current job comes from the same command as a training. That is the case if it has the
// same source file. Python writes each job into a new folder, so a job also matches if it has the same name and
// settings, apart from those that control where it runs.
func (n *Successor) sameCall(t *Training) bool {
	if t.Job.Source == n.Job.Source {
		return true
	}
	old, err := n.decode(t, t.Job.Spec)
	return err == nil && old.Name == n.Spec.Name && len(resolve.ChangedFields(old, n.Spec)) == 0
}

// MentionChanged explains to the user why the most recent interrupted training from the same job file or table is not
// resumed. Each training is mentioned only once. The callback receives the path of a file with the training's original
// job, and returns advice on how to keep that training's progress.
func (s Store) MentionChanged(n *Successor, ways func(jobFile string) string) {
	if n.Job.ofFit() {
		s.mentionModule(n)
	}

	for _, t := range s.list() {
		if t.Job.Source != n.Job.Source || t.Job.same(n.Job) || t.has(mentionedFile) || t.claim() != nil {
			continue
		}
		why, advice := n.Job.changes(t.Job), ""
		if err := n.refused[t.dir]; err != nil {
			why += ": " + err.Error()
		}
		switch {
		case !maps.Equal(t.Job.Files, n.Job.Files) || os.WriteFile(t.path(jobFile), t.jobText(), 0o600) != nil:
			advice = "restore the job and its files, then run train to continue it, or add --unfinished to write its current model for use in start.weights"
		default:
			advice = ways(t.path(jobFile))
		}
		s.Say(fmt.Sprintf("starting from the beginning, and not from the interrupted training of %s: %s\n  its checkpoint stays in %s; to keep that work, press Ctrl-C:\n  %s",
			filepath.Base(n.Job.Source), why, t.dir, advice))
		// Ignore the errors: at worst, the message is printed again next time.
		_, _ = os.WriteFile(t.path(mentionedFile), nil, 0o600), t.lock.Close()
		return
	}
}

// jobText returns a training's job as a file that continues the training in every release.
func (t *Training) jobText() []byte {
	if len(t.Resolved) > 0 {
		unmarked := defaults.Mark{Version: defaults.Release07, Resolved: true} // Releases up to 0.7 wrote no mark.
		return jobtext.File(unmarked.AddTo([]byte(t.Resolved[len(t.Resolved)-1])))
	}
	return jobtext.Portable([]byte(t.Job.Spec))
}
