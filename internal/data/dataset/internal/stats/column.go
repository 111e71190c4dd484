// Package stats computes the statistics behind a dataset's summary and warnings.
//
// The streaming part consists of column statistics (Accumulator), quantiles (Quantiles), distinct counts (Distinct),
// and a sample of record fingerprints that estimates the overlap between splits (Sketch). Each takes a single pass, and
// its memory barely grows with the number of records.
//
// The rest of the package tests whether a column helps to predict a target. A target is first converted into one or
// more numeric vectors called responses. An additive model of the other columns is fitted to each response (Residuals),
// and the column is then tested against the residuals (Explained, Factor.Explains and Interactions).
package stats

import "math"

// Accumulator collects summary statistics about the values in one column.
type Accumulator struct {
	Present, Missing int64
	// These fields describe a numeric column. Mean and M2 are the running mean and the sum of squared deviations from
	// Welford's algorithm. SecondMin and SecondMax are the second smallest and the second largest distinct value.
	// MinCount and MaxCount count how often Min and Max occur.
	Mean, M2                       float64
	Min, Max, SecondMin, SecondMax float64
	MinCount, MaxCount             int64
	Counts                         []int64 // number of occurrences of each category or id
	Unknown                        int64   // number of values that are not in the training set
	Dropped                        int64   // number of rows that were dropped because this column had no value
	DroppedLine                    int     // line number of the first dropped row
	offset                         float64 // the first value minus its row number; constant if the column counts the rows
	// Uneven is set once the values turn out not to be a row counter. Fraction is set once a value is not an integer.
	Uneven, Fraction bool
}

// AddDropped records that the row at the given line was dropped because this column had no value.
func (t *Accumulator) AddDropped(line int) {
	if t.Dropped == 0 {
		t.DroppedLine = line
	}
	t.Dropped++
}

// AddNumber adds the value v, which comes from the row with the given number.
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

// SetNumbers copies the numeric statistics, meaning every field that AddNumber updates, from another accumulator.
func (t *Accumulator) SetNumbers(from *Accumulator) {
	t.Present, t.Mean, t.M2 = from.Present, from.Mean, from.M2
	t.Min, t.SecondMin, t.MinCount = from.Min, from.SecondMin, from.MinCount
	t.Max, t.SecondMax, t.MaxCount = from.Max, from.SecondMax, from.MaxCount
	t.offset, t.Uneven, t.Fraction = from.offset, from.Uneven, from.Fraction
}

// AddTags adds one row of a list column. tags holds the indexes of the row's tags among the column's categories.
func (t *Accumulator) AddTags(tags []int32) {
	t.Present++
	for _, i := range tags {
		t.Counts[i]++
	}
}

// AddCategory adds one occurrence of the category with index i. The index just past the last category stands for the
// pooled rare values, which are not counted individually.
func (t *Accumulator) AddCategory(i int32) {
	t.Present++
	if int(i) == len(t.Counts) {
		return
	}
	t.Counts[i]++
}

// Totals summarizes a target column as the loss and the metrics see it, with every row counted by its weight.
type Totals struct {
	Weight float64 // the total weight of the rows that have the target
	// Classes holds the total weight of each class or label, and Names holds their names. Both are empty for a number.
	Classes []float64
	Names   []string
	// Mean and M2 are the weighted mean of a number, and the weighted sum of its squared deviations.
	Mean, M2 float64
}

// Add adds a row with the given weight. Its target is either a number, or the indexes of its classes or labels.
func (t *Totals) Add(weight, number float64, classes ...int32) {
	if weight == 0 {
		return
	}
	t.Weight += weight
	d := number - t.Mean
	t.Mean += d * weight / t.Weight
	t.M2 += float64(weight * d * (number - t.Mean))
	for _, c := range classes {
		t.Classes[c] += weight
	}
}
