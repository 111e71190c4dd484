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
	Cols int
	// Logits holds the values that the loss reads: the network's outputs, before any final activation that is fused
	// into the loss. Its shape is (rows, Cols).
	Logits  []float32
	Output  []float32 // Output holds the network's final outputs, with the shape (rows, Cols).
	Classes []int32   // Classes holds the target class of each row, for classification.
	Y       []float32 // Y holds the regression targets, with the shape (rows, Cols).
	Weight  []float32 // Weight holds the weight of each row. It is 0 for masked rows.
	Loss    []float32 // Loss holds the unweighted loss of each row.
	// Ranks is set only for retrieval. For each row, it holds the number of candidates that rank ahead of the correct
	// one.
	Ranks []float32
	// Offsets is set if records have variable lengths. It holds the first row of each record, followed by the total
	// number of rows.
	Offsets []int
	// Scaling undoes the per-record normalization of regression targets. It holds pairs of a scale and a shift. The
	// field Scaled is the number of pairs per row, and column c uses pair c % Scaled. Scaled is 0 if there is no such
	// normalization.
	Scaling []float32
	Scaled  int
	// Cutoffs is nil, or holds decision thresholds on the logits. For a multi-label target, there is one for each label.
	// For two classes, there is a single one, which the log-odds of class 1 must exceed. Without Cutoffs, all are 0.
	Cutoffs []float64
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
// a single logit, Predicted returns class 1 if that logit is positive and class 0 otherwise. [Batch.Cutoffs] moves that boundary.
func (b *Batch) Predicted(row int) int {
	x, best := b.logits(row), 0
	if b.Cutoffs != nil {
		logOdds := float64(x[0])
		if len(x) == 2 {
			logOdds = float64(x[1]) - logOdds
		}
		if logOdds > b.Cutoffs[0] {
			return 1
		}
		return 0
	}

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
