package resume

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// WriteModel converts the training's checkpoint to a model file that is marked as unfinished, and returns the file's
// hex SHA-256. The model is the one that the job would produce if it ended at the checkpoint. WriteModel needs about as
// much memory as a worker that computes one lane (one slice of the batch).
func (t *Training) WriteModel(w io.Writer, j *prepare.Job) (digest string, err error) {
	engine, err := tensor.New(tensor.Config{})
	if err != nil {
		return "", err
	}
	defer engine.Close()
	trainer, err := nn.NewTrainer(engine, j.Plan, j.Rows(1), 1)
	if err != nil {
		return "", err
	}
	batches, err := restore(trainer, t.Checkpoint())
	if err != nil {
		return "", fmt.Errorf("continue from %s: %w", t.Checkpoint(), err)
	}
	if j.Start != nil {
		j.Spec.PinWeights(j.Start.SHA256)
	}
	p, err := model.ProvenanceOf(j)
	if err != nil {
		return "", err
	}
	p.UnfinishedAt = max(t.Step(), 1)
	p.BatchesSHA256 = batches
	metadata, err := p.Metadata(j.Spec, j.Train.Manifest)
	if err != nil {
		return "", err
	}
	h := sha256.New()
	err = safetensors.Write(io.MultiWriter(w, h), stored(trainer.ParamTensors()), metadata)
	return hex.EncodeToString(h.Sum(nil)), err
}

// restore loads a checkpoint into a trainer. If the job's batches were streamed by a client, it also returns their
// digest.
func restore(trainer *nn.Trainer, path string) (batches string, err error) {
	state, err := checkpoint.LoadWith(path, func(r io.Reader) (*checkpoint.State, error) {
		return checkpoint.DecodeInto(r, func(*checkpoint.State) ([]checkpoint.Tensor, error) { return stored(trainer.RestoreBuffers()), nil })
	})
	if err != nil {
		return "", err
	}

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
