// Package fedjob provides a small test job that gets its batches from the client (the job field feed), together with
// those batches. A batch is a pure function of its step number, so a test can restart the data loader at any step. The
// job trains in milliseconds.
//
// Never change the records, because a test compares a model trained on them with a recorded hash.
package fedjob

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

// These constants repeat settings of the test job, whose job file is the constant Text. GlobalBatch is the size of the
// job's largest batch.
const (
	StepsPerEpoch = 40
	Steps         = 3 * StepsPerEpoch
	GlobalBatch   = 10
)

// Text is the job file.
const Text = `
name: fed
feed: {steps_per_epoch: 40}
data: {format: arrays, train: sample.safetensors, validation: validation.safetensors, target: y, classes: 3}
model:
  - dense: 8
  - dropout: 0.1
  - dense: 3
loss: cross_entropy
optimizer: {adam: {lr: 0.01}}
epochs: 3
global_batch: 10
lanes: 4
`

const features = 64

// Records returns n consecutive records of an infinite synthetic dataset, encoded as a safetensors file.
func Records(first, n int) []byte {
	x := safetensors.Tensor{Name: "x", Shape: []int{n, features}}
	y := safetensors.Tensor{Name: "y", Shape: []int{n}}
	for record := first; record < first+n; record++ {
		random := rand.New(rand.NewPCG(1, uint64(record)))
		for range features {
			x.F32 = append(x.F32, float32(random.IntN(8)+record%3)/8)
		}
		y.I32 = append(y.I32, int32(record%3))
	}

	var file bytes.Buffer
	_ = safetensors.Write(&file, []safetensors.Tensor{x, y}, nil) // Writing valid tensors to memory cannot fail.
	return file.Bytes()
}

// Batch returns the batch for the given step. Batch sizes vary from 1 to GlobalBatch.
func Batch(step int64) []byte { return Records(int(step)*GlobalBatch, 1+int(step)*7%GlobalBatch) }

// Write writes job.yaml, a sample batch and the validation data into dir.
func Write(dir string) error {
	for name, content := range map[string][]byte{"job.yaml": []byte(Text), "sample.safetensors": Batch(0), "validation.safetensors": Records(1e6, 3)} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o644); err != nil {
			return err
		}
	}
	return nil
}
