package worker

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// metaReplica is the key in a checkpoint's metadata that holds the training state other than the tensors. Its value is
// a [record] encoded as JSON.
const metaReplica = "replica"

// view returns the training state in the form of a checkpoint. The tensors are not copied, but share the trainer's
// memory.
func (r *replica) view(t *task) (*checkpoint.State, error) {
	text, err := r.describe()
	if err != nil {
		return nil, err
	}
	s := &checkpoint.State{
		Cursor: checkpoint.Cursor{Epoch: r.at.Epoch, Step: r.at.Step},
		Job:    t.digest, Meta: map[string]string{metaReplica: text},
		Tensors: tensorsOf(r.learner.Checkpoint()), Progress: r.progress,
	}
	return s, nil
}

func tensorsOf(views []nn.Tensor) []checkpoint.Tensor {
	out := make([]checkpoint.Tensor, len(views))
	for i, v := range views {
		out[i] = checkpoint.Tensor{Name: v.Name, Shape: v.Shape, F32: v.F32, I32: v.I32, BF16: v.BF16, Stream: v.Stream}
	}
	return out
}

// decoder returns a function that decodes a checkpoint directly into the trainer's memory. The state that this function
// returns must then be passed to [replica.restore].
//
// A checkpoint of another job is rejected before anything is overwritten. Once decoding has begun, the replica has no
// valid state until it has been restored successfully.
func (r *replica) decoder(t *task) checkpoint.Decoder {
	return func(from io.Reader) (*checkpoint.State, error) {
		return checkpoint.DecodeInto(progressReader{from, r.progress}, func(head *checkpoint.State) ([]checkpoint.Tensor, error) {
			if _, err := recordOf(t, head); err != nil {
				return nil, err
			}
			r.held = false
			return tensorsOf(r.learner.RestoreBuffers()), nil
		})
	}
}

// progressReader wraps a reader, and calls a progress callback before each read. It limits the size of a read, so that
// progress is reported frequently.
type progressReader struct {
	from     io.Reader
	progress func() // may be nil
}

func (r progressReader) Read(p []byte) (int, error) {
	if r.progress != nil {
		r.progress()
	}
	return r.from.Read(p[:min(len(p), chunkBytes)])
}

// recordOf checks that checkpoint s belongs to the job t, and parses its JSON metadata.
func recordOf(t *task, s *checkpoint.State) (rec record, err error) {
	if s.Job != t.digest && !slices.Contains(t.earlier, s.Job) {
		return rec, errors.New("the saved training state belongs to another job, or to this job with other data")
	}
	if err := json.Unmarshal([]byte(s.Meta[metaReplica]), &rec); err != nil {
		return rec, fmt.Errorf("the saved training state is damaged: its metadata cannot be read: %w", err)
	}
	if s.Cursor.Epoch > math.MaxInt32 || s.Cursor.Step > math.MaxInt32 || min(rec.Attempt, rec.Edition) < 0 || max(rec.Attempt, rec.Edition) > math.MaxInt32 {
		return rec, fmt.Errorf("the saved training state is damaged: its metadata contain a number that is out of range (position %v, "+
			"attempt %d, edition %d)", s.Cursor, rec.Attempt, rec.Edition)
	}
	return rec, nil
}

// restore replaces the replica's training state with s. If restore returns an error, it has not changed the replica.
func (r *replica) restore(t *task, s *checkpoint.State) error {
	rec, err := recordOf(t, s)
	if err != nil {
		return err
	}
	from := make([]nn.Tensor, len(s.Tensors))
	for i, c := range s.Tensors {
		from[i] = nn.Tensor{Name: c.Name, Shape: c.Shape, F32: c.F32, I32: c.I32}
	}
	if err := r.learner.SetState(from); err != nil {
		return err
	}
	r.held, r.at = true, position{Epoch: s.Cursor.Epoch, Step: s.Cursor.Step, Attempt: rec.Attempt, Edition: rec.Edition}
	r.legacy, r.initial, r.history, r.stopped, r.repeats = rec.Sums, rec.Start, rec.History, rec.Stopped, rec.Repeats
	r.conclusion, r.batches = rec.Conclusion, rec.Batches
	return nil
}
