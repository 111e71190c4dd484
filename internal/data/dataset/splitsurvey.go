package dataset

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// The functions in this file examine a table to find out how it must be split. They find nothing in other formats, in a
// table without a target, or in a table that cannot be read. Inspect reports the errors of such a table.

// These are the values of Files.Copies.
const (
	CopiesTogether = core.CopiesTogether
	CopiesAppended = core.CopiesAppended
	CopiesApart    = core.CopiesApart
)

// SplitColumn describes a column that names the split of each row. Name is empty if there is no such column. Test and
// Validation are the numbers of rows that it marks for these splits.
type SplitColumn = tables.SplitColumn

// Copies describes the rows of a table that have equal inputs.
type Copies = tables.Copies

// WithTypes returns a copy of s that reads a table with the column types and the dialect in t, a result of Profile.
func (s Spec) WithTypes(t *profile.Table) Spec {
	if o, ok := s.Options.(*CSV); ok {
		s.Options = tables.Typed(*o, t)
	}
	return s
}

// FindSplitColumn returns the column of the training table whose values name splits, such as train and test.
func FindSplitColumn(ctx context.Context, spec Spec, root string) SplitColumn {
	return survey(ctx, spec, root, "split column", tables.FindSplitColumn)
}

// Groups describes a column whose values repeat and explain much of the target, such as a patient's or a vendor's id.
type Groups = tables.Groups

// FindGroups returns the column of the training table whose groups explain the most of the target, if they explain much.
func FindGroups(ctx context.Context, spec Spec, root string) Groups {
	return survey(ctx, spec, root, "groups", tables.FindGroups)
}

// FindCopies describes the rows of the training table that have equal inputs.
func FindCopies(ctx context.Context, spec Spec, root string) Copies {
	return survey(ctx, spec, root, "equal rows", tables.FindCopies)
}

// FindRowID returns the value of data.row_id that suits the training table, or "" if it has no unique id. It prefers the
// column with the given name, if the table has one.
func FindRowID(ctx context.Context, spec Spec, root, preferred string) string {
	if o, ok := spec.Options.(*CSV); ok {
		spec.Options = core.Changed(o, func(c *CSV) { c.RowID = preferred })
	}
	return survey(ctx, spec, root, "row id", tables.FindRowID)
}

// survey applies a function to all rows of the training table, and caches the result under the name kind.
func survey[T any](ctx context.Context, spec Spec, root, kind string, find func(context.Context, *CSV, *core.Env, core.Split) (T, error)) (none T) {
	o, whole, ok := spec.wholeTable()
	if !ok {
		return none
	}

	spec.Test, spec.Validation = Files{}, Files{} // All folds of a cross-validation then share one cache entry.
	found, err := remember(ctx, spec, root, kind, func() (*T, error) {
		found, err := find(ctx, o, spec.env(root), whole)
		return &found, err
	})
	if err != nil {
		return none
	}
	return *found
}

// wholeTable returns the options and all rows of the training table. ok is false unless the spec describes a table on
// this machine in which each row is one record with a target.
func (s *Spec) wholeTable() (o *CSV, whole core.Split, ok bool) {
	o, ok = s.Options.(*CSV)
	if !ok || o.Target == "" || len(o.Negatives) > 0 || s.Local() != nil {
		return nil, whole, false
	}
	train, _, _ := s.splits()
	return o, train.Whole(), true
}

// AppendedAt returns CSV.AppendedAt, or nil if the data are not a table.
func (s *Spec) AppendedAt() []int {
	if o, ok := s.Options.(*CSV); ok {
		return o.AppendedAt
	}
	return nil
}

// RowID returns the column by whose hash the rows of a table are drawn, or "" if the inputs or the groups are hashed.
func (s *Spec) RowID() string {
	if o, ok := s.Options.(*CSV); ok && s.DrawsByContent() && s.Group() == "" {
		return o.RowID
	}
	return ""
}

func (s *Spec) rounding() tables.Rounding {
	if o, ok := s.Options.(*CSV); ok {
		return o.RoundedCopies
	}
	return tables.NoRounding
}

// CanUseBound reports whether s hashes its records in a way that a model's bound refers to. old is the data section of
// the model's job.
func (s *Spec) CanUseBound(old *Spec, bound *shard.Unseen) bool {
	return (s.RowID() == old.RowID() || s.RowID() == "" && bound.ByInputs) && s.rounding() == old.rounding()
}

// DrawsLike reports whether s and old hold out the same test rows from a table, and whether they hold out the same
// validation rows too. It disregards the settings that affect only rows which are appended to the table of old.
func (s *Spec) DrawsLike(old *Spec) (test, validation bool) {
	rule := func(s *Spec, f Files) Files {
		if !core.HeldOut(f) {
			return Files{}
		}
		h := s.holdout()
		f.Group, f.Time, f.Column, f.Copies = h.Group, h.Time, h.Column, ""
		if h.Copies == CopiesTogether || h.Copies == CopiesAppended && len(old.AppendedAt()) > 0 {
			f.Copies = h.Copies
		}
		return f
	}
	sameDraw := s.DrawsByContent() == old.DrawsByContent() && s.Unseen.Below == old.Unseen.Below && slices.Equal(s.Unseen.Gaps, old.Unseen.Gaps)
	sameHashes := s.RowID() == old.RowID() && s.rounding() == old.rounding()
	test = sameDraw && sameHashes && rule(s, s.Test) == rule(old, old.Test)
	return test, test && rule(s, s.Validation) == rule(old, old.Validation) && s.Unseen.EveryClass == old.Unseen.EveryClass
}

// Trained describes the table that a model was trained on, as far as its file records it.
type Trained struct {
	Data Spec      // the data section of the job that trained the model
	Fit  shard.Fit // the model's preprocessing
	// Records is the number of training records, and HeldOut is the number of records that were held out of the same file.
	Records, HeldOut int64
}

// Rebuild assumes that the training table of spec begins with the model's table. It encodes the training records as the
// model's job did, and returns their manifest, whose checksums show whether the assumption is true. It also returns the
// number of rows of the model's table, and whether more rows follow. The manifest is nil if it cannot be built.
func (t Trained) Rebuild(ctx context.Context, spec Spec, root string) (m *shard.Manifest, rows int64, more bool) {
	now, isTable := spec.Options.(*CSV)
	old := t.Data
	old.Name, old.Scope, old.Decoding, old.TokenizerFile = spec.Name, spec.Scope, spec.Decoding, spec.TokenizerFile
	old.Train = spec.Train
	for _, f := range []*Files{&old.Test, &old.Validation} {
		if !core.HeldOut(*f) {
			*f = Files{}
		}
	}
	o, whole, ok := old.wholeTable()
	if !ok || !isTable {
		return nil, 0, false
	}
	// A model file does not record where its tokenizers came from.
	old.Options = core.Changed(o, func(c *CSV) { c.Tokenizers = now.Tokenizers })

	rows, more, err := tables.RowsOfRecords(ctx, o, old.env(root), whole, t.Records+t.HeldOut)
	if err != nil || rows == 0 {
		return nil, 0, false
	}
	if more {
		old.Train.Take = rows - old.Train.Skip
	}
	all, _, _ := Inspect(ctx, old, root, func(m *shard.Manifest) error {
		tokenizers := m.Fit.Tokenizers
		m.Fit = t.Fit
		m.Fit.Tokenizers = tokenizers
		return old.hooks().LayOut(m)
	})
	return all.Train, rows, more
}

// OccursIn reports whether there is evidence that the training table of spec contains rows that the model was trained
// on, in whichever order. That takes the model's checksums, or numeric columns with many distinct values.
func (t Trained) OccursIn(ctx context.Context, spec Spec, root string) bool {
	o, whole, ok := spec.wholeTable()
	if !ok {
		return false
	}
	if changes := t.changesIn(ctx, spec, root); changes.SameRows || changes.IDs {
		return true
	}
	found, err := tables.HasTrainedRows(ctx, o, spec.env(root), whole, t.Fit.Columns, t.Records)
	return found && err == nil
}

// changesIn compares the training table of spec with the model's checksums.
func (t Trained) changesIn(ctx context.Context, spec Spec, root string) tables.Changes {
	o, whole, ok := spec.wholeTable()
	if !ok || t.Fit.Unseen == nil || t.Fit.Unseen.Checksums == nil {
		return tables.Changes{}
	}
	// An error in the data is reported later.
	changes, _ := tables.FindChanges(ctx, o, spec.env(root), whole, t.Data.RowID(), t.Data.rounding(), t.Fit.Unseen)
	return changes
}

// MayHaveOtherIDsIn reports whether the training table of spec may have given the ids of the model's rows to other rows.
func (t Trained) MayHaveOtherIDsIn(ctx context.Context, spec Spec, root string) bool {
	changes := t.changesIn(ctx, spec, root)
	return changes.IDs || changes.MayBeRenumbered
}

// IsHeldOutBy reports whether there is evidence that spec, which draws by content, holds out some of the model's training
// rows. It needs the same kinds of evidence as OccursIn.
func (t Trained) IsHeldOutBy(ctx context.Context, spec Spec, root string) bool {
	o, _, ok := spec.wholeTable()
	if !ok {
		return false
	}
	changes := t.changesIn(ctx, spec, root)
	if spec.RowID() != "" && (changes.IDs || changes.MayBeRenumbered && changes.SameRows) {
		return true
	}
	if spec.RowID() == "" && spec.Group() == "" && changes.Inputs {
		return true
	}
	train, _, _ := spec.splits()
	found, err := tables.HoldsOutTrainedRows(ctx, o, spec.env(root), train, t.Fit.Columns)
	return found && err == nil
}
