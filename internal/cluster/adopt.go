package cluster

import (
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"time"
)

// Every `lockstep run` has a temporary cluster of its own. If such a cluster is given a job that an earlier one has
// begun or finished, it adopts that job: the new job starts with the earlier job's record, including its checkpoint or
// its model.
//
// Only a lone coordinator adopts jobs, and no other process opens its Raft log. Adoption therefore needs no log version
// of its own, which would keep standing clusters from returning to the previous release. It adds nothing to snapshots.

// Adoption describes the job of another cluster that a [Submit] continues.
type Adoption struct {
	// Job is the other cluster's record of the job, as [Job.Portable] returns it. This cluster must have its Blobs.
	Job *Job `json:"job"`
	// Paused leaves an unfinished job cancelled instead of queueing it, so that its checkpoint can be read.
	Paused bool `json:"paused,omitempty"`
}

// Portable returns a copy of the job without anything that depends on its cluster's workers. An unfinished job becomes
// a cancelled one, and keeps only the checkpoint that the coordinators have stored. Its position and its history end at
// that checkpoint, because the later epochs will be trained again.
func (j *Job) Portable() *Job {
	out := *j
	out.Members, out.Abandoned, out.Checkpoints = nil, nil, nil
	if j.Phase == Succeeded {
		return &out
	}

	out.end(Command{At: j.EndedAt}, Cancelled, "interrupted")
	out.Reached, out.Error = Cursor{}, ""
	if k := j.stored(); k != nil {
		out.Checkpoints = []Checkpoint{{Cursor: k.Cursor, SHA256: k.SHA256, Bytes: k.Bytes, Since: k.Since, Complete: true, Stored: true}}
		out.Reached = k.Cursor
	}
	out.Cursor = out.Reached
	out.History = slices.Clip(j.History[:len(j.History)-len(Since(j.History, int(out.Cursor.Epoch)))])
	return &out
}

// WithSettings is like Portable, for an unfinished job that o continues with other settings, such as more epochs. The job
// must have a stored checkpoint, which the given file replaces. The result forgets everything that happened after that
// checkpoint, because the new settings may lead to other results.
func (j *Job) WithSettings(o *Submit, checkpoint Blob) *Job {
	out := j.Portable()
	out.Checkpoints[0].SHA256 = checkpoint.SHA256
	out.Provenance.Fallbacks, out.Provenance.VerifyAll = nil, o.VerifyAll

	out.Settings, out.Epochs, out.MinLevel = o.Settings, o.Epochs, o.MinLevel
	out.Cost, out.Verifies = o.Cost, o.Verifies
	return out
}

// SavedSteps returns the number of steps that another cluster would not have to repeat if it adopted the job. The checkpoint
// of a failed job counts like any other, because the cause of the failure may have passed.
//
// A finished model counts as math.MaxInt64, so that it is ahead of every checkpoint. The length of the job would not be
// enough, because a refit takes further steps after the last epoch.
func (j *Job) SavedSteps() int64 {
	switch k := j.stored(); {
	case j.Phase == Succeeded && !j.LacksModel():
		return math.MaxInt64
	case j.Phase == Succeeded || k == nil:
		return 0
	default:
		return j.globalStep(k.Cursor)
	}
}

// Identity returns a digest of the job's name, job file and data. It is the same in every cluster.
func (j *Job) Identity() string {
	parts := []any{j.Name, j.Data}
	for _, f := range j.TextFields() {
		if f.Inline != &j.About {
			parts = append(parts, f.Blob().SHA256)
		}
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}

// SameData reports whether an existing job and a newly submitted job have the same name, dataset and data manifests.
func (o *Submit) SameData(j *Job) bool {
	return j.Name == o.Name && j.Data == o.Data &&
		slices.EqualFunc(o.TextFields(), j.TextFields(), func(a, b TextField) bool {
			return a.Inline == &o.Spec || a.Inline == &o.About || a.Blob() == b.Blob()
		})
}

// adopt replaces a job that o has just queued with the record of the job that it adopts.
func (o *Submit) adopt(s *State, c Command, queued *Job) *Job {
	j := *o.Adopts.Job

	// The job's identity, its place in the queue and its input files belong to this cluster.
	j.ID, j.Key, j.Number, j.Search = queued.ID, queued.Key, queued.Number, queued.Search
	j.Owner, j.AttachKey, j.Priority, j.Follows = queued.Owner, queued.AttachKey, queued.Priority, queued.Follows
	j.SubmittedAt, j.QueuedAt, j.EndedAfter = queued.SubmittedAt, queued.QueuedAt, s.passed
	j.DataRoot, j.Shards, j.Texts = queued.DataRoot, queued.Shards, queued.Texts
	for i, text := range queued.TextFields() {
		*j.TextFields()[i].Inline = *text.Inline
	}
	j.Events = slices.Clone(j.Events)

	if j.Phase != Succeeded && !o.Adopts.Paused {
		j.enter(Queued, "queued: resumed")
		j.StartedAt, j.EndedAt, j.EndedAfter = time.Time{}, time.Time{}, 0
		j.Attempts, j.Excluded, j.ExcludedFor = 0, nil, Blame{}
		j.dropOptimizer()
		j.log(c.At, c.Node, "%s", j.resumeEvent(s))
	} else {
		j.EndedAt = c.At
	}
	o.AttachTo(j.ID).takeOver(&j, c)
	return &j
}
