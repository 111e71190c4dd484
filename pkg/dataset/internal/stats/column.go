// Package stats accumulates what the summary of a dataset reports and warns of: the statistics of
// a column, its quantiles, and a sketch of the records that estimates the overlap between splits. All
// take one pass, and memory that hardly grows with the number of records.
package stats

import "math"

// Accumulator counts what a column of the records holds.
type Accumulator struct {
	Present, Missing int64
	// Of the numbers: Mean and M2 as in Welford's algorithm, the extremes, the next values within
	// them, and how often the extremes occur.
	Mean, M2                       float64
	Min, Max, SecondMin, SecondMax float64
	MinCount, MaxCount             int64
	Counts                         []int64 // of each category or id
	Unknown                        int64   // words that the training set lacks
	Dropped                        int64   // rows that are left out as the column has no value
	DroppedLine                    int     // the first of them
	offset                         float64 // of the numbers from those of their rows, while Uneven is false
	Uneven, Fraction               bool    // the column does not count the rows; it has other than whole numbers
}

// AddDropped notes that a row is left out as the column has no value.
func (t *Accumulator) AddDropped(line int) {
	if t.Dropped == 0 {
		t.DroppedLine = line
	}
	t.Dropped++
}

// AddNumber takes a number of a row.
func (t *Accumulator) AddNumber(v float64, row int64) {
	offset := v - float64(row)
	if t.Present == 0 {
		t.Min, t.Max, t.offset = v, v, offset
		t.SecondMin, t.SecondMax = math.Inf(1), math.Inf(-1)
	}
	t.Present++
	d := v - t.Mean
	t.Mean += d / float64(t.Present)
	t.M2 += float64(d * (v - t.Mean))
	t.Uneven = t.Uneven || offset != t.offset
	t.Fraction = t.Fraction || v != math.Trunc(v)
	if t.SecondMin < v && v < t.SecondMax {
		return
	}
	switch {
	case v < t.Min:
		t.Min, t.SecondMin, t.MinCount = v, t.Min, 0
	case v > t.Min:
		t.SecondMin = min(t.SecondMin, v)
	}
	switch {
	case v > t.Max:
		t.Max, t.SecondMax, t.MaxCount = v, t.Max, 0
	case v < t.Max:
		t.SecondMax = max(t.SecondMax, v)
	}
	if v == t.Min {
		t.MinCount++
	}
	if v == t.Max {
		t.MaxCount++
	}
}

// SetNumbers sets all that AddNumber changes to what another accumulator has.
func (t *Accumulator) SetNumbers(from *Accumulator) {
	t.Present, t.Mean, t.M2 = from.Present, from.Mean, from.M2
	t.Min, t.SecondMin, t.MinCount = from.Min, from.SecondMin, from.MinCount
	t.Max, t.SecondMax, t.MaxCount = from.Max, from.SecondMax, from.MaxCount
	t.offset, t.Uneven, t.Fraction = from.offset, from.Uneven, from.Fraction
}

// AddTags takes a list, by the numbers of its tags among those of the column.
func (t *Accumulator) AddTags(tags []int32) {
	t.Present++
	for _, i := range tags {
		t.Counts[i]++
	}
}

// AddCategory takes a word, by its number among those of the column; a rare word comes after them.
func (t *Accumulator) AddCategory(i int32) {
	if t.Present++; int(i) == len(t.Counts) {
		return
	}
	t.Counts[i]++
}
