package partition

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// Stratifier are the draws that decide which records of each class are set aside for testing
// and for validation. A class keeps at least one for training, however it was drawn. With
// stratify, the same fraction of each class is set aside for testing.
type Stratifier struct {
	Part     Part
	Stratify bool
	classes  map[string][]recordDraws
}

// recordDraws are those of one record: part.draw and held.draw.
type recordDraws struct{ test, held float32 }

// Add adds a record of a class.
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

// Thresholds returns, for the classes where that is not the fraction, below which draw a record
// is set aside for testing and for validation.
func (d *Stratifier) Thresholds() (test, held map[string]float32) {
	test, held = map[string]float32{}, map[string]float32{}
	for name, draws := range d.classes {
		slices.SortFunc(draws, func(a, b recordDraws) int { return cmp.Compare(a.test, b.test) })
		first := 0 // record that is not for testing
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

// SampleStratified returns which records skip and take leave, given the class of each. They count in an
// order that has the same fraction of each class wherever it is cut, at random within a class: few
// records are still of all classes, and skip: 100 continues where take: 100 ended.
func SampleStratified(classes []string, skip, take int64) []bool {
	members := map[string][]int{}
	for i, class := range classes {
		members[class] = append(members[class], i)
	}
	type place struct {
		at     float64 // from 0 to 1
		record int
	}
	places := make([]place, 0, len(classes))
	draws := philox.New(0, splitPurpose, 1, 0, 0) // others than those of a fraction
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
