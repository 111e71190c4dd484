package siblings

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
)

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
	all, notes := f.candidates(ctx, op, paused)
	var restart []string
	for _, j := range all {
		if j.Edited && !j.offers(j.Job) {
			j.Refusal = cmp.Or(j.Refusal, "its callbacks or its data loader may depend on the command line and the environment, which differ too")
		}
		if j.Refusal != "" && restart == nil {
			restart = []string{fmt.Sprintf("warning: starting from the beginning, and not from step %d of the interrupted training %s: %s. "+
				"Its checkpoint stays in %s; to continue it, restore its settings", j.SavedSteps(), j.ID, j.Refusal, j.DataDir)}
		}
		if !j.Same && !j.Edited || j.Refusal != "" || !j.offers(j.Job) {
			continue
		}

		adopted, err := f.take(ctx, op, j)
		switch {
		case err == nil:
			op.Adopts = &cluster.Adoption{Job: adopted, Paused: paused}
			return append(notes, j.describe()), nil
		case ctx.Err() != nil, errors.Is(err, blobstore.ErrFull):
			return notes, fmt.Errorf("cannot continue the earlier job %s, because its saved state could not be copied from %s: %w",
				j.ID, j.DataDir, err)
		case mayRetry && (errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESTALE)):
			return nil, errVanished
		}
		notes = append(notes, fmt.Sprintf("warning: the earlier job %s in %s matches this one, but training cannot continue from it: %v", j.ID, j.DataDir, err))
	}
	return append(notes, restart...), ctx.Err()
}

// candidate is a sibling's job that has the same name and data as a new job.
type candidate struct {
	found
	intake.Relation
	text []byte // text is the job's resolved job file.
}

// candidates returns the siblings' jobs that suit op, the best first, and the warnings for the user. However many there
// are, it starts at most one child process.
func (f *Finder) candidates(ctx context.Context, op *cluster.Submit, paused bool) (all []candidate, warnings []string) {
	jobs, warnings := f.jobs()
	var earlier []intake.Earlier
	for _, j := range jobs {
		if !f.Suits(op, j.Job, paused) {
			continue
		}
		text, err := j.spec()
		if err != nil {
			warnings = append(warnings, fmt.Sprintf("warning: the job %s in %s cannot be continued: %v", j.ID, j.DataDir, err))
			continue
		}

		e := intake.Earlier{Spec: text}
		if j.Phase != cluster.Succeeded && !paused {
			e.At = &j.Portable().Reached
		}
		earlier = append(earlier, e)
		all = append(all, candidate{j, intake.Relation{Same: bytes.Equal(text, op.Spec)}, text})
	}
	if !slices.ContainsFunc(all, func(j candidate) bool { return !j.Same }) {
		return all, warnings
	}

	relations, err := f.Relate(ctx, op, earlier)
	if err != nil {
		return all, append(warnings, fmt.Sprintf("warning: this job could not be compared with the jobs of other launches: %v", err))
	}
	for i, relation := range relations {
		all[i].Relation = relation
	}
	return all, warnings
}

// take copies the files of a candidate, and returns the record with which op continues it.
func (f *Finder) take(ctx context.Context, op *cluster.Submit, j candidate) (*cluster.Job, error) {
	portable := j.Portable()
	k := portable.Floor()
	if j.Edited {
		path := cmp.Or(j.workerFile, filestore.PathIn(j.DataDir, k.SHA256))
		copied, err := f.ImportCheckpoint(ctx, path, k.Bytes, intake.JobDigest(op))
		return j.Job.WithSettings(op, copied), err
	}

	if j.workerFile != "" {
		earlier := *op
		earlier.Spec = j.text
		copied, err := f.ImportCheckpoint(ctx, j.workerFile, k.Bytes, intake.JobDigest(&earlier))
		if err != nil {
			return nil, err
		}
		k.SHA256 = copied.SHA256
	} else if err := f.Import(ctx, j.DataDir, portable.Blobs()); err != nil {
		return nil, err
	}
	op.Spec = j.text // Keep the earlier job file, because the checkpoint records under which one it was saved.
	return portable, nil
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

// describe tells the user how much of the job another launch has done.
func (j candidate) describe() string {
	if j.Phase == cluster.Succeeded {
		return "another launch has finished this job, so its model is taken from " + j.DataDir
	}
	text := fmt.Sprintf("the job continues from step %d, which another launch has saved in %s", j.SavedSteps(), cmp.Or(j.workerFile, j.DataDir))
	if j.Edited {
		text += "; the settings have changed, but that does not affect the finished steps"
	}
	return text
}
