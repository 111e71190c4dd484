// Package partition decides which records of a file belong to the training, validation and test
// split: by position, at random, stratified, by group or by time. Every decision is a pure function
// of the seeds and the records, so all workers agree on it.
//
// A Plan sees all records and makes splits of exact size, or the folds of a cross-validation. A Part
// without Roles, with Stratifier and ChooseGroups, draws each record independently, as the stored jobs
// and models of the first splitter need.
package partition

import "github.com/lockstep-ml/lockstep/internal/numerics/philox"

// splitPurpose draws which records a fraction sets aside. Its value is part of
// every result.
const splitPurpose philox.Purpose = 0x4000 << 16

// Part says which records of the files belong to a split.
type Part struct {
	Skip, Take int64
	Fraction   float64 // 0: all
	Seed       uint64
	Test       bool   // the records that the fraction sets aside, or the others
	Stratify   bool   // the same fraction of each class
	Group      string // the column whose values the fractions set aside, or "" for rows
	// Thresholds replace the fraction for some classes: see Stratifier.
	Thresholds map[string]float32
	Validation Validation
	Rows       *RowSet    // those of the part, if neither a run nor draws tell
	Roles      Assignment // replaces the draws, unless it is nil
}

// Validation says which of the training records that a part leaves are set aside for validation.
type Validation struct {
	Fraction   float64 // 0: none
	Seed       uint64
	Only       bool // the part is those records, or the others
	Thresholds map[string]float32
}

// validationPurpose draws which records are set aside for validation.
const validationPurpose = splitPurpose + 1

// Has reports whether record i of the files is in the run that is split.
func (p *Part) Has(i int64) bool {
	if p.Rows != nil {
		return p.Rows.Has(i)
	}
	return i >= p.Skip && (p.Take == 0 || i-p.Skip < p.Take)
}

// draw returns the number, from 0 to 1, that decides whether the fraction sets record i
// aside.
func (p *Part) draw(i int64) float32 {
	return philox.New(p.Seed, splitPurpose, 0, 0, 0).Float32(uint64(i))
}

// Keep reports whether record i of the files is in the part, picked at random.
func (p *Part) Keep(i int64) bool { return p.KeepOf(i, "") }

// KeepOf is keep for a record of a class.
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

// role returns the role of the part's records.
func (p *Part) role() Role {
	switch {
	case p.Test:
		return InTest
	case p.Validation.Only:
		return InValidation
	}
	return InTraining
}

// draw returns the number, from 0 to 1, that decides whether record i is held.
func (h Validation) draw(i int64) float32 {
	return philox.New(h.Seed, validationPurpose, 0, 0, 0).Float32(uint64(i))
}

// below reports whether a draw is below a fraction, or below the border of its class.
func below(draw float32, fraction float64, borders map[string]float32, class string) bool {
	if b, own := borders[class]; own {
		return draw < b
	}
	return float64(draw) < fraction
}

// Range returns the run of n records that is the part, if the fraction sets aside
// the last ones.
func (p Part) Range(n int64) (lo, hi int64) {
	lo, hi = min(p.Skip, n), n
	if p.Take > 0 {
		hi = min(n, lo+min(p.Take, n))
	}
	lo, hi = last(lo, hi, p.Fraction, p.Test)
	return last(lo, hi, p.Validation.Fraction, p.Validation.Only)
}

// last returns the last fraction of a run, or with aside false what is before it.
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
