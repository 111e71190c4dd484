package resolve

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/input/startmodel"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// refinesSplits reports whether the job reads a table whose splits are not final yet.
func (r *resolver) refinesSplits() bool {
	return r.draft().MayRefineSplits() && !defaults.Of(r.spec).Resolved
}

// splitColumn holds out the rows that a column of the table marks as test or validation, unless the user has chosen
// these splits. An automatic job has done that already, before it chose its inputs.
func (r *resolver) splitColumn(ctx context.Context) (*job.Spec, error) {
	d := r.draft()
	isOpen := func(path string) bool {
		return !d.Has(path) || r.start.Training != nil && (chose(d.Spec, path+".fraction") || chose(d.Spec, path+".column"))
	}
	if !r.refinesSplits() || !r.defaults().ObeysSplitColumn || r.automatic != nil || !isOpen("data.test") {
		return r.spec, nil
	}

	// A split column that the job has inherited from its start model may not exist in the new table.
	if d.Data.Test.Column != "" {
		d.Replace("data.test", object{"fraction": r.defaults().TestFraction})
	}
	if d.Data.Validation.Column != "" && isOpen("data.validation") {
		d.Replace("data.validation", object{"fraction": r.defaults().ValidationFraction})
	}
	if _, err := d.Apply(); err != nil {
		return nil, err
	}

	d.ObeyColumn(dataset.FindSplitColumn(ctx, d.Data, r.root), isOpen)
	return d.Apply()
}

// separateRows makes sure that the rows which a job draws from its table are new to the model. Old rows stay in the
// splits that they had for the start model, and related rows stay in one split.
func (r *resolver) separateRows(ctx context.Context) (*job.Spec, error) {
	d := r.draft()
	if !r.refinesSplits() {
		return r.spec, nil
	}
	data := r.spec.Data
	split := d.RandomSplit()
	// The rule for appended copies, which a job may have inherited, does not cover the copies within a new table.
	copies := cmp.Or(data.Test.Copies, data.Validation.Copies)
	copiesOpen := split != "" && r.defaults().KeepsRelatedRows && (copies == "" || copies == dataset.CopiesAppended)

	kept, appended, err := r.keepOldSplits(ctx, d)
	switch {
	case err != nil:
		return nil, r.spec.Explain(err)
	// The old rows must be drawn by the old rules, so a new rule can only apply to the appended rows.
	case kept:
		if appended && copiesOpen && dataset.HasCopies(ctx, data, r.root) {
			d.Set(split+".copies", dataset.CopiesAppended)
		}
	case d.GroupEntities(ctx, data, r.root) != "":
	case copiesOpen && dataset.HasCopies(ctx, data, r.root):
		d.Replace(split+".copies", dataset.CopiesTogether)
		d.Because(split+".copies", "the table repeats more rows than chance explains")
	}
	return d.Apply()
}

// keepOldSplits handles a job that continues a model and draws its held-out rows at random. kept is true if the job's
// table begins with the model's table, and is split in the same way. If rows have been appended, keepOldSplits also sets
// data.appended_at. It returns an error if the job would be tested on the model's training rows.
func (r *resolver) keepOldSplits(ctx context.Context, d *draft.Draft) (kept, appended bool, err error) {
	if d.Has("data.appended_at") {
		return slices.Max(append(d.Data.AppendedAt(), 0)) > 0, false, nil
	}
	data, old := d.Data, r.start.Training
	if !r.defaults().TestsUnseenRows || old == nil ||
		!slices.Equal(draft.Texts(d.Value("data.target")), draft.Texts(old.Value("data.target"))) {
		return false, false, nil
	}

	// A split column is no protection if the model was trained on a random split, which disregarded that column.
	drawsTest := data.Test.Fraction > 0 || data.Test.Folds > 0 || data.Test.Column != "" && old.Data.Test.Fraction > 0
	if !drawsTest && data.Validation.Fraction == 0 || data.Test.Time+data.Validation.Time != "" {
		return false, false, nil
	}

	trained := trainedOn(r.start)
	rebuilt, rows, more := trained.Rebuild(ctx, data, r.root)
	begins := rebuilt != nil && startmodel.Digest(rebuilt) == r.start.Splits[shard.Train].SHA256
	if sameTest, _ := data.DrawsLike(&old.Data); begins && sameTest && !old.Data.Refit {
		borders := old.Data.AppendedAt()
		if more {
			borders = append(slices.Clone(borders), int(rows))
		}
		if len(borders) > 0 {
			d.Set("data.appended_at", borders)
			d.Because("data.appended_at", "the table begins with the rows of the start model")
		}
		return true, more, nil
	}

	switch {
	case drawsTest && begins && old.Data.Refit:
		return false, false, trainedRowsError(d.Spec, "data.refit left none of them out", "Continue from a model without refit")
	case drawsTest && begins:
		return false, false, trainedRowsError(d.Spec, "the job splits the table differently", "Keep the split that the model was trained with")
	case drawsTest && trained.OccursIn(ctx, data, r.root):
		return false, false, trainedRowsError(d.Spec, "rows have been removed, changed or reordered since", "Append the new rows to the model's unchanged table")
	}
	return false, false, nil
}

// trainedOn describes the table that a model was trained on.
func trainedOn(m *startmodel.Model) dataset.Trained {
	t := dataset.Trained{Data: m.Training.Data, Fit: m.Data.Fit, Records: m.Splits[shard.Train].Records}
	if InTrainingFile(t.Data.Test) {
		t.HeldOut += m.Splits[shard.Test].Records
	}
	if InTrainingFile(t.Data.Validation) {
		t.HeldOut += m.Splits[shard.Validation].Records
	}
	return t
}

func trainedRowsError(spec *job.Spec, cause, advice string) error {
	return nn.Error{Path: "data.test", Msg: fmt.Sprintf(
		"%s was trained on rows of %s, and %s, so the test set would contain some of them. "+
			"%s, train on the new rows alone, or test on a file of new rows with %s. If the model has seen none of the rows, use %s",
		spec.Start.Weights, spec.Data.Train.Path, cause, advice, remedy.Set("data.test", remedy.Verbatim("FILE")), remedy.Set("data.appended_at", 0))}
}
