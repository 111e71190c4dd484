// Package unfinished converts a checkpoint to the model that its job would produce if it ended at that checkpoint.
//
// A checkpoint alone is not enough for that. It omits frozen weights, it may hold several versions of the parameters,
// such as their moving average, and it does not describe the data. The conversion therefore restores the checkpoint into
// a trainer of the job, which needs about as much memory as a worker that computes one lane (one slice of the batch).
package unfinished

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Model is an unfinished model in memory.
type Model struct {
	// Step is the number of steps that the job had completed at the checkpoint.
	Step int64

	tensors  []checkpoint.Tensor
	metadata map[string]string
}

// Load converts a checkpoint of the job j, whose initial weights must be loaded. The function read must return the
// checkpoint, decoded with the given decoder. The model is valid until the engine is closed.
func Load(engine *tensor.Engine, j *prepare.Job, read func(checkpoint.Decoder) (*checkpoint.State, error)) (*Model, error) {
	trainer, err := nn.NewTrainer(engine, j.Plan, j.RowsWithin(1, 0), 1)
	if err != nil {
		return nil, err
	}
	state, err := read(func(r io.Reader) (*checkpoint.State, error) {
		return checkpoint.DecodeInto(r, func(*checkpoint.State) ([]checkpoint.Tensor, error) { return stored(trainer.RestoreBuffers()), nil })
	})
	if err != nil {
		return nil, err
	}
	batches, err := restore(trainer, state)
	if err != nil {
		return nil, err
	}

	total, _ := j.Length()
	total += j.RefitSteps(total)
	step := min(int64(state.Cursor.Epoch)*int64(j.StepsPerEpoch())+int64(state.Cursor.Step), int64(total))
	if j.Start != nil {
		j.Spec.PinWeights(j.Start.SHA256)
	}
	p, err := model.ProvenanceOf(j)
	if err != nil {
		return nil, err
	}
	p.UnfinishedAt = max(step, 1)
	p.BatchesSHA256 = batches
	metadata, err := p.Metadata(j.Spec, j.Train.Manifest)
	if err != nil {
		return nil, err
	}
	return &Model{Step: step, tensors: stored(trainer.ParamTensors()), metadata: metadata}, nil
}

// Write writes the model file, which is marked as unfinished, and returns its hex SHA-256.
func (m *Model) Write(w io.Writer) (digest string, err error) {
	h := sha256.New()
	err = safetensors.Write(io.MultiWriter(w, h), m.tensors, m.metadata)
	return hex.EncodeToString(h.Sum(nil)), err
}

// restore loads a checkpoint into a trainer. If the job's batches were streamed by a client, it also returns their
// digest.
func restore(trainer *nn.Trainer, state *checkpoint.State) (batches string, err error) {
	var replica struct{ Batches batchfile.Chain }
	if text := state.Meta["replica"]; text != "" {
		if err := json.Unmarshal([]byte(text), &replica); err != nil {
			return "", err
		}
	}

	var tensors []nn.Tensor
	for _, t := range state.Tensors {
		tensors = append(tensors, nn.Tensor{Name: t.Name, Shape: t.Shape, F32: t.F32, I32: t.I32})
	}
	return replica.Batches.All.String(), trainer.SetState(tensors)
}

func stored(views []nn.Tensor) (tensors []checkpoint.Tensor) {
	for _, v := range views {
		tensors = append(tensors, checkpoint.Tensor{Name: v.Name, Shape: v.Shape, F32: v.F32, I32: v.I32, BF16: v.BF16, Stream: v.Stream})
	}
	return tensors
}
