package metric

import (
	"cmp"
	"math"
	"slices"
	"testing"

	"gonum.org/v1/gonum/integrate"
	"gonum.org/v1/gonum/stat"
)

func rank(b *Batch) (r Ranking) {
	r.Add(ROCAUC{}, b, 0, len(b.Weight), math.MaxInt)
	return r
}

// The area under the curve is that of another library, however close the scores are.
func TestROCAUCIsThatOfGonum(t *testing.T) {
	type record struct {
		score  float64
		class  bool
		weight float64
	}
	for _, width := range []float64{1e-4, 1, 1e4} {
		records := make([]record, 500)
		m := &Batch{Cols: 1}
		for i := range records {
			r := record{score: 1 + width*float64(i*37%101)/1024, class: i*i%7 < 3, weight: float64(1 + i%3)}
			if r.class {
				r.score += width * 0.012
			}
			r.score = float64(float32(r.score))
			records[i] = r
			m.Logits, m.Weight = append(m.Logits, float32(r.score)), append(m.Weight, float32(r.weight))
			m.Classes = append(m.Classes, map[bool]int32{true: 1}[r.class])
		}
		slices.SortFunc(records, func(a, b record) int { return cmp.Compare(a.score, b.score) })
		var scores, weights []float64
		var classes []bool
		for _, r := range records {
			scores, classes, weights = append(scores, r.score), append(classes, r.class), append(weights, r.weight)
		}
		tpr, fpr, _ := stat.ROC(nil, scores, classes, weights)
		if got, want := rank(m).AUC(), integrate.Trapezoidal(fpr, tpr); math.Abs(got-want) > 1e-12 || want < 0.55 {
			t.Errorf("width %v: roc_auc is %v, want %v", width, got, want)
		}
	}
}

// Scores of any sign order as numbers; records without a weight do not count.
func TestROCAUCOfAnyNumbers(t *testing.T) {
	inf, nan := float32(math.Inf(1)), float32(math.NaN())
	zero := float32(math.Copysign(0, -1))
	m := &Batch{Cols: 2, Logits: []float32{0, -inf, 0, -2, 5, 4, 0, zero, 0, 0, 0, 1e-30, 0, inf, 0, nan, 0, 99},
		Classes: []int32{0, 1, 0, 1, 0, 1, 0, 0, 1}, Weight: []float32{1, 1, 1, 1, 1, 1, 1, 1, 0}}
	// Of class 1: -2, 0 and 1e-30; of class 0: no number, -Inf, -1, 0 and Inf.
	if got, want := rank(m).AUC(), (2+3.5+4)/15.0; math.Abs(got-want) > 1e-12 {
		t.Errorf("roc_auc %v, want %v", got, want)
	}
}
