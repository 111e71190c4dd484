// Package sums finds the rows of a table that are sums of other rows, by arithmetic: labels and their
// language do not matter.
//
// In each column it follows a chain. A number that is the sum of those since the start, or since a sum of the
// chain, is a subtotal. One that directly follows a sum may be a total of subtotals, up to three levels.
// The first row may also be the total of all below it.
//
// Such matches happen by chance, as in 1, 2, 3, so each has a score: about the bits of surprise, less a cost. It
// grows with the digits that agree, with the size of the sum beside its terms, and if the row lacks a field that
// most rows have. Columns with the same chain add their scores, unless they are proportional.
// A chain that reaches the end of the table needs a lower score than one that stops on the way, because
// few rows could have ended it by chance.
//
// The cost is a few comparisons per number. Only the rows of chains are kept in memory.
package sums

import (
	"math"
	"slices"
	"strings"
)

// Scores, in bits.
const (
	completeScore = 10 // of a chain that at most maxTail rows follow, besides the logarithm of the columns
	certainScore  = 30 // of any other
	maxTail       = 3  // such as an average and a count
)

// Number is a field with a decimal point and with a decimal comma. Both are NaN if it is not a number.
type Number [2]float64

// Result lists the sums of a table.
type Result struct {
	Rows   []int64 // ascending, as Add numbered them
	Line   int     // of the first
	Column int     // one in which they are sums
	// Footer reports that only remarks follow the last sum: rows of one field that is not a number.
	Footer bool
	// Category reports that the rows are complete and share a label, so they may be meant as records.
	Category bool
	// Own reports that most of the rows have an id or a date of their own.
	Own bool
}

// Finder finds the sums among the rows that are added to it.
type Finder struct {
	tracks   [][]track // for each column: one, or two once its numbers depend on the decimal sign
	empties  []int64   // for each column, in rows that are in no chain
	ids      []counter // for each column
	rows     int64
	first    row
	previous []string
	lastWide int64 // the last row that is not a remark
	wide     int64 // the number of such rows
}

type row struct {
	number int64
	line   int
	fields []string
}

// NewFinder returns a Finder for a table of that many columns.
func NewFinder(columns int) *Finder {
	f := &Finder{tracks: make([][]track, columns), empties: make([]int64, columns), ids: make([]counter, columns)}
	for at := range f.tracks {
		f.tracks[at] = []track{{best: &link{}}}
	}
	return f
}

// Add adds a row that is not empty. number rises from row to row. fields and values have one entry per column;
// the field of a number only has to be other than "".
func (f *Finder) Add(number int64, line int, fields []string, values []Number) {
	filled, linked, hasID := 0, false, false
	for at, v := range values {
		hasID = f.ids[at].add(v[0]) || hasID
	}
	var here *link // made for the first match
	for at, v := range values {
		if fields[at] != "" {
			filled++
		}
		if math.IsNaN(v[0]) {
			continue
		}
		if f.lastWide = number; v[0] != v[1] && len(f.tracks[at]) == 1 {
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
	if f.rows++; f.rows == 1 {
		f.first = row{number, line, slices.Clone(fields)}
	}
	f.previous = append(f.previous[:0], fields...)
}

// lacks reports whether a row has no value in a column that two thirds of the rows fill.
func (f *Finder) lacks(fields []string) bool {
	for at, field := range fields {
		if field == "" && 3*f.empties[at] <= f.rows {
			return true
		}
	}
	return false
}

// labels returns the texts that tell a row from the one before it, by their columns.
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

// alike reports whether two rows share a label, or have none. Others, such as a date, may differ.
func alike(a, b []label) bool {
	return len(a)+len(b) == 0 || slices.ContainsFunc(a, func(l label) bool { return slices.Contains(b, l) })
}

// Result returns the chain with the best score, if that is high enough. Otherwise its Rows are nil.
func (f *Finder) Result() (r Result) {
	type end struct {
		row    int64
		length int
	}
	// Proportional columns, such as net and gross, have one ratio. Only the best of them counts.
	type shape struct {
		end
		ratio float64
	}
	const ratioSteps = 60 // so that rounding errors do not part simple fractions
	var best *link
	scores, counted, bestScore := map[end]float64{}, map[shape]float64{}, 0.0
	for at, tracks := range f.tracks {
		l, tail := f.chain(tracks)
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

// result describes the chain that ends with the link.
func (l *link) result(column int, footer bool) Result {
	r, own := Result{Column: column, Footer: footer, Category: 2*l.recurring >= l.length}, 0
	for several := l.length > 1; l.length > 0; l = l.parent { // an export may give a single total the next number
		if r.Rows, r.Line = append(r.Rows, l.row), l.line; l.hasOwnText || l.hasID && several {
			own++
		}
	}
	slices.Reverse(r.Rows)
	r.Own = 2*own > len(r.Rows)
	return r
}

// chain returns the last link of the best chain of a column, and how many rows other than remarks follow it.
func (f *Finder) chain(tracks []track) (best *link, tail int64) {
	for i := range tracks {
		t := &tracks[i]
		if best == nil || t.best.score > best.score {
			best, tail = t.best, f.wide-t.best.wide
		}
		if score := t.scoreOfFirst(f.lacks(f.first.fields)); t.firstRow == f.first.number && score > best.score {
			best, tail = &link{parent: &link{}, row: f.first.number, line: f.first.line, length: 1, ratio: t.first / t.second, score: score}, 0
		}
	}
	return best, tail
}
