package resume

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/jobtext"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// Successor is a job that may continue a training which began with other settings.
type Successor struct {
	Job    Job
	Spec   *job.Spec
	Root   string // of its data
	Reader job.Reader
	// Written is the job before it was completed and pinned.
	Written *job.Spec
	// Runs may have the run of a training.
	Runs runs.Store

	resolved *prepare.Job     // nil until it is needed
	refused  map[string]error // by the folder of a training
}

// resolve reads the data of a job, and completes it as a coordinator does.
func (n *Successor) resolve(ctx context.Context, spec *job.Spec) (*prepare.Job, error) {
	j, err := prepare.Outline(ctx, spec, n.Root)
	if err == nil && j.Start != nil {
		j.Spec.PinWeights(j.Start.SHA256)
	}
	return j, err
}

func (n *Successor) decode(t *Training, text string) (*job.Spec, error) {
	return n.Reader.Decode(t.path(jobFile), []byte(text), nil)
}

// earlier returns the resolved job of a training. Its owner may have been killed before it recorded that.
func (n *Successor) earlier(ctx context.Context, t *Training) (*job.Spec, error) {
	if len(t.Resolved) == 0 {
		spec, err := n.decode(t, t.Job.Spec)
		if err != nil {
			return nil, err
		}
		j, err := n.resolve(ctx, draft.WithRecord(spec, defaults.Record{Mark: defaults.Of(n.Spec).Mark}))
		if err != nil {
			return nil, err
		}
		t.Resolved = []string{string(resolve.Text(j.Spec))}
	}
	return n.decode(t, t.Resolved[len(t.Resolved)-1])
}

// takeOver makes a claimed training that of n, or returns why its finished steps are not those of n.
// It verifies the checkpoint, which takes long, only if the fields of the jobs leave a chance.
func (n *Successor) takeOver(ctx context.Context, t *Training, collect func() error) (err error) {
	if n.resolved == nil {
		if n.resolved, err = n.resolve(ctx, n.Spec); err != nil {
			return err
		}
	}
	next := n.resolved
	spec, err := n.earlier(ctx, t)
	if err != nil {
		return err
	}
	if err := otherFields(spec, next.Spec); err != nil {
		return err
	}
	old, err := prepare.FitOutline(spec, n.Root, manifestsOf(next))
	if err == nil {
		err = collect()
	}
	if err == nil {
		err = sameSteps(old, next, t.at, n.Reader.Kinds.Recipes)
	}
	if err != nil {
		return err
	}
	if len(changedFields(spec, next.Spec)) > 0 {
		steps, _ := next.Length()
		if t.Steps = int64(steps); next.Refit != nil {
			t.Steps *= 2
		}
	}
	t.Job.Spec, t.Job.Command = n.Job.Spec, n.Job.Command
	t.takenOver = true
	t.Runs(string(resolve.Text(next.Spec)))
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

// Runs records the resolved job with which the training goes on.
func (t *Training) Runs(resolved string) {
	if !t.takenOver { // the workers accept no checkpoint of another one
		t.Resolved = nil
	}
	t.Resolved = append(slices.DeleteFunc(t.Resolved, func(r string) bool { return r == resolved }), resolved)
}

// EarlierJobs writes the resolved jobs whose checkpoint the workers may continue, besides their own, and returns the files.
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

// Continue returns the interrupted training that a job continues, or nil: its own, or else the most recent one
// of the same call whose finished steps it leaves as they are. The caller must close it.
func (s Store) Continue(ctx context.Context, n *Successor) (*Training, error) {
	t, err := s.Find(ctx, n.Job)
	if t == nil && err == nil {
		t, err = s.find(ctx, n.Job, func(t *Training) bool { return n.repeats(ctx, t) })
	}
	if t != nil && n.changesVersion(t) {
		return s.continueInVersion(ctx, n, t)
	}
	if t != nil && t.ofOtherRelease() {
		return s.continueInherited(ctx, n, t)
	}

	if t != nil && (len(t.Resolved) > 1 || n.Spec.Workers.Min > 1) { // its checkpoint may be of another job, or of other workers
		_ = n.takeOver(ctx, t, func() error { return nil }) // otherwise the workers decide
	}
	if t != nil || err != nil {
		return t, err
	}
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
			s.Say(n.Job.changes(old) + ", which leaves the finished steps as they are")
			s.noteDifferences(t)
			if n.Job.Source != t.path(jobFile) {
				t.Job.Source = n.Job.Source
			}
			_ = os.Remove(t.path(jobFile)) // it may be absent
			return t, nil
		}
		n.refused[t.dir] = err
		if err := errors.Join(t.lock.Close(), ctx.Err()); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// sameCall reports whether n has the source of a training, or its name and all settings but their placement.
// Python writes the job of each call into a new folder.
func (n *Successor) sameCall(t *Training) bool {
	if t.Job.Source == n.Job.Source {
		return true
	}
	old, err := n.decode(t, t.Job.Spec)
	return err == nil && old.Name == n.Spec.Name && len(changedFields(old, n.Spec)) == 0
}

// MentionChanged says, once, why the last interrupted training of the same source is not continued. ways returns
// how to keep its work, given a file with its job.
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
			advice = "with the job and its files as they were, train continues it, and --unfinished writes its model so far, which start.weights takes"
		default:
			advice = ways(t.path(jobFile))
		}
		s.Say(fmt.Sprintf("starting from the beginning, and not from the interrupted training of %s: %s\n  its checkpoint stays in %s for %d days; to keep that work, press Ctrl-C:\n  %s",
			filepath.Base(n.Job.Source), why, t.dir, maxAge/(24*time.Hour), advice))
		_, _ = os.WriteFile(t.path(mentionedFile), nil, 0o600), t.lock.Close() // at worst it is mentioned again
		return
	}
}

// jobText returns a job file that gets the defaults of the training again.
func (t *Training) jobText() []byte {
	var mark defaults.Mark
	if n := len(t.Resolved); n > 0 {
		mark.Version = defaults.MarkOf([]byte(t.Resolved[n-1])).Version
	}
	return jobtext.File(mark.AddTo([]byte(t.Job.Spec)))
}
