package resolve

import (
	"cmp"
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// splitByContent makes a job draw its held-out records by their content, so that a later job can find records that the
// model has not seen. If the start model was split in that way, the job also gets the settings that repeat its split.
func (r *resolver) splitByContent(context.Context) (*job.Spec, error) {
	d, old := r.draft(), r.start
	if d.FeedSteps > 0 || d.Draws > 1 || !d.Data.MayDrawByContent() {
		return r.spec, nil
	}

	// A model that was split by position needs the same splitter, or its old records would not stay in their splits.
	isRelated := old.Data != nil && !old.Imported() && (old.Job == nil || old.Job.Data.Format == d.Data.Format)
	if isRelated && old.Data.Fit.Unseen == nil {
		return r.spec, nil
	}
	d.Set("data.splitter", dataset.ContentSplitter)
	if d.MayRefineSplits() && (!d.Has("data.splitter") || d.Data.DrawsByContent()) {
		d.Set("data.checksums", true)
	}
	if _, err := d.Apply(); err != nil {
		return nil, err
	}

	if bound := r.startBound(&d.Data); bound != nil {
		then := old.Training.Data.Unseen
		bound.Below, bound.Gaps, bound.EveryClass = then.Below, then.Gaps, then.EveryClass
		setUnseen(d, bound, "as in the job that trained the start model")
	} else if isRelated && d.Has("data.other_columns") && len(d.Start.Skip) == 0 {
		// The job reads only the start model's columns. A worker does not know that, and would hash further columns too.
		d.Set("data.unseen.columns", old.Data.Fit.Unseen.Columns)
	}
	return d.Apply()
}

// startBound returns the start model's record of what it has not seen. It returns nil if the model has none, if the
// job's data cannot use it, or if the user has set data.unseen.
func (r *resolver) startBound(data *dataset.Spec) *shard.Unseen {
	if r.given.Has("data.unseen") || !data.DrawsByContent() {
		return nil
	}
	if bound := r.start.Unseen(data.Format); bound != nil && data.CanUseBound(&r.start.Training.Data, bound) {
		return bound
	}
	return nil
}

// holdOutUnseen restricts the held-out sets of a continued model to records that neither it nor its ancestors were
// trained on. Data that the model was trained on exactly, or that were only appended to, need no restriction, because
// their records stay in their splits.
func (r *resolver) holdOutUnseen(ctx context.Context) (*job.Spec, error) {
	d := r.draft()
	bound := r.startBound(&d.Data)
	if bound == nil {
		return r.spec, nil
	}
	if d.Data.Group() != r.start.Training.Data.Group() { // The bound refers to the hashes of other values.
		return without(r.spec, "data.unseen")
	}
	if slices.Max(append(d.Data.AppendedAt(), 0)) > 0 {
		return r.spec, nil
	}
	// An error in the data is reported later.
	if now, err := ReadData(ctx, r.spec, r.root); err == nil && startmodel.Digest(now.Train) == r.start.Splits[shard.Train].SHA256 {
		return r.spec, nil
	}

	bound.EveryClass = d.Data.Validation.Fraction > 0 && len(r.start.Data.Fit.Classes) > 0
	setUnseen(d, bound, "the start model was trained on no record below this bound")
	if _, err := d.Apply(); err != nil {
		return nil, err
	}

	// The bound is no protection for rows whose hashed values have changed.
	if d.Has("data.appended_at") || !trainedOn(r.start).IsHeldOutBy(ctx, d.Data, r.root) {
		return d.Spec, nil
	}
	// If the bound holds for both the ids and the inputs, the job may have chosen the ones that have changed.
	id := r.start.Training.Data.RowID()
	if bound.ByInputs && !r.given.Has("data.row_id") && dataset.FindRowID(ctx, d.Data, r.root, id) == id {
		if d.Data.RowID() == id {
			disregardID(d, id)
		} else {
			d.Replace("data.row_id", id)
			d.Because("data.row_id", "the old rows have other inputs now")
		}
		if _, err := d.Apply(); err != nil || !trainedOn(r.start).IsHeldOutBy(ctx, d.Data, r.root) {
			return d.Spec, err
		}
	}
	setUnseen(d, &shard.Unseen{Seed: bound.Seed, Columns: bound.Columns}, "as in the job that trained the start model")
	dropTestSet(d, "their values or IDs have changed since, so they cannot be told from new rows")
	return d.Apply()
}

// findsUnseenRows reports whether holdOutUnseen will keep the start model's training rows out of the job's test set.
func (r *resolver) findsUnseenRows(data *dataset.Spec) bool {
	sameGroup := data.Group() == r.start.Training.Data.Group()
	hasBound := r.startBound(data) != nil || r.given.Has("data.unseen") && data.DrawsByContent()
	return hasBound && sameGroup && cmp.Or(data.Test.Column, data.Validation.Column) == ""
}

func setUnseen(d *draft.Draft, u *shard.Unseen, reason string) {
	unseen := object{"seed": u.Seed}
	if u.Below > 0 {
		unseen["below"] = u.Below
	}
	if len(u.Gaps) > 0 {
		unseen["gaps"] = u.Gaps
	}
	if len(u.Columns) > 0 {
		unseen["columns"] = u.Columns
	}
	if u.EveryClass {
		unseen["every_class"] = true
	}
	d.Replace("data.unseen", unseen)
	d.Attribute("data.unseen", defaults.StartModel, reason)
}
