package partition

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// ChooseGroups returns those of the sorted group values that belong to the part; ok is false if
// the fractions leave none for training.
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

// drawGroups sets aside a fraction of the values at random, at least one unless it is 0.
func drawGroups(values []string, fraction float64, draw func(uint64) uint32) (aside, rest []string) {
	if fraction == 0 || len(values) == 0 {
		return nil, values
	}
	order := make([]uint64, len(values)) // the draw, then the index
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
