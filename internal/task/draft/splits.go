package draft

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// MayUseNewFields reports whether defaults may add the fields of releases 0.8 to 0.11 that imply an edition. They may
// not if the job explicitly asks for the first edition (the oldest version of the numerics).
func (d *Draft) MayUseNewFields() bool { return !d.Has("edition") || d.Edition != edition.First }

// MayRefineSplits reports whether defaults may add the settings for split columns, related rows and appended rows. The
// first version of the random split does not support them.
func (d *Draft) MayRefineSplits() bool {
	_, isTable := d.Data.Options.(*dataset.CSV)
	return isTable && d.Data.Splitter != 1 && d.FeedSteps == 0 && d.Draws <= 1
}

// RandomSplit returns the path of the first split that is drawn from the training table at random, row by row. It
// returns "" if there is none, or if the job splits by group or by time.
func (d *Draft) RandomSplit() string {
	switch test, validation := d.Data.Test, d.Data.Validation; {
	case test.Group+test.Time+validation.Group+validation.Time != "":
		return ""
	case test.Fraction > 0 || test.Folds > 0:
		return "data.test"
	case validation.Fraction > 0:
		return "data.validation"
	}
	return ""
}

// ObeyColumn makes a split column select the test rows and the validation rows, if it marks any. isOpen reports whether
// the split at a path may be chosen. ObeyColumn returns the number of rows that the column then holds out.
func (d *Draft) ObeyColumn(c dataset.SplitColumn, isOpen func(path string) bool) (marked int) {
	obey := func(path string, rows int) {
		if rows > 0 && isOpen(path) {
			d.Replace(path, object{"column": c.Name})
			d.Because(path, "the column marks %d rows for this split", rows)
			marked += rows
		}
	}
	obey("data.test", c.Test)
	obey("data.validation", c.Validation)
	return marked
}

// SplitTable chooses the splits of a table whose rows must not simply be drawn at random, because it has a split column
// or the job continues a model. The model does not read a split column, unless the job gives it a type.
func (a *AutoJob) SplitTable(ctx context.Context, targets []profile.Column) error {
	if !a.MayRefineSplits() {
		return nil
	}
	data, records := a.Data.WithTypes(a.Table), int(a.Table.Rows-targets[0].Missing)

	// A user who specifies how to draw the test rows has decided against a split column.
	ownDraw := a.Has("data.test") && a.Data.Test.Path+a.Data.Test.Column == ""
	if !ownDraw {
		column := dataset.FindSplitColumn(ctx, data, a.Root)
		a.marked = a.ObeyColumn(column, func(path string) bool { return !a.Has(path) })
		if a.Data.Test.Column != "" { // The user or a cross-validation has already chosen the column.
			a.marked += column.Test
		}
		if err := a.applyAndIgnore(column.Name, "names the split of each row"); err != nil {
			return err
		}
	}

	if a.Start.Weights != "" {
		return a.inheritSplits(records)
	}
	return nil
}

// applyAndIgnore applies the pending changes. If the job then ignores the named column because it splits by it, the
// column's profile gets the given reason, and loses its warnings.
func (a *AutoJob) applyAndIgnore(name, reason string) error {
	if _, err := a.Apply(); err != nil {
		return err
	}
	if name == "" || a.Data.Options.(*dataset.CSV).Columns[name] != profile.Ignore {
		return nil
	}

	c := a.Table.Column(name)
	c.Type, c.Reason, c.Finding, c.Leak, c.HighCardinality = profile.Ignore, reason, "", "", false
	c.Numbers = nil // The range of the values would be shown instead of the reason.
	a.Table.Warnings = slices.DeleteFunc(a.Table.Warnings, func(w profile.Warning) bool { return w.Column == name })
	return nil
}

// inheritSplits copies the random splits of the start model's job, if the table is large enough to contain that job's
// table. Other settings would hold out rows on which the model was trained.
func (a *AutoJob) inheritSplits(records int) error {
	old, _ := startmodel.Read(a.Spec, a.Root) // Ignore the error: it is reported later, when the weights are loaded.
	ownRule := a.Has("data.test") && a.Data.Test.Path == "" || a.Has("data.validation") && a.Data.Validation.Path == ""
	if old.Training == nil || ownRule || int64(records) < old.Splits[shard.Train].Records {
		return nil
	}

	from := old.Training
	for _, split := range []struct {
		path  string
		files dataset.Files
	}{{"data.test", from.Data.Test}, {"data.validation", from.Data.Validation}} {
		f := split.files
		hasGroup := f.Group == "" || a.Table.Column(f.Group) != nil
		if f.Fraction > 0 && f.Column+f.Time == "" && hasGroup && from.Data.Format == a.Data.Format && !a.Has(split.path) {
			a.Settings = append(a.Settings, from.Copy(split.path))
			a.Because(split.path, "as in the job that trained the start model")
		}
	}
	_, err := a.Apply()
	return err
}
