package partition

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// Role identifies the split that a record belongs to.
type Role uint8

// These are the splits that a record can be assigned to.
const (
	InTraining Role = iota
	InValidation
	InTest
	Unused // These records are not used at all, such as those after the test fold of a cross-validation by time.
)

// Assignment holds the split of each record, indexed by record number. Records beyond the end of the slice belong to
// the training set.
type Assignment []Role

// Of returns the split that the given record belongs to.
func (a Assignment) Of(record int64) Role {
	if record < int64(len(a)) {
		return a[record]
	}
	return InTraining
}

// Holdout describes how records are held out as a test or validation set.
type Holdout struct {
	Fraction    float64 // fraction of the records to hold out; 0 if none are held out or if Folds is used
	Folds, Fold int     // number of cross-validation folds, and the 1-based fold to hold out
	Seed        uint64
	Stratify    bool
}

// IsZero reports whether no record is held out.
func (h Holdout) IsZero() bool { return h.Fraction == 0 && h.Folds == 0 }

// size returns how many of n records to hold out. The result is at least 1 if n allows it, and always less than n.
func (h Holdout) size(n int) int {
	return min(max(int(float64(float64(n)*h.Fraction)+0.5), 1), n-1)
}

// Key is the attribute by which records are stratified, grouped or ordered.
type Key int

// These are the attributes that a split can be based on. Use Plan.Add for classes and groups, which are names, and
// Plan.AddValue for targets and times, which are numbers.
const (
	ByNothing Key = iota
	ByClass
	ByTarget
	ByGroup
	ByTime
)

// To stratify by a numeric target, its values are divided into at most maxBins quantile bins, each with about
// minBinSize records or more.
const (
	maxBins    = 10
	minBinSize = 5
)

// Plan computes splits of an exact size. It selects the test set first, and then selects the validation set from the
// remaining records. It needs 8 bytes of memory per record, or 16 if the records are added with AddValue.
type Plan struct {
	Test, Validation Holdout
	Key              Key
	// Content, if not nil, draws the records by their hashes, which takes 24 more bytes per record. It supports neither
	// folds nor times.
	Content *Content
	// EveryClass adds the classes that the validation set lacks after the draw; see completeValidation.
	EveryClass bool

	// These fields hold the records that have been added since the last call of Draw.
	records []record
	names   map[string]uint32
	values  []float64

	followers []follower
	roles     Assignment
	sizes     Sizes
}

// follower is a record that goes to the same split as an earlier record, its leader.
type follower struct{ number, leader uint32 }

// record is a record that takes part in the split. key is the index of its class, bin, group or time.
type record struct{ number, key uint32 }

// Expect preallocates memory for a total of n records.
func (p *Plan) Expect(n int64) { p.records = slices.Grow(p.records, max(int(n)-len(p.records), 0)) }

// Add adds a record with the name of its class or group, or "" if it has none. Records must be added in ascending order
// of number. Any record that is not added stays in the training set.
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

// AddValue is like Add, but for a split that is based on a numeric target or a time.
func (p *Plan) AddValue(number int64, value float64) {
	p.records = append(p.records, record{uint32(number), uint32(len(p.values))})
	p.values = append(p.values, value)
}

// Place puts a record into the given split. The record takes no part in any draw.
func (p *Plan) Place(number int64, role Role) {
	p.grow(uint32(number))
	p.roles[number] = role
	p.sizes[role]++
}

// Follow puts a record into the same split as the leader, which must have been added before. The record takes no part
// in any draw, so the held-out fractions then apply to the leaders.
func (p *Plan) Follow(number, leader int64) {
	p.followers = append(p.followers, follower{uint32(number), uint32(leader)})
}

// grow extends p.roles so that it includes the record with the given number.
func (p *Plan) grow(number uint32) {
	p.roles = append(p.roles, make(Assignment, max(int(number)+1-len(p.roles), 0))...)
}

// Sizes holds the number of records in each split, indexed by Role.
type Sizes [Unused + 1]int

// Assign computes the split of every record, and the size of each split. It must be called only once.
func (p *Plan) Assign() (Assignment, Sizes) {
	p.Draw()
	for _, f := range p.followers {
		p.Place(int64(f.number), p.roles.Of(int64(f.leader)))
	}
	if p.roles == nil {
		p.roles = Assignment{} // A nil Assignment would mean that the records have not been assigned.
	}
	return p.roles, p.sizes
}

// Draw splits the records that have been added since its last call. Records that are added later cannot change the
// result, so the rows of a table keep their splits when more rows are appended.
func (p *Plan) Draw() {
	if len(p.records) == 0 {
		return
	}
	p.grow(p.records[len(p.records)-1].number)
	roles, sizes := p.roles, &p.sizes
	d := draw{keys: p.numberKeys(), content: p.Content}
	if p.Content != nil && p.Key != ByGroup {
		p.settleCopies()
	}
	if p.Content != nil {
		p.Content.floor = 0 // An earlier call has left the floor of its last set.
	}
	d.records = p.records
	if p.EveryClass && p.Key == ByClass && !p.Validation.IsZero() {
		d.records = slices.Clone(p.records) // completeValidation needs the held-out records too.
	}
	affordable := p.affordable()

	for i, h := range []Holdout{p.Test, p.Validation} {
		if h.IsZero() || len(d.records) == 0 {
			continue
		}
		role := []Role{InTest, InValidation}[i]
		asked := h
		h.Fraction *= affordable
		if role == InTest && !p.Validation.IsZero() {
			p.Content.raiseFloor(asked.Fraction, h.Seed)
			d.maxSize = h.size(len(d.records)) // Leave the validation set its part of the records that may be held out.
		} else {
			p.Content.raiseFloor(p.heldFraction(), h.Seed)
			d.maxSize = asked.size(len(d.records))
		}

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
	if p.EveryClass && p.Key == ByClass && !p.Validation.IsZero() {
		d.records = p.completeValidation(d.keys)
	}
	sizes[InTraining] += len(d.records)
	if p.Content != nil {
		p.Content.noteTraining(d.records)
	}
	p.records, p.names, p.values = p.records[:0], nil, nil
}

// numberKeys renumbers the keys, which are the classes, bins, groups or times that the split is based on. It numbers
// them in sorted order of their names or values, so that the numbers do not depend on the order of the records. It
// returns the number of keys. Records that have values are left sorted by value.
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
		// Start a new key only when the value changes, so that equal values share a key.
		if value := p.values[r.key]; value != last {
			key, last = uint32(i*bins/n), value
		}
		p.records[i].key = key
	}
	return bins
}
