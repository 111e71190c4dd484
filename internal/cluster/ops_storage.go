package cluster

import (
	"fmt"
	"slices"
)

// This file holds the operations that record which files the coordinators' blob stores hold.

// Blob identifies a file in the coordinators' blob stores. The zero Blob means that there is no file.
type Blob struct {
	SHA256 string `json:"sha256"` // the hash of the file's content, in hex
	Size   int64  `json:"size"`   // the file's size in bytes
}

func (k Checkpoint) blob() Blob { return Blob{k.SHA256, k.Bytes} }

// Base describes the frozen weights that the model of a job is expected to share with other jobs.
type Base struct {
	// ID identifies the frozen weights. It is the same for all jobs that load them from the same files.
	ID    string `json:"id,omitempty"`
	Bytes int64  `json:"bytes,omitempty"` // a lower bound on the size of the weights
	// InPlace means that the coordinators read the weight files from the same location as the workers do, and keep no
	// copy of their own.
	InPlace bool `json:"in_place,omitempty"`
}

// ModelBlobs returns the files in which the coordinators keep the model.
func (j *Job) ModelBlobs() []Blob {
	if len(j.ModelParts) > 0 || j.Model == (Blob{}) {
		return slices.Clip(j.ModelParts)
	}
	return []Blob{j.Model}
}

// BaseBlobs returns the model's files that hold frozen base weights, which other jobs may share. They are a subset of
// ModelBlobs.
func (j *Job) BaseBlobs() []Blob { return j.ModelParts[min(len(j.ModelParts), 1):] }

// Blobs returns the files that every coordinator must keep for the job: the model, the optimizer's state, the
// checkpoints and the buffered batches.
func (j *Job) Blobs() []Blob {
	all := slices.Clone(j.ModelBlobs())
	if j.HasOptimizer() {
		all = append(all, j.Optimizer)
	}
	if k := j.stored(); k != nil {
		all = append(all, k.blob())
	}
	for _, f := range j.Provenance.Fallbacks {
		all = append(all, f.Checkpoint.blob())
	}
	return append(all, j.Feed.blobs()...)
}

// Expendable returns the job's stored checkpoints that may be deleted to free disk space, in the order in which to
// delete them. The newest checkpoint is included only if forModel is set, which means that the space is needed for the
// final model rather than for another checkpoint.
func (j *Job) Expendable(forModel bool) (all []Blob) {
	k := j.stored()
	for _, f := range j.Provenance.Fallbacks {
		if b := f.Checkpoint.blob(); k == nil || b != k.blob() {
			all = append(all, b)
		}
	}
	if forModel && k != nil {
		all = append(all, k.blob())
	}
	return slices.Compact(all)
}

// LacksModel reports whether the job has succeeded but the coordinators do not have its model. That happens if an older
// release left the model on the workers, or if the job was restored from a backup.
func (j *Job) LacksModel() bool { return j.Phase == Succeeded && (j.Model == Blob{} || j.ModelLost) }

// HasOptimizer reports whether the coordinators have the optimizer's final state.
func (j *Job) HasOptimizer() bool { return j.Optimizer != Blob{} && !j.OptimizerLost }

func (j *Job) dropOptimizer() { j.Optimizer, j.OptimizerLost = Blob{}, false }

// stored returns the job's checkpoint that is marked as stored on the coordinators, or nil if there is none.
func (j *Job) stored() *Checkpoint {
	if i := slices.IndexFunc(j.Checkpoints, func(k Checkpoint) bool { return k.Stored }); i >= 0 {
		return &j.Checkpoints[i]
	}
	return nil
}

// unstore marks the checkpoint in the coordinators' blob stores as no longer needed, so that they may delete it.
func (j *Job) unstore() {
	j.Checkpoints = slices.Clone(j.Checkpoints)
	if k := j.stored(); k != nil {
		k.Stored = false
	}
}

// Stored is the operation that records that a quorum of the coordinators has a job's checkpoint, model or optimizer
// state.
type Stored struct {
	Job string `json:"job"`
	// Key is the job's unique key at the time when the file was written, and must still equal Job.Key. A rollback
	// changes the key, so files from before the rollback are rejected.
	Key  string `json:"key"`
	Blob Blob   `json:"blob"`
	// Parts lists the files of a model that is stored in parts (see Job.ModelParts), and is nil otherwise. It is a
	// pointer so that Stored values can be compared with ==.
	Parts *[]Blob `json:"parts,omitempty"`
	// Cursor is the training position of the checkpoint. It is nil if the file is not a checkpoint.
	Cursor *Cursor `json:"cursor,omitempty"`
	// Optimizer means that the file is the optimizer's final state, rather than a checkpoint or the model.
	Optimizer bool `json:"optimizer,omitzero" log:"6"`
}

func (*Stored) kind() string { return "stored" }

// Wanted returns nil if the job still needs the stored file. Otherwise it returns an error that gives the reason, for
// example that a newer checkpoint is already stored.
func (o *Stored) Wanted(j *Job) error {
	switch k := j.stored(); {
	case o.Blob.SHA256 == "":
		return fmt.Errorf("%w: cannot store the job's checkpoint or model, because its checksum is missing", ErrInvalid)
	case o.Parts != nil && o.Cursor != nil:
		return fmt.Errorf("%w: a checkpoint must be stored as one file, but this one is split into several", ErrInvalid)
	case o.Key != j.Key:
		return fmt.Errorf("%w: the file was saved before the job was rolled back to an earlier checkpoint", ErrStale)
	case o.Optimizer && (o.Parts != nil || o.Cursor != nil || j.Phase == Succeeded && o.Blob != j.Optimizer):
		return fmt.Errorf("%w: the uploaded file was not stored, because it is not the job's final optimizer state", ErrPhase)
	case j.Phase == Succeeded && !o.Optimizer && (o.Cursor != nil || o.Blob.SHA256 != j.WeightsSHA):
		return fmt.Errorf("%w: the uploaded file is not needed: the job has already succeeded, and this is not its final model (SHA-256 %s)",
			ErrPhase, j.WeightsSHA)
	case o.Cursor != nil && k != nil && o.Cursor.Compare(k.Cursor) <= 0:
		return fmt.Errorf("%w: the checkpoint at %s is stored already", ErrStale, k.Cursor)
	}
	return nil
}

func (o *Stored) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if err := o.Wanted(j); err != nil {
			return err
		}
		if o.Optimizer {
			j.Optimizer, j.OptimizerLost = o.Blob, false
			return nil
		}
		if o.Cursor == nil {
			j.Model, j.ModelParts, j.ModelLost = o.Blob, nil, false
			if o.Parts != nil {
				j.ModelParts = *o.Parts
			}
			return nil
		}
		// The file is a checkpoint. It replaces the previously stored checkpoint. If the job's batches come from a
		// client, the buffered batches before the checkpoint are no longer needed.
		j.unstore()
		saved := &Saved{Cursor: *o.Cursor, SHA256: o.Blob.SHA256, Bytes: o.Blob.Size}
		i, found := saved.find(j.Checkpoints)
		if !found {
			j.Checkpoints = slices.Insert(j.Checkpoints, i, Checkpoint{})
		}
		k := &j.Checkpoints[i]
		if k.SHA256 != saved.SHA256 {
			*k = saved.checkpoint(j)
		}
		k.Stored, k.Complete = true, true
		j.Checkpoints = trim(j.Checkpoints)
		j.Feed.dropBefore(j.globalStep(*o.Cursor))
		j.append(Event{At: c.At, Node: c.Node, Routine: true, Message: fmt.Sprintf("checkpoint at %s is durable", s.position(*o.Cursor))})
		return nil
	})
}

// Lost is the operation that marks a stored file as lost, because no coordinator has an intact copy of it any more.
type Lost struct {
	Job  string `json:"job"`
	Blob Blob   `json:"blob"`
	// Evicted means that the file is a checkpoint that was deleted on purpose to free disk space.
	Evicted bool `json:"evicted,omitempty"`
}

func (*Lost) kind() string { return "lost" }

func (o *Lost) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		ofModel := slices.Contains(j.ModelBlobs(), o.Blob)
		if !slices.Contains(j.Blobs(), o.Blob) || j.ModelLost && ofModel {
			return fmt.Errorf("%w: a stored file was reported as lost, but the job no longer needs it", ErrStale)
		}
		what := "checkpoint"
		if slices.Contains(j.Feed.blobs(), o.Blob) {
			j.Feed, what = Feed{}, "batches"
		}
		if o.Blob == j.Optimizer {
			j.OptimizerLost, what = true, "optimizer's state"
		}
		if ofModel {
			j.ModelLost, what = true, "model"
		}
		if k := j.stored(); k != nil && k.blob() == o.Blob {
			j.unstore()
		}
		j.Provenance.Fallbacks = slices.DeleteFunc(slices.Clone(j.Provenance.Fallbacks), func(f Fallback) bool { return f.Checkpoint.blob() == o.Blob })
		event := "no coordinator has an intact copy of"
		if o.Evicted {
			event = "for lack of room the coordinators delete"
		}
		j.log(c.At, c.Node, "%s the %s with sha256 %.12s", event, what, o.Blob.SHA256)
		return nil
	})
}

// Rewind gives up the checkpoints that exist only on workers' disks, because no live worker has them. The job then
// continues from a durable checkpoint, or from the beginning.
type Rewind struct {
	Job string `json:"job"`
	// Generation identifies the job's set of workers at the time of this decision. If it no longer equals
	// Job.Generation, the operation is outdated and is rejected.
	Generation uint64 `json:"generation"`
}

func (*Rewind) kind() string { return "rewind" }

func (o *Rewind) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		switch {
		case j.Phase.Ended():
			return fmt.Errorf("%w: the job was not rolled back to an earlier checkpoint, because it has already ended", ErrStale)
		case o.Generation != j.Generation:
			return fmt.Errorf("%w: the job was not rolled back to an earlier checkpoint, because its workers had just changed "+
				"(expected generation %d, current generation %d)", ErrStale, o.Generation, j.Generation)
		case j.Floor() == nil:
			return fmt.Errorf("%w: the job was not rolled back, because it has no checkpoint", ErrStale)
		}
		j.log(c.At, c.Node, "no worker has the checkpoint at %s: the job continues %s, with the same result", s.position(j.Floor().Cursor), j.remaining(s))
		if j.Abandoned == nil || j.Abandoned.Cursor.Compare(j.floorCursor()) < 0 {
			j.Abandoned = new(*j.Floor())
		}
		j.Checkpoints = slices.DeleteFunc(slices.Clone(j.Checkpoints), func(k Checkpoint) bool { return !k.durable() })
		j.Reached = j.floorCursor()
		return nil
	})
}

// Reclaim undoes a [Rewind], because a worker has come back with the checkpoint that the job had given up.
type Reclaim struct {
	Job string `json:"job"`
}

func (*Reclaim) kind() string { return "reclaim" }

func (o *Reclaim) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		k := j.Abandoned
		if j.Phase != Running || k == nil || k.Cursor.Compare(j.floorCursor()) <= 0 {
			return fmt.Errorf("%w: the job has no newer checkpoint to continue from", ErrStale)
		}
		older := slices.DeleteFunc(slices.Clone(j.Checkpoints), func(other Checkpoint) bool { return other.Cursor.Compare(k.Cursor) >= 0 })
		j.Checkpoints, j.Abandoned = trim(append(older, *k)), nil
		j.enter(Waiting, fmt.Sprintf("the checkpoint at %s is back", s.position(k.Cursor)))
		j.log(c.At, c.Node, "%s", j.Reason)
		return nil
	})
}

// floorCursor returns the position of the newest complete checkpoint, or the start of training if there is none.
func (j *Job) floorCursor() Cursor {
	if k := j.Floor(); k != nil {
		return k.Cursor
	}
	return Cursor{}
}
