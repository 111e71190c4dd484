package tables

import (
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
)

// relatedRows keeps the rows of a group, or the copies of a row, in one split. The first of such rows is drawn like any
// other row, and the others follow it.
type relatedRows struct {
	opts    *CSV
	holdout *core.Holdout
	// acrossParts restricts the rule to rows whose first relative is in an earlier part of the table (see
	// CSV.AppendedAt). partStart is the number of the first row in the current part.
	acrossParts bool
	partStart   int64

	columns columnSet         // the columns in which related rows agree; nil until the first row has been read
	first   map[uint64]uint32 // maps the fingerprint of those columns to the first row that has it; nil if no rule applies
}

// newRelatedRows returns the rule for related rows in a split that is drawn by the given key.
func newRelatedRows(o *CSV, h *core.Holdout, key partition.Key) *relatedRows {
	r := &relatedRows{opts: o, holdout: h}
	// A draw by group keeps the groups together by itself, but only within each part of the table.
	r.acrossParts = key == partition.ByGroup || h.Group == "" && h.Copies == core.CopiesAppended

	related := h.Group != "" || h.Copies == core.CopiesTogether || h.Copies == core.CopiesAppended
	if related && (!r.acrossParts || len(o.AppendedAt) > 0) {
		r.first = map[uint64]uint32{}
	}
	return r
}

// follow ties the current row to an earlier row that it is related to, and reports whether there is one.
func (r *relatedRows) follow(plan *partition.Plan, rows *tablefile.Rows) (bool, error) {
	if r.first == nil {
		return false, nil
	}
	if group := r.holdout.Group; r.columns == nil && group != "" {
		at, err := rows.FindFor(r.holdout.Field("group"), []string{group})
		if err != nil {
			return false, err
		}
		r.columns = columnSet{{at[0], core.ColCategory}}
	} else if r.columns == nil {
		r.columns, _ = inputsAndTargets(r.opts, rows)
	}

	// In a stratified split, a row without a group is related to no other row.
	if r.holdout.Group != "" && !r.acrossParts && isMissing(rows, r.columns[0].at, core.ColCategory) {
		return false, nil
	}

	fingerprint := r.columns.fingerprint(rows)
	leader, found := r.first[fingerprint]
	if !found {
		r.first[fingerprint] = uint32(rows.Number)
	}
	if !found || r.acrossParts && int64(leader) >= r.partStart {
		return false, nil
	}
	plan.Follow(rows.Number, int64(leader))
	return true, nil
}

// columnSet lists columns of a table by their index and type.
type columnSet []typedColumn

type typedColumn struct {
	at   int
	kind string
}

// inputsAndTargets returns the columns that the model reads, and those that it predicts.
func inputsAndTargets(o *CSV, rows *tablefile.Rows) (inputs, targets columnSet) {
	for _, l := range newLearners(o, rows) {
		if IsTarget(o, l.name) {
			targets = append(targets, typedColumn{l.at, l.kind})
		} else if l.name != o.Weight {
			inputs = append(inputs, typedColumn{l.at, l.kind})
		}
	}
	return inputs, targets
}

// fingerprint returns a hash of the current row's values in the columns. It does not depend on their spelling, so 1.50
// equals 1.5.
func (s columnSet) fingerprint(rows *tablefile.Rows) (hash uint64) {
	for _, c := range s {
		hash = stats.FingerprintWord(hash + cellOf(rows, c.at, c.kind).Print)
	}
	return hash
}
