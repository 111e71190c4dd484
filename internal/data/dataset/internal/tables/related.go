package tables

import (
	"context"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/leak"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
)

// relatedRows keeps the rows of a group, or the copies of a row, in one split. The first of such rows is drawn like any
// other row, and the others follow it.
type relatedRows struct {
	// acrossParts restricts the rule to rows whose first relative is in an earlier part of the table (see
	// CSV.AppendedAt). partStart is the number of the first row in the current part.
	acrossParts bool
	partStart   int64
	// skipsMissing is true if a row without a group is related to no other row, as in a stratified split.
	skipsMissing bool
	rounding     Rounding // the value of CSV.RoundedCopies

	columns  columnSet // the columns in which related rows agree
	repeated []uint64  // the fingerprints of those columns that occur more than once, in ascending order
	first    []uint32  // for each of them, the number of the first row that has it, plus 1; 0 until that row is read
}

// findRelatedRows returns the rule for related rows in a split that is drawn by the given key.
//
// If a rule applies, it reads the table once to find the fingerprints that repeat. That takes 8 bytes for each row, no
// more than the plan of the split. A map from every fingerprint to its row would take up to five times as much.
func (s csvSource) findRelatedRows(ctx context.Context, h *core.Holdout, key partition.Key) (*relatedRows, error) {
	// A draw by group keeps the groups together by itself, but only within each part of the table.
	r := &relatedRows{acrossParts: key == partition.ByGroup || h.Group == "" && h.Copies == core.CopiesAppended, rounding: s.opts.RoundedCopies}
	r.skipsMissing = h.Group != "" && !r.acrossParts

	// A draw that hashes the inputs keeps copies together by itself.
	hashesInputs := h.ByContent && s.opts.RowID == ""
	related := h.Group != "" || h.Copies == core.CopiesTogether && !hashesInputs || h.Copies == core.CopiesAppended
	if !related || r.acrossParts && len(s.opts.AppendedAt) == 0 {
		return r, nil
	}

	var all []uint64
	err := s.eachCounted(ctx, func(rows *tablefile.Rows) error {
		if all == nil && h.Group != "" {
			at, err := rows.FindFor(h.Field("group"), []string{h.Group})
			if err != nil {
				return err
			}
			r.columns = columnSet{{at[0], core.ColCategory}}
		} else if all == nil {
			r.columns, _ = inputsAndTargets(s.opts, rows)
		}

		all = slices.Grow(all, max(int(rows.Expected())-len(all), 0))
		all = append(all, r.columns.fingerprint(rows, r.rounding))
		return nil
	})

	r.repeated = repeatedValues(all)
	r.first = make([]uint32, len(r.repeated))
	return r, err
}

// repeatedValues returns the values that occur more than once, in ascending order. It overwrites its argument.
func repeatedValues(all []uint64) []uint64 {
	slices.Sort(all)
	repeated := all[:0]
	for i := 1; i < len(all); i++ {
		if all[i] == all[i-1] {
			repeated = append(repeated, all[i])
		}
	}
	return slices.Clone(slices.Compact(repeated))
}

// follow ties the current row to an earlier row that it is related to, and reports whether there is one.
func (r *relatedRows) follow(plan *partition.Plan, rows *tablefile.Rows) bool {
	if len(r.repeated) == 0 || r.skipsMissing && isMissing(rows, r.columns[0].at, core.ColCategory) {
		return false
	}
	i, repeats := slices.BinarySearch(r.repeated, r.columns.fingerprint(rows, r.rounding))
	if !repeats {
		return false
	}
	if r.first[i] == 0 {
		r.first[i] = uint32(rows.Number) + 1
		return false
	}

	leader := int64(r.first[i]) - 1
	if r.acrossParts && leader >= r.partStart {
		return false
	}
	plan.Follow(rows.Number, leader)
	return true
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
// equals 1.5, nor on the noise that the rounding removes.
func (s columnSet) fingerprint(rows *tablefile.Rows, rounding Rounding) (hash uint64) {
	for _, c := range s {
		value := cellOf(rows, c.at, c.kind)
		if rounding != NoRounding && !math.IsNaN(value.Number) {
			value = leak.Number(rounding.apply(value.Number))
		}
		hash = stats.FingerprintWord(hash + value.Print)
	}
	return hash
}
