package metric

// Metric computes an evaluation metric from statistics that it accumulates over the rows of batches.
type Metric interface {
	// Size returns the number of statistics. All statistics start at 0.
	Size() int
	// Add accumulates the rows in [from, to) of b into stats.
	Add(stats []float64, b *Batch, from, to int)
	// Value computes the metric, or NaN if it is undefined.
	Value(stats []float64) float64
}

// Batch holds rows of outputs and their targets.
type Batch struct {
	Cols    int
	Logits  []float32 // (rows, Cols), the values that the loss reads
	Output  []float32 // (rows, Cols), the output of the network
	Classes []int32   // (rows), the targets of classification
	Y       []float32 // (rows, Cols), the targets of regression
	Weight  []float32 // (rows), 0 for rows that are masked
	Loss    []float32 // (rows), not weighted
	// Ranks is set only for retrieval. For each row, it holds the number of candidates that rank ahead of the correct
	// one.
	Ranks []float32
	// Offsets is set if records have variable lengths. It holds the first row of each record, followed by the total
	// number of rows.
	Offsets []int
	// Scaling undoes the per-record normalization of regression targets. It has the shape (rows, Scaled, 2), and entry
	// c % Scaled of a row holds the scale and the shift for column c. Scaled is 0 if there is no such normalization.
	Scaling []float32
	Scaled  int
}

// compare returns the regression target y and the error d = output - y for one element, after undoing the row's
// normalization. y is NaN if the target is missing.
func (b *Batch) compare(row, col int) (y, d float64) {
	y = float64(b.Y[row*b.Cols+col])
	d = float64(b.Output[row*b.Cols+col]) - y
	if b.Scaled == 0 {
		return y, d
	}
	s := b.Scaling[2*(row*b.Scaled+col%b.Scaled):]
	return float64(y*float64(s[0])) + float64(s[1]), float64(d * float64(s[0]))
}

func (b *Batch) logits(row int) []float32 { return b.Logits[row*b.Cols:][:b.Cols] }

// Predicted returns the class with the largest logit in a row. Ties go to the class with the lower index. If a row has
// a single logit, Predicted returns class 1 if that logit is positive and class 0 otherwise.
func (b *Batch) Predicted(row int) int {
	x, best := b.logits(row), 0
	if len(x) == 1 && x[0] > 0 {
		return 1
	}
	top := x[0]
	for i, v := range x {
		if v > top {
			best, top = i, v
		}
	}
	return best
}
