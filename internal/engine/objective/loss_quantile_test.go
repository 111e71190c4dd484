package objective

import (
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/metric"
)

func TestMetricsOfQuantiles(t *testing.T) {
	b := &metric.Batch{Logits: []float32{1, 2, 3, 9, 4, 5, 0, 1, 2}, Y: []float32{2.5, 3, 2}, Weight: []float32{1, 2, 1}} // the second row crosses
	Pinball{size: 1, width: 3, levels: []float64{0.1, 0.5, 0.9}}.Estimates(b, make([]float32, 9))
	stats := make([]float64, 2)
	coverage{levels: 3, width: 3}.Add(stats, b, 0, 3)
	if got := (coverage{}).Value(stats); got != 0.5 || !slices.Equal(b.Output, []float32{2, 5, 1}) {
		t.Errorf("coverage %v and medians %v, want 0.5 and 2, 5, 1", got, b.Output)
	}
}

// There are 2 true positives, 1 false positive and 2 false negatives.
func TestMicroF1(t *testing.T) {
	b := &metric.Batch{Cols: 3, Logits: []float32{1, -1, 2, 3, -2, -1}, Y: []float32{1, 1, 0, 1, 0, 1}, Weight: []float32{1, 1}}
	stats := make([]float64, 2)
	microF1{}.Add(stats, b, 0, 2)
	if got := (microF1{}).Value(stats); got != 4.0/7 {
		t.Errorf("got %v, want 4/7", got)
	}
}
