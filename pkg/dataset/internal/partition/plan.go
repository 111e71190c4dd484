package partition

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// Role says which split a record belongs to.
type Role uint8

// These are the roles.
const (
	InTraining Role = iota
	InValidation
	InTest
	Unused // later than the test fold of a split by time
)

// Assignment holds the role of each record, by its number. Records beyond its end are in training.
type Assignment []Role

// Of returns the role of a record.
func (a Assignment) Of(record int64) Role {
	if record < int64(len(a)) {
		return a[record]
	}
	return InTraining
}

// Holdout says which records are held out as a test or validation set.
type Holdout struct {
	Fraction    float64 // 0: none, or a fold
	Folds, Fold int     // Fold counts from 1
	Seed        uint64
	Stratify    bool
}

// IsZero reports whether no record is held out.
func (h Holdout) IsZero() bool { return h.Fraction == 0 && h.Folds == 0 }

// size returns how many of n records the fraction holds out: at least one, but not all.
func (h Holdout) size(n int) int {
	return min(max(int(float64(float64(n)*h.Fraction)+0.5), 1), n-1)
}

// Key is the attribute by which records are stratified, grouped or ordered.
type Key int

// These are the keys. Classes and groups are names; targets and times are values.
const (
	ByNothing Key = iota
	ByClass
	ByTarget
	ByGroup
	ByTime
)

// A numeric target is stratified by up to maxBins quantile bins of about minBinSize records or more.
const (
	maxBins    = 10
	minBinSize = 5
)

// Plan makes splits of exact size. It takes the test set first, and the validation set from the
// rest. It needs 8 bytes per record, 16 if records have values.
type Plan struct {
	Test, Validation Holdout
	Key              Key

	records []record
	names   map[string]uint32
	values  []float64
}

// record is a record that counts. Its key numbers its class, bin, group or time.
type record struct{ number, key uint32 }

// Expect makes room for n records in all.
func (p *Plan) Expect(n int64) { p.records = slices.Grow(p.records, max(int(n)-len(p.records), 0)) }

// Add adds a record with its class or group, or "" if it has none. Numbers must ascend. Records that
// are not added stay in training.
func (p *Plan) Add(number int64, name string) {
	key, ok := p.names[name]
	if !ok {
		if p.names == nil {
			p.names = map[string]uint32{}
		}
		key = uint32(len(p.names))
		p.names[strings.Clone(name)] = key
	}
	p.records = append(p.records, record{uint32(number), key})
}

// AddValue is Add for a record with a numeric target or a time.
func (p *Plan) AddValue(number int64, value float64) {
	p.records = append(p.records, record{uint32(number), uint32(len(p.values))})
	p.values = append(p.values, value)
}

// Sizes counts the added records by their role.
type Sizes [Unused + 1]int

// Assign returns the roles of the records. It may be called once.
func (p *Plan) Assign() (Assignment, Sizes) {
	var sizes Sizes
	if len(p.records) == 0 {
		return Assignment{}, sizes
	}
	roles := make(Assignment, p.records[len(p.records)-1].number+1)
	d := draw{records: p.records, keys: p.numberKeys()}
	for i, h := range []Holdout{p.Test, p.Validation} {
		if h.IsZero() || len(d.records) == 0 {
			continue
		}
		role := []Role{InTest, InValidation}[i]
		d.Holdout, d.random = h, philox.New(h.Seed, splitPurpose+philox.Purpose(i), 3, 0, 0)
		d.hold = func(r record) { roles[r.number] = role }
		switch p.Key {
		case ByTime:
			for _, r := range d.byTime() {
				roles[r.number] = Unused
			}
		case ByGroup:
			d.byGroup()
		default:
			d.atRandom(p.Key == ByClass)
		}
		d.records = slices.DeleteFunc(d.records, func(r record) bool {
			if roles[r.number] != InTraining {
				sizes[roles[r.number]]++
			}
			return roles[r.number] != InTraining
		})
	}
	sizes[InTraining] = len(d.records)
	return roles, sizes
}

// numberKeys numbers the keys in the order of their names or values, so that they do not depend on
// the order of the records. It returns their count. Records with values end up sorted.
func (p *Plan) numberKeys() int {
	if p.values == nil {
		ranks := make([]uint32, len(p.names))
		for rank, name := range slices.Sorted(maps.Keys(p.names)) {
			ranks[p.names[name]] = uint32(rank)
		}
		for i, r := range p.records {
			p.records[i].key = ranks[r.key]
		}
		return len(ranks)
	}
	slices.SortFunc(p.records, func(a, b record) int {
		return cmp.Or(cmp.Compare(p.values[a.key], p.values[b.key]), cmp.Compare(a.number, b.number))
	})
	n := len(p.records)
	bins := n
	if p.Key == ByTarget {
		bins = min(max(n/minBinSize, 1), maxBins)
	}
	key, last := uint32(0), p.values[p.records[0].key]
	for i, r := range p.records {
		if value := p.values[r.key]; value != last { // equal values share a key
			key, last = uint32(i*bins/n), value
		}
		p.records[i].key = key
	}
	return bins
}
