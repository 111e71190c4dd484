// Package partition assigns the records of a file to the training, validation and test sets. It can split by position,
// at random, stratified by class or value, by group, or by time. Every decision is a pure function of the seeds and the
// records, so all workers agree on it.
//
// There are three splitters. Plan sees all records and produces splits of an exact size, or the folds of a
// cross-validation. It draws records by their numbers (version 2), or by their hashes if it has a Content (version 3).
// The first splitter draws each record independently, and is kept because stored jobs and models depend on it. It
// consists of a Part without Roles, together with Stratifier and ChooseGroups.
package partition

import "github.com/lockstep-ml/lockstep/internal/numerics/philox"

// splitPurpose identifies the random stream that selects the held-out test records. Changing its value would change
// every split, and therefore every trained model.
const splitPurpose philox.Purpose = 0x4000 << 16

// Part selects the records of a dataset's files that belong to one split.
type Part struct {
	Skip, Take int64
	Fraction   float64 // fraction of the records held out for testing; 0 holds out none
	Seed       uint64
	Test       bool   // If set, select the held-out test records. Otherwise select the remaining records.
	Stratify   bool   // Hold out the same fraction of each class.
	Group      string // column whose groups are held out as a whole; "" holds out individual rows
	// Thresholds overrides Fraction for individual classes. A record is held out if its random number is below the
	// threshold of its class. A Stratifier computes the thresholds.
	Thresholds map[string]float32
	Validation Validation
	Rows       *RowSet    // Rows, if not nil, lists the rows to use. It replaces the range that Skip and Take select.
	Roles      Assignment // if not nil, the precomputed split of each record, which replaces the random draws
}

// Validation selects the records that are held out for validation, from those that remain after the test set is
// removed.
type Validation struct {
	Fraction   float64 // fraction of the records to hold out; 0 holds out none
	Seed       uint64
	Only       bool // If set, select the validation records. Otherwise select the remaining training records.
	Thresholds map[string]float32
}

// validationPurpose identifies the random stream that selects the validation records.
const validationPurpose = splitPurpose + 1

// Has reports whether record i is in the part of the file that is split, whichever split the record then goes to. That
// part is given by Rows if it is set, and otherwise by Skip and Take.
func (p *Part) Has(i int64) bool {
	if p.Rows != nil {
		return p.Rows.Has(i)
	}
	return i >= p.Skip && (p.Take == 0 || i-p.Skip < p.Take)
}

// draw returns the random number between 0 and 1 that decides whether record i is held out for testing.
func (p *Part) draw(i int64) float32 {
	return philox.New(p.Seed, splitPurpose, 0, 0, 0).Float32(uint64(i))
}

// Keep reports whether record i belongs to this split, when the held-out records are chosen at random.
func (p *Part) Keep(i int64) bool { return p.KeepOf(i, "") }

// KeepOf is like Keep, but takes the record's class into account, which may have its own threshold.
func (p *Part) KeepOf(i int64, class string) bool {
	if !p.Has(i) {
		return false
	}
	if p.Roles != nil {
		return p.Roles.Of(i) == p.role()
	}
	if p.Fraction > 0 && below(p.draw(i), p.Fraction, p.Thresholds, class) != p.Test {
		return false
	}
	return p.Validation.Fraction == 0 || below(p.Validation.draw(i), p.Validation.Fraction, p.Validation.Thresholds, class) == p.Validation.Only
}

// role returns which split p selects: training, validation or test.
func (p *Part) role() Role {
	switch {
	case p.Test:
		return InTest
	case p.Validation.Only:
		return InValidation
	}
	return InTraining
}

// draw returns the random number between 0 and 1 that decides whether record i is held out for validation.
func (h Validation) draw(i int64) float32 {
	return philox.New(h.Seed, validationPurpose, 0, 0, 0).Float32(uint64(i))
}

// below reports whether a record's random number is below the hold-out threshold of its class, which is looked up in
// the given map. For a class that is not in the map, the given fraction is the threshold.
func below(draw float32, fraction float64, borders map[string]float32, class string) bool {
	if b, own := borders[class]; own {
		return draw < b
	}
	return float64(draw) < fraction
}

// Range returns the half-open range of records that belongs to this split, for a file of n records whose held-out
// records are taken from the end instead of at random.
func (p Part) Range(n int64) (lo, hi int64) {
	lo, hi = min(p.Skip, n), n
	if p.Take > 0 {
		hi = min(n, lo+min(p.Take, n))
	}
	lo, hi = last(lo, hi, p.Fraction, p.Test)
	return last(lo, hi, p.Validation.Fraction, p.Validation.Only)
}

// last splits the range [lo, hi) in two, so that the second part has the given fraction of its length. It returns the
// second part if the boolean argument is true, and the first part otherwise.
func last(lo, hi int64, fraction float64, aside bool) (from, to int64) {
	border := hi - int64(float64(float64(hi-lo)*fraction)+0.5)
	switch {
	case fraction == 0:
		return lo, hi
	case aside:
		return border, hi
	}
	return lo, border
}
