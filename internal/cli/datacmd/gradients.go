package datacmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// writeGradients runs one training step on a job's first records, and writes the resulting gradients, buffers and
// losses to a safetensors file.
func writeGradients(ctx context.Context, jobFile string, j *prepare.Job, path string) error {
	if err := outfile.Guard(ctx, outfile.Named("--gradients", path, outfile.Gradients), outfile.Job(jobFile, j.Spec, j.Root)); err != nil {
		return err
	}
	if err := outfile.Check(path); err != nil {
		return err
	}
	in, err := inspect(ctx, j)
	if err != nil {
		return fmt.Errorf("--gradients: %w", err)
	}
	var tensors []safetensors.Tensor
	for _, t := range slices.Concat(in.Gradients, in.Buffers) {
		tensors = append(tensors, safetensors.Tensor{Name: t.Name, Shape: t.Shape, F32: t.F32})
	}
	text := func(x float64) string { return strconv.FormatFloat(x, 'g', -1, 64) }
	return outfile.Replace(path, func(w io.Writer) error {
		return safetensors.Write(w, tensors, map[string]string{"loss": text(in.Loss), "inference_loss": text(in.InferenceLoss)})
	})
}

func inspect(ctx context.Context, j *prepare.Job) (none nn.Inspection, err error) {
	set, err := dataset.Open(ctx, j.Spec.Data, j.Root, j.Train.Manifest, "")
	if err != nil {
		return none, err
	}
	defer set.Close()
	b, err := firstBatch(set, j.Spec.GlobalBatch, j.Spec.Lanes)
	if err != nil {
		return none, err
	}
	if j, err = j.WithWeights(); err != nil {
		return none, err
	}
	eng, err := tensor.New(tensor.Config{})
	if err != nil {
		return none, err
	}
	defer eng.Close()
	t, err := nn.NewTrainer(eng, j.Plan, j.Rows(j.Spec.Lanes), j.Spec.Lanes)
	if err != nil {
		return none, err
	}
	t.Init()
	t.WatchProgress(func(float64) error { return ctx.Err() })
	return t.Inspect(b)
}

// firstBatch returns a batch with the first records of a dataset, without shuffling. The records are divided evenly
// among the lanes. A lane is one of the fixed number of slices into which a job splits every batch.
func firstBatch(set *dataset.Set, records, lanes int) (*nn.Batch, error) {
	sampler, err := shard.Sequential(set.Manifest(), 1, records)
	if err != nil {
		return nil, err
	}
	whole, err := set.BatchReader(sampler).Read([]int{0}, 0, 0)
	if err != nil {
		return nil, err
	}
	b := *whole
	b.Lanes, b.Rows = nil, []int{0}
	for lane := range lanes {
		b.Lanes, b.Rows = append(b.Lanes, lane), append(b.Rows, (whole.Len()*(lane+1)+lanes-1)/lanes)
	}
	return &b, nil
}
