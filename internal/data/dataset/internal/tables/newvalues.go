package tables

import (
	"cmp"
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
)

// minSampledValues is the number of values that a sample keeps if it can, so that each fold has enough of them.
const minSampledValues = 200

// valueFolds implements data.test.new_values, which holds out all rows with some of a column's values. Unlike
// data.test.group, it leaves the validation rows to a random draw. Early stopping therefore behaves as in a job that is
// split at random, and the test score shows how such a job's model does on new values.
type valueFolds struct {
	test core.Files
	at   int
	// values holds the hashes of the values that are used, in ascending order. They take turns in the folds.
	values []uint64
	// Of every total rows with such values, about sample are used.
	sample, total uint64
}

// findValueFolds returns the folds of the job's column, or nil if the job does not test on new values. It reads the
// table once, and needs 8 bytes for each row.
func (s csvSource) findValueFolds(ctx context.Context, test core.Files) (*valueFolds, error) {
	if test.NewValues == "" {
		return nil, nil
	}
	f := &valueFolds{test: test}
	err := s.eachKey(ctx, "data.test.new_values", test.NewValues, func(rows *tablefile.Rows, at int) error {
		f.at = at
		f.values = append(f.values, f.hash(rows))
		return nil
	})
	slices.Sort(f.values)

	// Sample whole groups, because a model learns less from a group with fewer rows. Only if the groups are large do
	// they lose rows too.
	f.sample = uint64(cmp.Or(test.Sample, int64(len(f.values))))
	for distinct := 0; f.total < uint64(len(f.values)); f.total++ {
		if f.total > 0 && f.values[f.total] == f.values[f.total-1] {
			continue
		}
		if distinct >= minSampledValues && f.total >= f.sample {
			break
		}
		distinct++
	}
	f.values = slices.Compact(f.values[:f.total])
	return f, err
}

// hash returns the hash of the current row's value. A row without a value is a group of its own.
func (f *valueFolds) hash(rows *tablefile.Rows) uint64 {
	value := cmp.Or(cellOf(rows, f.at, core.ColCategory).Print, uint64(rows.Number))
	return stats.FingerprintWord(stats.FingerprintWord(f.test.Seed) + value)
}

// place reports whether it has put the current row into the test set, or left it out of the sample.
func (f *valueFolds) place(plan *partition.Plan, rows *tablefile.Rows) bool {
	rank, isUsed := slices.BinarySearch(f.values, f.hash(rows))
	switch {
	case !isUsed || stats.FingerprintWord(uint64(rows.Number))%f.total >= f.sample:
		plan.Place(rows.Number, partition.Unused)
	case rank%f.test.Folds == f.test.Fold-1:
		plan.Place(rows.Number, partition.InTest)
	default:
		return false
	}
	return true
}
