package partition

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// ChooseGroups returns the groups that belong to this split, given the sorted values of the grouping column. ok is
// false if the held-out fractions leave no group for training.
func (p Part) ChooseGroups(values []string) (chosen []string, ok bool) {
	test, rest := drawGroups(values, p.Fraction, philox.New(p.Seed, splitPurpose, 2, 0, 0).Uint32)
	held, train := drawGroups(rest, p.Validation.Fraction, philox.New(p.Validation.Seed, validationPurpose, 2, 0, 0).Uint32)
	switch {
	case p.Test:
		return test, len(train) > 0
	case p.Validation.Only:
		return held, len(train) > 0
	}
	return train, len(train) > 0
}

// drawGroups randomly sets aside the given fraction of the values. It sets aside at least one value unless the fraction
// is 0.
func drawGroups(values []string, fraction float64, draw func(uint64) uint32) (aside, rest []string) {
	if fraction == 0 || len(values) == 0 {
		return nil, values
	}
	// Each entry has a random number in its high 32 bits and the value's index in its low 32 bits.
	order := make([]uint64, len(values))
	for i := range order {
		order[i] = uint64(draw(uint64(i)))<<32 | uint64(i)
	}
	slices.Sort(order)
	shuffled := make([]string, len(values))
	for i, key := range order {
		shuffled[i] = values[uint32(key)]
	}
	n := max(int(float64(float64(len(values))*fraction)+0.5), 1)
	return shuffled[:n], shuffled[n:]
}
