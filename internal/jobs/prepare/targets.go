package prepare

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// checkTargets verifies that all target values are valid for the loss. That takes another pass over all records, so it
// is only done for losses that restrict their targets.
func (j *Job) checkTargets(ctx context.Context) error {
	for _, s := range []*Split{j.Train, j.Validation, j.Test} {
		if s == nil || !j.Plan.ChecksTargets() {
			continue
		}
		set, err := dataset.Open(ctx, j.Spec.Data, j.Root, s.Manifest, "")
		if err != nil {
			return j.Spec.Explain(err)
		}
		if err := errors.Join(j.checkSet(ctx, set), set.Close()); err != nil {
			return j.Spec.Explain(err)
		}
	}
	return nil
}

func (j *Job) checkSet(ctx context.Context, set *dataset.Set) error {
	sampler, err := shard.Sequential(set.Manifest(), 1, j.Spec.GlobalBatch)
	if err != nil {
		return err
	}
	batches := set.BatchReader(sampler)
	for step := 0; step < sampler.StepsPerEpoch() && ctx.Err() == nil; step++ {
		progress.Advance(ctx)
		b, err := batches.Read([]int{0}, 0, step)
		if err != nil {
			return err
		}
		if row, err := j.Plan.CheckTargets(b); err != nil {
			return nn.Error{Path: "data.target", Msg: fmt.Sprintf("record %d: %v", set.Manifest().FileIndex(b.Records[row])+1, err)}
		}
	}
	return ctx.Err()
}
