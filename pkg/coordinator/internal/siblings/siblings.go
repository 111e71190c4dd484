// Package siblings lets the coordinator of a temporary cluster continue the jobs of other temporary clusters.
//
// Every `lockstep run` has a coordinator with a data directory of its own. The directories of the other launches in the
// same folder are its siblings. Their coordinators may have stopped, may have been killed, or may still be running on
// other machines, and nothing here needs to know which:
//
//   - A coordinator writes only to its own directory. It publishes its jobs there, in a file that it replaces atomically,
//     before it deletes any checkpoint that the previous version of the file refers to (publish.go).
//   - When a job is submitted, the coordinator reads what its siblings have published. It picks the most advanced job
//     with the same settings and data, and copies that job's checkpoint or model. Such files never change, and are
//     verified by their hashes.
//
// Two launches that train the same job at the same time therefore each train a copy of their own.
package siblings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
	"syscall"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
)

// Sibling is the data directory of another coordinator. coordinator.Sibling documents its fields.
type Sibling struct {
	DataDir    string
	SameScript bool
}

// Finder finds jobs in the siblings of one coordinator. A nil Finder finds nothing.
type Finder struct {
	List func() []Sibling
	// Own returns the jobs of this coordinator.
	Own func() []*cluster.Job
	// Import copies files from a sibling's data directory into this coordinator's store.
	Import func(ctx context.Context, dataDir string, files []cluster.Blob) error
	// SameSettings reports whether two resolved jobs train the same model.
	SameSettings func(ctx context.Context, a, b []byte) bool
}

// found is a job of a sibling.
type found struct {
	Sibling
	*cluster.Job
}

// jobs returns the siblings' jobs that have a checkpoint or a model, the best first. It also returns a warning for each
// sibling that cannot be read.
func (f *Finder) jobs() (all []found, warnings []string) {
	if f == nil {
		return nil, nil
	}
	for _, sibling := range f.List() {
		jobs, err := Read(sibling.DataDir)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			warnings = append(warnings, fmt.Sprintf("warning: the jobs in %s cannot be continued: %v", sibling.DataDir, err))
		}
		for _, j := range jobs {
			if j.SavedSteps() > 0 && !j.Followed && sibling.offers(j) {
				all = append(all, found{sibling, j})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b found) int { return cmp.Compare(b.preference(), a.preference()) })
	return all, warnings
}

// preference ranks a job among those with the same settings and data. Normally the most advanced job is the best. If a
// script takes part in the training, the newest is, because the user may have changed the script and started over.
func (j found) preference() int64 {
	if j.Supervised || j.Fed {
		return j.SubmittedAt.UnixMilli()
	}
	return j.SavedSteps()
}

// offers reports whether a job of the sibling can stand in for a job with the same settings and data.
//
// That is not certain if a script takes part in the training. The jobs of a sweep may differ only in what their
// callbacks decide, or in the batches that their loaders send later.
func (s Sibling) offers(j *cluster.Job) bool { return s.SameScript || !j.Supervised && !j.Fed }

// Plans returns the plans for "machines: all" with which the siblings have trained the call with the given digest
// (cluster.Call.Digest), as jobs, the best first.
func (f *Finder) Plans(digest string) (jobs []*cluster.Job) {
	if digest == "" {
		return nil
	}
	all, _ := f.jobs() // Ignore the warnings, because Adopt reports them.
	for _, j := range all {
		if j.Call.Digest == digest && j.Call.Scale != "" {
			jobs = append(jobs, j.Job)
		}
	}
	return jobs
}

// Named yields the siblings' jobs with the given name that could be continued, the best first, each with its text.
func (f *Finder) Named(name string) iter.Seq2[*cluster.Job, []byte] {
	return func(yield func(*cluster.Job, []byte) bool) {
		all, _ := f.jobs() // Ignore the warnings and the errors, because Adopt reports them.
		for _, j := range all {
			if j.Name != name {
				continue
			}
			if text, err := j.spec(); err == nil && !yield(j.Job, text) {
				return
			}
		}
	}
}

// Adopt looks for a sibling's job that op can continue. If there is one, Adopt copies its files and sets op.Adopts. It
// adds its messages for the user to op.Notes.
//
// If paused is set, the client only wants to know about an unfinished job, and the job stays cancelled.
func (f *Finder) Adopt(ctx context.Context, op *cluster.Submit, paused bool) error {
	// A sibling that is still running deletes its checkpoint when it has a newer one, possibly while we copy it. It has
	// published the newer one by then, so look again instead of starting from the beginning.
	const maxAttempts = 5
	for attempt := 1; ; attempt++ {
		notes, err := f.tryAdopt(ctx, op, paused, attempt < maxAttempts)
		if !errors.Is(err, errVanished) {
			op.Notes = append(op.Notes, notes...)
			return err
		}
	}
}

// errVanished means that a sibling has deleted a file that it had published. The caller should read the siblings again.
var errVanished = errors.New("the file has been deleted")

// tryAdopt makes one attempt for Adopt, and returns the messages for the user. If a job's files have vanished, it returns
// errVanished if mayRetry is set, and otherwise goes on to the next job.
func (f *Finder) tryAdopt(ctx context.Context, op *cluster.Submit, paused, mayRetry bool) (notes []string, _ error) {
	all, notes := f.jobs()
	for _, j := range all {
		if !f.Suits(op, j.Job, paused) {
			continue
		}
		spec, err := j.spec()
		if err == nil && !f.sameSettings(ctx, op, j.Job, spec) {
			continue
		}

		portable := j.Portable()
		if err == nil {
			err = f.Import(ctx, j.DataDir, portable.Blobs())
		}
		switch {
		case err == nil:
			// Keep the earlier job file, because the checkpoint records under which one it was saved.
			op.Spec, op.Adopts = spec, &cluster.Adoption{Job: portable, Paused: paused}
			return append(notes, j.describe()), nil
		case ctx.Err() != nil, errors.Is(err, blobstore.ErrFull):
			return notes, fmt.Errorf("cannot continue the earlier job %s, because its saved state could not be copied from %s: %w",
				j.ID, j.DataDir, err)
		case mayRetry && (errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESTALE)):
			return nil, errVanished
		}
		notes = append(notes, fmt.Sprintf("warning: the earlier job %s in %s is identical to this one, but training cannot continue from it: %v", j.ID, j.DataDir, err))
	}
	return notes, ctx.Err()
}

// Suits reports whether a sibling's job has the same data as op, and can give op's client everything that it expects.
func (f *Finder) Suits(op *cluster.Submit, j *cluster.Job, paused bool) bool {
	switch {
	case !op.SameData(j):
		return false
	case paused:
		return j.Phase != cluster.Succeeded
	case j.Supervised != op.Supervised:
		return false
	case j.Phase != cluster.Succeeded:
		return true
	case j.Supervised:
		// A script that has moved on from a job has forgotten what its callbacks did, so they must run again.
		return !j.Call.Collected
	case op.WithOptimizer && !j.HasOptimizer():
		return false
	case j.Fed:
		// A script that repeats a job probably feeds it other batches the second time.
		return !slices.ContainsFunc(f.Own(), func(own *cluster.Job) bool { return own.Identity() == j.Identity() })
	}
	return true
}

// sameSettings reports whether op trains the same model as a sibling's job with the given job file.
func (f *Finder) sameSettings(ctx context.Context, op *cluster.Submit, j *cluster.Job, spec []byte) bool {
	if slices.Equal(op.Spec, spec) {
		return true
	}
	// A thorough comparison starts a child process, which is too slow for every pair of the trials of two searches.
	return op.Search == "" && j.Search == "" && f.SameSettings(ctx, op.Spec, spec)
}

// spec returns the job's resolved job file.
func (j found) spec() ([]byte, error) {
	if j.Texts.Spec == (cluster.Blob{}) {
		return j.Spec, nil
	}
	return os.ReadFile(filestore.PathIn(j.DataDir, j.Texts.Spec.SHA256))
}

// describe tells the user how much of the job another launch has done.
func (j found) describe() string {
	if j.Phase == cluster.Succeeded {
		return "another launch has finished this job, so its model is taken from " + j.DataDir
	}
	return fmt.Sprintf("the job continues from step %d, which another launch has saved in %s", j.SavedSteps(), j.DataDir)
}
