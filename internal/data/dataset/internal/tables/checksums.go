package tables

import (
	"context"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// A model's bound protects only rows whose hashed values are unchanged, and one table cannot show which values will
// change. Its ids may stay with their rows, or be row numbers that the next export assigns afresh. The model therefore
// stores checksums of its table, and the next job compares its own table with them.
//
// Each checksum mixes many rows. Finer ones would reveal more changes, but they would also tell a reader of the model
// file which records it was trained on.

const (
	// The checksums of the columns cover at most this many columns and rows.
	maxSummedColumns = 64
	maxSummedRows    = 1 << 16
	// minChanged is the fraction of rows whose inputs must have changed before that matters. A few corrected values
	// must not cost a job its test set.
	minChanged = 0.02
	// maxMeanCopies is how often the inputs of a typical row may occur for the sketches to be compared.
	maxMeanCopies = 4
)

// summer computes the checksums of a table.
type summer struct {
	hasher *rowHasher
	ids    *numbering // nil if the rows are not hashed by ids
	names  []string
	rows   int64

	// The sums of the columns end after limit rows.
	limit           int64
	inputs, targets columnSet
	sums            []uint32
	// pairs, if not nil, counts the combinations of a value and a target in each column.
	pairs []stats.Sketch

	ofInputs, withIDs countSketch
}

func newSummer(o *CSV, rows *tablefile.Rows, hasher *rowHasher, hasID bool) *summer {
	s := &summer{hasher: hasher, names: rows.Names, limit: maxSummedRows}
	s.inputs, s.targets = inputsAndTargets(o, rows)
	s.inputs = s.inputs[:min(len(s.inputs), maxSummedColumns)]
	s.sums = make([]uint32, len(s.inputs))
	if hasID {
		s.ids = newNumbering(hasher.group[0].at, slices.Concat(s.targets, s.inputs))
	}
	return s
}

// see adds the current row.
func (s *summer) see(rows *tablefile.Rows) {
	inputs := s.hasher.ofInputs(rows)
	s.ofInputs.add(inputs)
	if s.ids != nil {
		s.ids.see(rows)
		s.withIDs.add(inputs + stats.FingerprintWord(s.hasher.hash(rows)))
	}
	s.rows++
	if s.rows > s.limit {
		return
	}

	// Each value is summed together with its row's target. Unrelated tables often have the same values in a column, such
	// as the days of a year, but hardly with the same targets.
	target := s.targets.fingerprint(rows, ToDecimals)
	for i := range s.inputs {
		pair := stats.FingerprintWord(s.inputs[i:i+1].fingerprint(rows, ToDecimals) + target>>1)
		s.sums[i] += uint32(pair)
		if s.pairs != nil {
			s.pairs[i].Add(pair)
		}
	}
}

// checksums returns the checksums of the rows so far. It returns nil for a nil summer.
func (s *summer) checksums() *shard.Checksums {
	if s == nil {
		return nil
	}
	buckets := bucketsFor(s.rows)
	result := &shard.Checksums{Rows: s.rows, Columns: map[string]uint32{}, Inputs: s.ofInputs.folded(buckets)}
	for i, c := range s.inputs {
		result.Columns[s.names[c.at]] = s.sums[i]
	}
	if s.ids != nil {
		result.WithIDs, result.Numbers = s.withIDs.folded(buckets), s.ids.result(s.names)
	}
	return result
}

// hasRowsOf reports whether at least half of a model's columns have the same sums, and a design does not explain that.
func (s *summer) hasRowsOf(old *shard.Checksums) bool {
	unchanged, isEvidence := 0, false
	for i, c := range s.inputs {
		if sum, ok := old.Columns[s.names[c.at]]; ok && sum == s.sums[i] {
			unchanged++
			isEvidence = isEvidence || !isDesigned(&s.pairs[i])
		}
	}
	return isEvidence && 2*unchanged >= len(old.Columns)
}

// isDesigned reports whether the combinations of a value and a target look planned, as in an experiment that repeats each
// combination a fixed number of times. Their counts then have a common divisor. The next batch of such an experiment has
// the same counts, although its rows are new.
func isDesigned(pairs *stats.Sketch) bool {
	var divisor int64
	for _, n := range pairs.Counts {
		for n != 0 {
			divisor, n = n, divisor%n
		}
	}
	return divisor != 1
}

// Changes describes how a table differs from a model's table, as far as the model's checksums show that.
type Changes struct {
	// SameRows is true if the table begins with the model's rows, although some columns may differ.
	SameRows bool
	// Inputs is true if more than a few of those rows have other inputs now.
	Inputs bool
	// IDs is true if many of the model's rows occur with the same inputs, but with other ids.
	IDs bool
	// MayBeRenumbered is true if the ids look like row numbers, and nothing shows that they have stayed with their rows.
	MayBeRenumbered bool
}

// FindChanges compares a table with a model's table. id and rounding are the settings of the model's job, and model must
// have checksums.
func FindChanges(ctx context.Context, o *CSV, e *core.Env, whole core.Split, id string, rounding Rounding, model *shard.Unseen) (Changes, error) {
	source, old := csvSource{WithDefaults(o), e, whole}, model.Checksums
	if len(imageColumns(o)) > 0 || len(old.Inputs) == 0 {
		return Changes{}, nil
	}

	var s *summer
	var changed float64
	var ofOlder *numbering
	err := source.eachCounted(ctx, func(rows *tablefile.Rows) error {
		if s == nil {
			hasher := &rowHasher{rounding: rounding}
			hasher.inputs, _ = hashedInputs(source.opts, rows, model.Columns)
			if at := slices.Index(rows.Names, id); id != "" && at >= 0 {
				hasher.group = columnSet{{at, core.ColCategory}}
			}
			s = newSummer(source.opts, rows, hasher, hasher.group != nil && len(old.WithIDs) > 0)
			s.limit, s.pairs = min(old.Rows, maxSummedRows), make([]stats.Sketch, len(s.inputs))
			if s.ids != nil && old.Numbers != nil {
				s.ids.limit = old.Numbers.Last
			}
			if s.ids != nil && old.Numbers != nil && old.Numbers.Older != nil {
				ofOlder = newNumbering(s.ids.idAt, s.ids.columns)
				ofOlder.limit = old.Numbers.Older.Last
			}
		}

		s.see(rows)
		if ofOlder != nil {
			ofOlder.see(rows)
		}
		if s.rows == old.Rows {
			changed = s.ofInputs.distance(old.Inputs) / 2
		}
		return nil
	})
	if err != nil || s == nil {
		return Changes{}, err
	}
	if s.rows < old.Rows { // Some rows are missing, and they count once in the distance.
		changed = (s.ofInputs.distance(old.Inputs) - float64(old.Rows-s.rows)) / 2
	}

	c := Changes{SameRows: s.hasRowsOf(old)}
	c.Inputs = c.SameRows && changed > max(minChanged*float64(old.Rows), 2)
	c.MayBeRenumbered = s.ids != nil && s.ids.mayBeAfresh(s.names, old.Numbers)
	if c.MayBeRenumbered && ofOlder != nil && ofOlder.last < old.Numbers.Last { // The newest rows may be gone.
		c.MayBeRenumbered = ofOlder.mayBeAfresh(s.names, old.Numbers.Older)
	}
	// Rows that were added, removed or updated count in both distances. A row with another id counts only in the second.
	// The margin is about three standard deviations of their ratio. It does not hold for inputs that repeat very often,
	// which show in the distance from the empty set.
	if s.ids != nil && new(countSketch).distance(old.Inputs) < maxMeanCopies*float64(old.Rows) {
		deviation := 2 / math.Sqrt(float64(len(old.WithIDs)))
		margin := (1 + deviation) * (1 + deviation) * (1 + deviation)
		c.IDs = s.withIDs.distance(old.WithIDs) > float64(margin*s.ofInputs.distance(old.Inputs))+4
	}
	return c, nil
}
