package partition

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// Stratifier adjusts a split that draws each record independently, by computing a separate threshold for some classes.
// The thresholds guarantee that every class keeps at least one training record. If Stratify is set, they also hold out
// the same fraction of each class for testing.
type Stratifier struct {
	Part     Part
	Stratify bool
	classes  map[string][]recordDraws
}

// recordDraws holds the two random numbers that decide whether a record is held out for testing and for validation.
type recordDraws struct{ test, held float32 }

// Add adds the record with the given number and class.
func (d *Stratifier) Add(record int64, class string) {
	if d.classes == nil {
		d.classes = map[string][]recordDraws{}
	}
	r := recordDraws{test: 1, held: 1}
	if d.Part.Fraction > 0 {
		r.test = d.Part.draw(record)
	}
	if d.Part.Validation.Fraction > 0 {
		r.held = d.Part.Validation.draw(record)
	}
	d.classes[class] = append(d.classes[class], r)
}

// Thresholds returns the per-class thresholds for the test set and for the validation set. A record is held out if its
// random number is below the threshold of its class. Classes that can simply use the configured fraction are omitted.
func (d *Stratifier) Thresholds() (test, held map[string]float32) {
	test, held = map[string]float32{}, map[string]float32{}
	for name, draws := range d.classes {
		slices.SortFunc(draws, func(a, b recordDraws) int { return cmp.Compare(a.test, b.test) })
		first := 0 // index of the first record that is not held out for testing
		switch n := len(draws); {
		case d.Part.Fraction == 0:
		case d.Stratify:
			first = min(int(float64(float64(n)*d.Part.Fraction)+0.5), n-1)
			test[name] = draws[first].test
		case float64(draws[n-1].test) < d.Part.Fraction:
			first = n - 1
			test[name] = draws[first].test
		default:
			first = slices.IndexFunc(draws, func(r recordDraws) bool { return float64(r.test) >= d.Part.Fraction })
		}
		last := slices.MaxFunc(draws[first:], func(a, b recordDraws) int { return cmp.Compare(a.held, b.held) })
		if float64(last.held) < d.Part.Validation.Fraction {
			held[name] = last.held
		}
	}
	return test, held
}

// SampleStratified applies a split's settings "skip" and "take" in a way that preserves the class proportions. Given
// the class of each record, it returns which records are selected.
//
// The records are shuffled within each class and then interleaved, so that every prefix has about the same class
// proportions. A small sample therefore still covers all classes, and "skip: 100" continues where "take: 100" ended.
func SampleStratified(classes []string, skip, take int64) []bool {
	members := map[string][]int{}
	for i, class := range classes {
		members[class] = append(members[class], i)
	}
	type place struct {
		at     float64 // relative position of the record within its class, from 0 to 1
		record int
	}
	places := make([]place, 0, len(classes))
	// Use a different random stream than the one that selects the held-out records.
	draws := philox.New(0, splitPurpose, 1, 0, 0)
	for _, records := range members {
		slices.SortFunc(records, func(a, b int) int {
			return cmp.Or(cmp.Compare(draws.Uint32(uint64(a)), draws.Uint32(uint64(b))), cmp.Compare(a, b))
		})
		for rank, record := range records {
			places = append(places, place{float64(rank) / float64(len(records)), record})
		}
	}
	slices.SortFunc(places, func(a, b place) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.record, b.record)) })
	chosen := make([]bool, len(classes))
	run := Part{Skip: skip, Take: take}
	for i, p := range places {
		chosen[p.record] = run.Has(int64(i))
	}
	return chosen
}
