package tables

import (
	"context"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// A model's bound protects only rows whose hashed values are unchanged, and one table cannot show which values will
// change. Ids that run 1, 2, 3, … may be serial numbers, which stay with their rows, or row numbers, which the next export
// assigns afresh. The model therefore stores a checksum of each column, and the next job compares its table with them.
//
// Each checksum covers all of the table's first rows at once. Checksums of smaller parts would reveal more changes, but
// they would also tell a reader of the model file which records it was trained on.

const (
	// The checksums cover at most this many input columns and rows.
	maxSummedColumns = 64
	maxSummedRows    = 1 << 16
	// minChanged is the fraction of rows whose inputs must have changed before that matters. A few corrected values
	// must not cost a job its test set.
	minChanged = 0.02
)

// summer computes the checksums of a table.
type summer struct {
	limit int64 // the number of rows to sum
	idAt  int   // the index of the id column, or -1

	names           []string
	inputs, targets columnSet
	hasher          rowHasher
	byTarget, byRow []uint32 // one sum for each of the inputs
	result          shard.Checksums
	hasOtherNumbers bool // Some id is not the number of its row.
}

// newSummer returns a summer for the first rows of a table, up to the given limit. id is "" if the table has none.
func newSummer(o *CSV, rows *tablefile.Rows, hashed columnSet, id string, limit int64) *summer {
	s := &summer{limit: limit, idAt: slices.Index(rows.Names, id), names: rows.Names, hasher: rowHasher{inputs: hashed, rounding: o.RoundedCopies}}
	if id == "" || s.idAt < 0 {
		s.idAt, s.hasOtherNumbers = -1, true
	}
	s.inputs, s.targets = inputsAndTargets(o, rows)
	s.inputs = s.inputs[:min(len(s.inputs), maxSummedColumns)]
	s.byTarget, s.byRow = make([]uint32, len(s.inputs)), make([]uint32, len(s.inputs))
	return s
}

// see adds the current row.
func (s *summer) see(rows *tablefile.Rows) {
	s.hasOtherNumbers = s.hasOtherNumbers || cellOf(rows, s.idAt, core.ColNumber).Number != float64(rows.Number+1)
	if s.result.Rows == s.limit {
		return
	}
	s.result.Rows++

	// Each value is summed together with its row's target. Unrelated tables often have the same values in a column, such
	// as the days of a year, but hardly with the same targets.
	target := s.targets.fingerprint(rows, NoRounding)
	for i := range s.inputs {
		value := s.inputs[i:i+1].fingerprint(rows, NoRounding)
		s.byTarget[i] += uint32(stats.FingerprintWord(value + target>>1))
		s.byRow[i] += uint32(stats.FingerprintWord(value + uint64(rows.Number)))
	}
	if s.idAt >= 0 {
		s.result.IDs += uint32(stats.FingerprintWord(cellOf(rows, s.idAt, core.ColCategory).Print + target>>1))
	}

	signs := stats.FingerprintWord(s.hasher.content(s.hasher.inputs, rows))
	for i := range s.result.Inputs {
		s.result.Inputs[i] += int32(signs>>i&1)*2 - 1
	}
}

// checksums returns the checksums of the rows so far. It returns nil for a nil summer.
func (s *summer) checksums() *shard.Checksums {
	if s == nil {
		return nil
	}
	byName := func(sums []uint32) map[string]uint32 {
		named := map[string]uint32{}
		for i, c := range s.inputs {
			named[s.names[c.at]] = sums[i]
		}
		return named
	}
	result := s.result
	result.ByTarget = byName(s.byTarget)
	if !s.hasOtherNumbers {
		result.ByRow = byName(s.byRow)
	}
	return &result
}

// Changes describes how a table differs from a model's table, as far as the model's checksums show that.
type Changes struct {
	// SameRows is true if the table begins with the model's rows, in whichever order, although some columns may differ.
	SameRows bool
	// Inputs is true if more than a few of those rows have other inputs now.
	Inputs bool
	// IDs is true if the ids of the model's rows belong to other rows now, or to none.
	IDs bool
}

// FindChanges compares a table with a model's table. id is the data.row_id of the model's job.
func FindChanges(ctx context.Context, o *CSV, e *core.Env, whole core.Split, id string, model *shard.Unseen) (Changes, error) {
	old := model.Checksums
	if old == nil {
		old = &shard.Checksums{}
	}
	source := csvSource{WithDefaults(o), e, whole}
	var s *summer
	err := source.eachCounted(ctx, func(rows *tablefile.Rows) error {
		if s == nil {
			hashed, _ := hashedInputs(source.opts, rows, model.Columns)
			s = newSummer(source.opts, rows, hashed, id, old.Rows)
		}
		if s.see(rows); s.hasOtherNumbers && s.result.Rows == old.Rows {
			return io.EOF
		}
		return nil
	})
	now := s.checksums()
	if err != nil || now == nil {
		return Changes{}, err
	}

	c := Changes{SameRows: mostlyAgree(old.ByTarget, now.ByTarget)}
	c.Inputs = c.SameRows && changedRows(old, now) > max(minChanged*float64(old.Rows), 2)
	// Ids with gaps or in another order are serial numbers. Otherwise the old numbers must still have their old values.
	isRenumbered := now.ByRow != nil && !mostlyAgree(old.ByRow, now.ByRow)
	c.IDs = isRenumbered || c.SameRows && now.IDs != old.IDs
	return c, nil
}

// mostlyAgree reports whether at least half of the old checksums are unchanged.
func mostlyAgree(old, now map[string]uint32) bool {
	unchanged := 0
	for name, sum := range old {
		if now[name] == sum {
			unchanged++
		}
	}
	return unchanged > 0 && 2*unchanged >= len(old)
}

// changedRows estimates how many rows have other inputs in one table than in the other. Each such row replaces a random
// sign by another in every counter, so it adds 2 to the expected square of their difference.
func changedRows(old, now *shard.Checksums) float64 {
	var squares int64
	for i, n := range now.Inputs {
		difference := int64(n - old.Inputs[i])
		squares += difference * difference
	}
	return float64(squares) / float64(2*len(now.Inputs))
}
