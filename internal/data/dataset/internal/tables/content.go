package tables

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
)

// rowHasher computes the hashes by which the rows of a table are drawn (see partition.Content).
type rowHasher struct {
	inputs, group columnSet
	images        *imageReader
	// skipsMissing is true if a row without a group is related to no other row, as in a stratified split.
	skipsMissing bool
	rounding     Rounding // the value of CSV.RoundedCopies

	// inputsHash is the last result of ofInputs, and inputsRow is the number of its row plus 1.
	inputsHash uint64
	inputsRow  int64
}

// newRowHasher chooses the columns to hash, and records them in h. It also gives the plan its rule for copies.
func (s csvSource) newRowHasher(ctx context.Context, h *core.Holdout, plan *partition.Plan, rows *tablefile.Rows) (*rowHasher, error) {
	o := s.opts
	r := &rowHasher{images: s.locateImages(ctx, imageColumns(o), NamedColumns(o)), skipsMissing: plan.Key != partition.ByGroup, rounding: o.RoundedCopies}

	// An id is hashed like a group, which usually has only one row.
	group, field := h.Group, h.Field("group")
	if group == "" {
		group, field = o.RowID, "data.row_id"
	}
	if group != "" {
		at, err := rows.FindFor(field, []string{group})
		if err != nil {
			return nil, err
		}
		r.group = columnSet{{at[0], core.ColCategory}}
	}

	r.inputs, h.Hashed = hashedInputs(o, rows, h.Unseen.Columns)

	plan.Content.Together = func(rows, distinct int) bool {
		// More frequent copies have the setting "together", unless FindCopies has found that chance explains them.
		rare := float64(rows-distinct) < minCopies*float64(rows)
		return o.RowID != "" || h.Copies == core.CopiesTogether || h.Copies != core.CopiesApart && rare
	}
	return r, nil
}

// hashedInputs returns the columns that a start model has hashed, which have the given names. If some are missing, they
// have probably been renamed, so the job's own inputs take their place. It also returns the names of its result.
func hashedInputs(o *CSV, rows *tablefile.Rows, names []string) (columnSet, []string) {
	index := rows.Index()
	isMissing := func(name string) bool { _, ok := index[name]; return !ok }
	if len(names) == 0 || slices.ContainsFunc(names, isMissing) {
		inputs, _ := inputsAndTargets(o, rows)
		slices.SortFunc(inputs, func(a, b typedColumn) int { return a.at - b.at })
		names = nil
		for _, c := range inputs {
			names = append(names, rows.Names[c.at])
		}
	}

	var columns columnSet
	for _, name := range names {
		columns = append(columns, typedColumn{index[name], ColumnType(o, name)})
	}
	return columns, names
}

// hash returns the hash of the current row's group or id, or else of its inputs.
func (r *rowHasher) hash(rows *tablefile.Rows) uint64 {
	if r.group == nil || r.skipsMissing && isMissing(rows, r.group[0].at, core.ColCategory) {
		return r.ofInputs(rows)
	}
	return r.content(r.group, rows)
}

// ofInputs returns the hash of the current row's inputs. It computes that only once for each row.
func (r *rowHasher) ofInputs(rows *tablefile.Rows) uint64 {
	if r.inputsRow != rows.Number+1 {
		r.inputsHash, r.inputsRow = r.content(r.inputs, rows), rows.Number+1
	}
	return r.inputsHash
}

// content is like columnSet.fingerprint, but gives the same hash if a later job reads a number or a text as another
// type, or ignores it. It hashes the bytes of an image, so that a row keeps its split if the file is renamed. Stored
// models depend on its results.
func (r *rowHasher) content(columns columnSet, rows *tablefile.Rows) (hash uint64) {
	for _, c := range columns {
		v, isNumber := rows.Plain(c.at)
		if !isNumber && c.kind == core.ColNumber {
			var err error
			v, err = rows.Parse(c.at, rows.Field(c.at))
			isNumber = err == nil && !math.IsNaN(v)
		}

		switch {
		case c.kind == core.ColImage && !isMissing(rows, c.at, c.kind):
			file, err := r.images.read(rows.Names[c.at], rows.Field(c.at))
			if err != nil { // The encoding pass reports the error. Until then, unreadable files must not look like copies.
				file = []byte(rows.Field(c.at))
			}
			hash += stats.Fingerprint(file)
		case isNumber:
			hash += math.Float64bits(r.rounding.apply(v))
		case !isMissing(rows, c.at, core.ColNumber):
			hash += stats.Fingerprint(strings.TrimSpace(rows.Field(c.at)))
		default:
			hash++
		}
		hash = stats.FingerprintWord(hash + 1)
	}
	return hash
}
