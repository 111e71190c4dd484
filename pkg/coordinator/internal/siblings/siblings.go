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
//     verified by their hashes. The checkpoint of a job with other settings is used too, if the difference does not
//     affect the finished steps. So is a newer checkpoint that a killed worker has left on this machine.
//   - When the coordinator has stopped, its launch asks which siblings it has caught up with, and deletes those
//     (review.go).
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

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
)

// Sibling is the data directory of another coordinator. coordinator.Sibling documents its fields.
type Sibling struct {
	DataDir           string
	SameScript        bool
	WorkerCheckpoints []string
}

// Finder finds jobs in the siblings of one coordinator. A nil Finder finds nothing.
type Finder struct {
	List func() []Sibling
	// Own returns the jobs of this coordinator.
	Own func() []*cluster.Job
	// Import copies files from a sibling's data directory into this coordinator's store.
	Import func(ctx context.Context, dataDir string, files []cluster.Blob) error
	// ImportCheckpoint copies the checkpoint at a path for the job with the given digest, and returns the copy.
	ImportCheckpoint func(ctx context.Context, path string, size int64, job string) (cluster.Blob, error)
	// Relate compares a new job with earlier ones. Each call starts a child process.
	Relate func(ctx context.Context, op *cluster.Submit, earlier []intake.Earlier) ([]intake.Relation, error)
}

// found is a job of a sibling.
type found struct {
	Sibling
	*cluster.Job
	// workerFile is the path of the job's checkpoint if only a worker has it, and is empty otherwise.
	workerFile string
}

// withWorkerCheckpoint returns a job with the newest checkpoint that the sibling's workers have left, as if its
// coordinator had stored that checkpoint. If the workers have nothing newer, it returns the job unchanged.
func (s Sibling) withWorkerCheckpoint(j *cluster.Job) found {
	best := found{Sibling: s, Job: j}
	for _, dir := range s.WorkerCheckpoints {
		// A rollback changes the job's key, so the checkpoints that it has discarded are not listed.
		entries, _ := checkpoint.List(dir, j.Key) // Ignore the error: the coordinator's checkpoint is used instead.
		if len(entries) == 0 || j.Phase == cluster.Succeeded {
			continue
		}

		newest, later := entries[0], *j
		at := cluster.Cursor{Epoch: int32(newest.Cursor.Epoch), Step: int64(newest.Cursor.Step)}
		later.Checkpoints = []cluster.Checkpoint{{Cursor: at, Bytes: newest.Bytes, Since: j.EditionSince, Stored: true}}
		if later.SavedSteps() > best.SavedSteps() {
			best = found{s, &later, newest.Path}
		}
	}
	return best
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
			if j.Followed || j.Archived {
				continue
			}
			// The published record of a job with callbacks or a loader may lag behind what they did before a worker's
			// checkpoint. The coordinator's checkpoint stays on the list, in case the worker's is damaged.
			if later := sibling.withWorkerCheckpoint(j); later.workerFile != "" && !j.Supervised && !j.Fed {
				all = append(all, later)
			}
			if j.SavedSteps() > 0 {
				all = append(all, found{Sibling: sibling, Job: j})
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
		if j.Call.Digest == digest && j.Call.Scale != "" && j.offers(j.Job) {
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
			if j.Name != name || !j.offers(j.Job) {
				continue
			}
			if text, err := j.spec(); err == nil && !yield(j.Job, text) {
				return
			}
		}
	}
}

// ShareBases gives this coordinator those files of an upload that a sibling keeps as the frozen base of a model. The
// file system usually lets both share one copy.
func (f *Finder) ShareBases(ctx context.Context, upload []blobstore.File) {
	all, _ := f.jobs() // Ignore the warnings, because Adopt reports them.
	for _, j := range all {
		base := j.BaseBlobs()
		if len(base) > 0 && slices.Contains(upload, blobstore.File(base[0])) {
			_ = f.Import(ctx, j.DataDir, base) // Ignore the error: the client then uploads the files.
		}
	}
}

// spec returns the job's resolved job file.
func (j found) spec() ([]byte, error) {
	if j.Texts.Spec == (cluster.Blob{}) {
		return j.Spec, nil
	}
	return os.ReadFile(filestore.PathIn(j.DataDir, j.Texts.Spec.SHA256))
}
