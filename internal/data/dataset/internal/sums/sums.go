// Package sums finds the rows of a table that are sums of other rows, such as subtotals and grand totals. It relies on
// arithmetic alone, so the rows' labels and their language do not matter.
//
// In each column, the package follows a chain of sums. A number is a subtotal if it equals the sum of the numbers since
// the start of the table or since an earlier sum in the chain. A number that directly follows a sum may be a total of
// subtotals, up to three levels deep. The first row may also be the total of all rows below it.
//
// Such matches also happen by chance, as in 1, 2, 3. Each match therefore gets a score, which is roughly its surprise
// in bits minus a fixed cost. The score is higher if more digits agree, if the sum is large compared with its terms,
// and if the row lacks a field that most rows have. Columns that have the same chain add up their scores, unless the
// columns are proportional to each other. A chain that reaches the end of the table needs a lower score than one that
// stops earlier, because only a few rows could have ended it there by chance.
//
// The cost is a few comparisons per number. Only the rows that belong to chains are kept in memory.
package sums

import (
	"math"
	"slices"
	"strings"
)

// These are the scores that a column's sequence of subtotals and totals must reach to be accepted as real. A score
// measures, in bits, how unlikely the sums are to be a coincidence.
const (
	// completeScore applies to a chain that ends within maxTail rows of the end of the table. The base-2 logarithm of
	// the number of columns is added to it.
	completeScore = 10
	certainScore  = 30 // certainScore applies to a chain of sums that stops further from the end of the table.
	maxTail       = 3  // allows a few rows after the last sum, such as an average and a count
)

// Number holds the two possible values of a field: read with a decimal point, and read with a decimal comma. Both are
// NaN if the field is not a number.
type Number [2]float64

// Result lists the rows of a table that are sums of other rows.
type Result struct {
	Rows   []int64 // row numbers as passed to Add, in ascending order
	Line   int     // line number of the first of those rows
	Column int     // index of a column in which those rows hold sums
	// Footer reports that only remarks follow the last sum. A remark is a row with a single, non-numeric field.
	Footer bool
	// Category reports that at least half of the sum rows have no empty fields and share a label, so they may be
	// intended as records.
	Category bool
	// Own reports that most of the rows that are sums have their own id or date, which suggests that they are ordinary
	// records.
	Own bool
}

// Finder finds the rows that are sums of other rows. Pass every row to Add, and then call Result.
type Finder struct {
	// tracks holds the state of the search for sums in each column. A column has one track at first. It gets a second,
	// for reading with a decimal comma, once it has a number whose value depends on the decimal separator.
	tracks   [][]track
	empties  []int64   // number of empty fields in each column, not counting rows that belong to a chain of sums
	ids      []counter // for each column, whether its values look like ids
	rows     int64
	first    row
	previous []string
	lastWide int64 // number of the last row that is not a remark, meaning that it has a number or several fields
	wide     int64 // count of the rows that are not remarks
}

type row struct {
	number int64
	line   int
	fields []string
}

// NewFinder returns a Finder for a table with the given number of columns.
func NewFinder(columns int) *Finder {
	f := &Finder{tracks: make([][]track, columns), empties: make([]int64, columns), ids: make([]counter, columns)}
	for at := range f.tracks {
		f.tracks[at] = []track{{best: &link{}}}
	}
	return f
}

// Add adds a non-empty row. number must increase with each call. fields and values must have one entry per column. For
// a numeric field, the text in fields can be any non-empty string.
func (f *Finder) Add(number int64, line int, fields []string, values []Number) {
	filled, linked, hasID := 0, false, false
	for at, v := range values {
		hasID = f.ids[at].add(v[0]) || hasID
	}
	// here describes the current row as a possible subtotal or total. It is created only once some column's number
	// matches a sum.
	var here *link
	for at, v := range values {
		if fields[at] != "" {
			filled++
		}
		if math.IsNaN(v[0]) {
			continue
		}
		f.lastWide = number
		if v[0] != v[1] && len(f.tracks[at]) == 1 {
			f.tracks[at] = append(f.tracks[at], f.tracks[at][0])
		}
		for i := range f.tracks[at] {
			t := &f.tracks[at][i]
			if t.matches(v[i]) {
				if here == nil {
					here = &link{row: number, line: line, wide: f.wide + 1, lacks: f.lacks(fields), labels: f.labels(fields, values)}
					here.hasID, here.hasOwnText = hasID, f.hasOwnText(here.labels)
				}
				linked = t.extend(v[i], *here) || linked
			}
			t.add(v[i], number)
		}
	}
	if filled > 1 || f.lastWide == number {
		f.lastWide, f.wide = number, f.wide+1
	}
	for at := 0; !linked && filled < len(fields) && at < len(fields); at++ {
		if fields[at] == "" {
			f.empties[at]++
		}
	}
	f.rows++
	if f.rows == 1 {
		f.first = row{number, line, slices.Clone(fields)}
	}
	f.previous = append(f.previous[:0], fields...)
}

// lacks reports whether a row has an empty field in a column that at least two thirds of the rows fill.
func (f *Finder) lacks(fields []string) bool {
	for at, field := range fields {
		if field == "" && 3*f.empties[at] <= f.rows {
			return true
		}
	}
	return false
}

// labels returns the non-numeric fields in which a row differs from the previous row.
func (f *Finder) labels(fields []string, values []Number) (changed []label) {
	for at, before := range f.previous {
		if math.IsNaN(values[at][0]) && fields[at] != before {
			changed = append(changed, label{at, strings.Clone(fields[at])})
		}
	}
	return changed
}

type label struct {
	column int
	text   string
}

// alike reports whether two rows have a label in common, or both have no labels. Their other labels, such as dates, may
// differ.
func alike(a, b []label) bool {
	return len(a)+len(b) == 0 || slices.ContainsFunc(a, func(l label) bool { return slices.Contains(b, l) })
}

// Result returns the chain of sums with the highest score. If no chain scores high enough, the result's Rows is nil.
func (f *Finder) Result() (r Result) {
	type end struct {
		row    int64
		length int
	}
	// Proportional columns, such as net and gross amounts, are not independent evidence, so only the highest score
	// among them counts. They are recognized by having the same ratio between the last sum and the number above it.
	type shape struct {
		end
		ratio float64
	}
	// Ratios are rounded to multiples of 1/60, so that rounding errors do not make equal simple fractions differ.
	const ratioSteps = 60
	var best *link
	scores, counted, bestScore := map[end]float64{}, map[shape]float64{}, 0.0
	firstLacks := f.lacks(f.first.fields) // This reads the whole row, so it must not be repeated for each column.
	for at, tracks := range f.tracks {
		l, tail := f.chain(tracks, firstLacks)
		key := end{l.row, l.length}
		if s := (shape{key, math.Round(ratioSteps * l.ratio)}); l.score > counted[s] {
			scores[key] += l.score - counted[s]
			counted[s] = l.score
		}
		needed := float64(certainScore)
		if tail <= maxTail {
			needed = completeScore + log2(float64(len(f.tracks)))
		}
		if score := scores[key]; score >= needed && score > bestScore {
			best, bestScore, r.Column = l, score, at
		}
	}
	if best == nil {
		return Result{}
	}
	return best.result(r.Column, best.row == f.lastWide)
}

// result converts the chain of sums that ends at l into a Result.
func (l *link) result(column int, footer bool) Result {
	r, own := Result{Column: column, Footer: footer, Category: 2*l.recurring >= l.length}, 0
	// A numeric id suggests a record only if there are several sums, because an export may give a single total row the
	// next id.
	for several := l.length > 1; l.length > 0; l = l.parent {
		r.Rows, r.Line = append(r.Rows, l.row), l.line
		if l.hasOwnText || l.hasID && several {
			own++
		}
	}
	slices.Reverse(r.Rows)
	r.Own = 2*own > len(r.Rows)
	return r
}

// chain finds the highest-scoring sequence of subtotals and totals in a column. It returns the last of those sums, and
// the number of rows after it. Rows that hold only a remark are not counted. firstLacks is the result of
// [Finder.lacks] for the table's first row.
func (f *Finder) chain(tracks []track, firstLacks bool) (best *link, tail int64) {
	for i := range tracks {
		t := &tracks[i]
		if best == nil || t.best.score > best.score {
			best, tail = t.best, f.wide-t.best.wide
		}
		if score := t.scoreOfFirst(firstLacks); t.firstRow == f.first.number && score > best.score {
			best, tail = &link{parent: &link{}, row: f.first.number, line: f.first.line, length: 1, ratio: t.first / t.second, score: score}, 0
		}
	}
	return best, tail
}
