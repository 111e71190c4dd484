package prepare

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// trainingSampler returns the sampler that assigns records to training steps. The manifest m describes those records.
// The sampler is used for the main training, and also for the retraining on all records that data.refit requests.
func trainingSampler(spec *job.Spec, m *shard.Manifest) (*shard.Sampler, error) {
	d, err := shard.NewSampler(m, spec.Seed, spec.Lanes, spec.GlobalBatch)
	if err != nil {
		return nil, err
	}
	if spec.FeedSteps > 0 {
		d.SetFed(spec.FeedSteps)
		return d, nil
	}

	draws, field := max(spec.Draws, 1), "drop_last"
	if m.Records%int64(draws) != 0 {
		field = "draws"
	}
	if err := d.SetEpochs(draws, spec.InOrder, spec.DropLast); err != nil {
		return nil, nn.Error{Path: field, Msg: err.Error()}
	}
	return d, nil
}

// moveToStart applies start.epoch and start.step to the sampler of the training records.
func moveToStart(spec *job.Spec, d *shard.Sampler) error {
	start := &spec.Start
	// Skip the batches that an earlier job has trained on. This is not needed if a client sends the batches, because
	// the client then sends only the remaining ones.
	if spec.FeedSteps == 0 && start.Epoch+start.Step > 0 {
		if err := d.StartAt(start.Epoch, start.Step); err != nil {
			return nn.Error{Path: "start.step", Msg: err.Error() + "; lower start.step"}
		}
	}
	if _, epochs := spec.Length(d.StepsPerEpoch()); start.Step > 0 && epochs > 1 {
		return nn.Error{Path: "start.step", Msg: "a job that starts in the middle of an epoch can train only the rest of that epoch; use " + remedy.Set("epochs", 1) + ", and train further epochs in another job"}
	}
	return nil
}

// checkBatchLoss validates the data of a job whose loss is computed over the whole batch rather than per record. Such a
// loss cannot apply per-record weights, and may be defined only for certain batch sizes.
func (j *Job) checkBatchLoss() error {
	entries, _ := j.Spec.Value(draft.BatchLossField).([]any)
	if len(entries) == 0 {
		return nil
	}
	if slices.ContainsFunc(j.Train.Manifest.Planes, func(p shard.Plane) bool { return p.Role == shard.RoleWeight }) {
		return nn.Error{Path: "data.weight", Msg: "per-record weights are not supported with a custom loss that is computed over the whole batch; " +
			"make the weights part of the target"}
	}
	var sizes []int
	for _, entry := range entries {
		fields, _ := entry.(map[string]any)
		records, _ := fields["records"].(int64)
		if records == 0 { // This variant of the loss accepts any batch size.
			return nil
		}
		sizes = append(sizes, int(records))
	}
	return j.checkBatchSizes(sizes)
}

// checkBatchSizes checks that every training batch, and the first batch of each evaluation, has one of the given sizes.
func (j *Job) checkBatchSizes(sizes []int) error {
	check := func(s *Split, step int, field, what, advice string) error {
		if s == nil {
			return nil
		}
		records := s.Dealer.StepRecords(min(step, s.Dealer.StepsPerEpoch()-1))
		if slices.Contains(sizes, records) {
			return nil
		}
		return nn.Error{Path: field, Msg: fmt.Sprintf("%s has %d records, but the custom loss supports only the batch sizes %v; "+
			"%s, or add that size to %s",
			what, records, sizes, advice, draft.BatchLossField)}
	}
	drop, enlarge := "use "+remedy.Set("drop_last", true), "give this split at least global_batch records"
	steps, _ := j.Length()
	return cmp.Or(
		check(j.Train, 0, "global_batch", "a training batch", "set global_batch to such a size and provide at least that many records"),
		check(j.Train, steps-1, "global_batch", "the last batch of an epoch", drop),
		check(j.Refit, 0, "data.refit", "a batch of the final training on all records", "set global_batch to such a size"),
		check(j.Refit, math.MaxInt, "data.refit", "the last batch of the final training on all records", drop),
		check(j.Validation, 0, "data.validation", "the first validation batch", enlarge),
		check(j.Test, 0, "data.test", "the first test batch", enlarge))
}
