package resolve

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// splitColumn holds out the rows that a column of the table marks as test or validation, unless the user has chosen
// these splits. An automatic job has done that already, before it chose its inputs.
func (r *resolver) splitColumn(ctx context.Context) (*job.Spec, error) {
	d := r.draft()
	isOpen := func(path string) bool {
		return !d.Has(path) || r.start.Training != nil && (chose(d.Spec, path+".fraction") || chose(d.Spec, path+".column"))
	}
	if !d.MayRefineSplits() || r.automatic != nil || !isOpen("data.test") {
		return r.spec, nil
	}

	// A split column that the job has inherited from its start model may not exist in the new table.
	drawInstead := func(path string, fraction float64) {
		split := object{"fraction": fraction}
		if table := d.Data.Options.(*dataset.CSV); table.Columns[table.Target] == profile.Category {
			split["stratify"] = true
		}
		d.Replace(path, split)
	}
	if d.Data.Test.Column != "" {
		drawInstead("data.test", defaults.TestFraction)
	}
	if d.Data.Validation.Column != "" && isOpen("data.validation") {
		drawInstead("data.validation", defaults.ValidationFraction)
	}
	if _, err := d.Apply(); err != nil {
		return nil, err
	}

	d.ObeyColumn(dataset.FindSplitColumn(ctx, d.Data, r.root), isOpen)
	return d.Apply()
}

// inheritRowIdentity makes a job recognize the rows of its table in the same way as its start model did. Otherwise it
// could neither repeat the model's split nor use its bound.
func (r *resolver) inheritRowIdentity(ctx context.Context) (*job.Spec, error) {
	d, old := r.draft(), r.start.Training
	if old == nil || !d.MayRefineSplits() {
		return r.spec, nil
	}

	if rounding := old.Value("data.rounded_copies"); rounding != nil {
		d.Set("data.rounded_copies", rounding)
	}
	id := old.Data.RowID()
	switch {
	case id == "" || d.Has("data.row_id") || dataset.FindRowID(ctx, d.Data, r.root, id) != id:
	case trainedOn(r.start).MayHaveOtherIDsIn(ctx, d.Data, r.root):
		disregardID(d, id)
	default:
		d.Set("data.row_id", id)
	}
	return d.Apply()
}

// disregardID makes a job recognize its rows by their inputs, although its start model had the given id column.
func disregardID(d *draft.Draft, id string) {
	d.Replace("data.row_id", "")
	d.Because("data.row_id", "the values of %q may not have stayed with their rows", id)
}

// identifyRows chooses how a job recognizes its rows, unless a start model has decided that. copies describes the table.
func (r *resolver) identifyRows(ctx context.Context, d *draft.Draft, copies dataset.Copies) {
	if r.startBound(&d.Data) != nil || d.Data.Unseen.Below > 0 && d.Data.Unseen.Below < 1 {
		return
	}

	if copies.Rounded != "" {
		d.Set("data.rounded_copies", string(copies.Rounded))
		d.Because("data.rounded_copies", "rounding noise must not put a row or its copy into another split")
	}
	// A copy goes to the split of its original, whatever its own id is. With many copies, the model's bound would
	// therefore miss many of its training rows.
	if !copies.Many && d.Data.DrawsByContent() && !d.Has("data.row_id") {
		if id := dataset.FindRowID(ctx, d.Data, r.root, ""); id != "" {
			d.Set("data.row_id", id)
			d.Because("data.row_id", "a job that continues the model can then recognize rows whose values have changed")
		}
	}
}

// separateRows makes sure that the rows which a job draws from its table are new to the model. Old rows stay in the
// splits that they had for the start model, and related rows stay in one split.
func (r *resolver) separateRows(ctx context.Context) (*job.Spec, error) {
	d := r.draft()
	if !d.MayRefineSplits() {
		return r.spec, nil
	}
	data := r.spec.Data
	split := d.RandomSplit()
	// The rule for appended copies, which a job may have inherited, does not cover the copies within a new table.
	copies := cmp.Or(data.Test.Copies, data.Validation.Copies)
	copiesOpen := split != "" && (copies == "" || copies == dataset.CopiesAppended)

	kept, appended, err := r.keepOldSplits(ctx, d)
	switch {
	case err != nil:
		return nil, r.spec.Explain(err)
	// The old rows must be drawn by the old rules, so a new rule can only apply to the appended rows. It would also move
	// rows that were appended for an earlier model, so it is too late for it if there are any.
	case kept:
		isFirstAppend := appended && len(r.start.Training.Data.AppendedAt()) == 0
		if isFirstAppend && copiesOpen && d.RandomSplit() != "" && dataset.FindCopies(ctx, data, r.root).Many {
			d.Set(split+".copies", dataset.CopiesAppended)
		}
	case d.RandomSplit() != "":
		found := dataset.FindCopies(ctx, data, r.root)
		r.identifyRows(ctx, d, found)
		// A hash of the inputs keeps rare copies together without being asked, but a hash of the id does not.
		if path := d.RandomSplit() + ".copies"; copiesOpen && (found.Many || found.Rare && d.Sets("data.row_id")) {
			d.Replace(path, dataset.CopiesTogether)
			d.Because(path, "the table repeats more rows than chance explains")
		}
	}
	if _, err := d.Apply(); err != nil {
		return nil, err
	}

	r.keepNumericInputs(d)
	return d.Apply()
}

// unknownValues lets a model accept unknown categories if the groups of some column explain its target. Such a model is
// measured on new values of that column, and will meet them when it predicts. An automatic job always accepts them.
func (r *resolver) unknownValues(ctx context.Context) (*job.Spec, error) {
	d := r.draft()
	if !d.MayRefineSplits() || d.Has("data.unknown") {
		return r.spec, nil
	}

	// A numeric column has no unknown values.
	kind := d.Data.Options.(*dataset.CSV).Columns[dataset.FindGroups(ctx, d.Data, r.root).Column]
	if kind == profile.Category || kind == draft.TypeID {
		d.Set("data.unknown", "zero")
	}
	return d.Apply()
}

// keepNumericInputs states the type of a numeric column that the start model reads, and by which the job now splits its
// table. Without a type, such a column would be ignored, and the inputs would no longer fit the model.
func (r *resolver) keepNumericInputs(d *draft.Draft) {
	if r.start.Data == nil {
		return
	}
	if keepsInput, _ := r.start.Keeps(&d.Start); !keepsInput {
		return
	}

	test, validation := d.Data.Test, d.Data.Validation
	splitBy := []string{test.Group, test.Column, validation.Group, validation.Column}
	stated, _ := d.Value("data.columns").(object)
	missing := object{}
	for _, c := range r.start.Data.Fit.Columns {
		isIgnored := d.Data.Options.(*dataset.CSV).Columns[c.Name] == profile.Ignore
		if c.Type == profile.Number && slices.Contains(splitBy, c.Name) && isIgnored && stated[c.Name] == nil {
			missing[c.Name] = c.Type
		}
	}
	if len(missing) > 0 {
		d.Replace("data.columns", draft.Overlay(stated, missing))
	}
}

// keepOldSplits handles a job that continues a model and draws its held-out rows at random. kept is true if the job's
// table begins with the model's table, and is split in the same way. If rows have been appended, keepOldSplits also sets
// data.appended_at. If the job would be tested on the model's training rows, and holdOutUnseen cannot prevent that, it
// removes the test set. It returns an error instead if the user has asked for another kind of split.
func (r *resolver) keepOldSplits(ctx context.Context, d *draft.Draft) (kept, appended bool, err error) {
	if d.Has("data.appended_at") {
		return slices.Max(append(d.Data.AppendedAt(), 0)) > 0, false, nil
	}
	data, old := d.Data, r.start.Training
	if old == nil || !slices.Equal(draft.Texts(d.Value("data.target")), draft.Texts(old.Value("data.target"))) {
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
	// The model's bound on unseen rows refers to its groups, so a changed table needs them too, if it has the column.
	_, hasGroup := data.Options.(*dataset.CSV).Columns[old.Data.Group()]
	hasGroup = hasGroup || r.table != nil && r.table.Column(old.Data.Group()) != nil
	if begins || hasGroup && r.startBound(&data) != nil {
		inheritRelatedRows(d, &old.Data)
		if _, err := d.Apply(); err != nil {
			return false, false, err
		}
	}
	findsUnseen := r.findsUnseenRows(&d.Data)
	sameTest, sameValidation := d.Data.DrawsLike(&old.Data)
	if begins && sameTest && (sameValidation || !findsUnseen) && !old.Data.Refit {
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

	if findsUnseen || !drawsTest || !begins && !trained.OccursIn(ctx, data, r.root) {
		return false, false, nil
	}

	// The table may have changed without moving a test row, for example because a training row was corrected. An error
	// in the data is reported later, unless the job is refused here.
	if now, err := ReadData(ctx, d.Spec, r.root); err == nil && now.Test != nil && r.start.Isolates(shard.Test, now.Test, now.Train) {
		return true, false, nil
	}

	cause, advice := "rows have been removed, changed or reordered since then", "Append the new rows to the model's unchanged table"
	switch {
	case !begins && data.Test.Fraction > 0 && data.Test.Column == "":
		dropTestSet(d, cause)
		_, err := d.Apply()
		return false, false, err
	case begins && old.Data.Refit:
		cause, advice = "data.refit trained it on all of them", "Continue from a model without refit"
	case begins && InTrainingFile(old.Data.Test):
		cause, advice = "the job splits the table differently", "Keep the model's split with "+remedy.Set("data.test", old.Value("data.test"))
	case begins:
		cause, advice = "none of them were held out for testing", "Leave out data.test"
	}
	return false, false, trainedRowsError(d.Spec, cause, advice)
}

// inheritRelatedRows copies the start model's rules for groups, copies and stratification to a job that splits the same
// table at random and states no such rules. The start model's job usually got them by default, so the user's job file
// lacks them.
func inheritRelatedRows(d *draft.Draft, old *dataset.Spec) {
	split := d.RandomSplit()
	inherit := func(key, value string) {
		if split != "" && value != "" && !d.Has("data.test."+key) && !d.Has("data.validation."+key) {
			d.Replace(split+"."+key, value)
			d.Because(split+"."+key, "as in the job that trained the start model")
		}
	}
	inherit("group", cmp.Or(old.Test.Group, old.Validation.Group))
	inherit("copies", cmp.Or(old.Test.Copies, old.Validation.Copies))

	if old.Test.Stratify && d.Data.Test.Fraction == old.Test.Fraction && old.Test.Fraction > 0 && !d.Has("data.test.stratify") {
		d.Replace("data.test.stratify", true)
		d.Because("data.test.stratify", "as in the job that trained the start model")
	}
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

// dropTestSet removes a random test set that would contain the start model's training rows, and tells the user why.
func dropTestSet(d *draft.Draft, cause string) {
	test := d.Data.Test
	if test.Fraction == 0 {
		return
	}

	// The rules for related rows apply to both sets.
	for key, value := range map[string]string{"group": test.Group, "copies": test.Copies} {
		if value != "" && d.Data.Validation.Fraction > 0 {
			d.Set("data.validation."+key, value)
		}
	}
	d.Replace("data.test", nil)
	d.Note(fmt.Sprintf("there will be no test score, because it would look too good: %s was trained on rows of %s, and %s. "+
		"To get one, name a file of new rows with %s. If the model has seen none of the rows, use %s",
		d.Start.Weights, d.Data.Train.Path, cause, remedy.Set("data.test", remedy.Verbatim("FILE")), remedy.Set("data.appended_at", 0)))
}

func trainedRowsError(spec *job.Spec, cause, advice string) error {
	return nn.Error{Path: "data.test", Msg: fmt.Sprintf(
		"the test set would contain rows that the model has already seen: %s was trained on rows of %s, and %s. "+
			"%s, train on the new rows alone, or test on a file of new rows with %s. If the model has seen none of the rows, use %s",
		spec.Start.Weights, spec.Data.Train.Path, cause, advice, remedy.Set("data.test", remedy.Verbatim("FILE")), remedy.Set("data.appended_at", 0))}
}
