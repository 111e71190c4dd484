package metric

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
)

// noisyPairs returns the samples of outputs that are their targets plus noise.
func noisyPairs(n int) (r Ranking) {
	rng, b := rand.New(rand.NewPCG(1, 2)), &Batch{Cols: 1}
	for range n {
		y := rng.NormFloat64()
		b.Y, b.Output, b.Weight = append(b.Y, float32(y)), append(b.Output, float32(y+rng.NormFloat64())), append(b.Weight, 1)
	}
	r.Add(Spearman{}, b, 0, n, math.MaxInt)
	return r
}

// A row with a missing target is neither ranked nor counted, because the ranks exchange exactly the counted samples.
func TestSpearmanSkipsMissingTargets(t *testing.T) {
	nan := float32(math.NaN())
	b := &Batch{Cols: 1, Y: []float32{-1, nan, 0, 7, 2}, Output: []float32{3, 9, 2, -5, 100}, Weight: []float32{1, 1, 5, 1, 0}}
	var r Ranking
	r.Add(Spearman{}, b, 0, 5, math.MaxInt)
	count := []float64{0}
	Ranked{Spearman{}}.Add(count, b, 0, 5)

	if count[0] != 3 || len(r) != 3 {
		t.Errorf("counted %v rows and kept %d, want 3", count[0], len(r))
	}
	if got := (Spearman{}).Of(r, new(Ranking)); got != -1 {
		t.Errorf("spearman is %v, want -1", got)
	}
}

func TestSpearmanSummaryIsBoundedAndClose(t *testing.T) {
	for n, tolerance := range map[int]float64{MaxPairs: 0, 5 * MaxPairs: 0.01} {
		samples, summary := noisyPairs(n), Spearman{}.NewSummary()
		summary.Add(samples)
		if got, want := summary.Value(), (Spearman{}).Of(samples, new(Ranking)); !(math.Abs(got-want) <= tolerance) {
			t.Errorf("%d rows: spearman is %v, want %v", n, got, want)
		}
		if words := len(summary.Encode(nil)); words > 2*MaxPairs+3 {
			t.Errorf("%d rows take %d words", n, words)
		}
	}
}

func TestSpearmanSummaryResumes(t *testing.T) {
	samples := noisyPairs(3 * MaxPairs)
	whole, first, second := Spearman{}.NewSummary(), Spearman{}.NewSummary(), Spearman{}.NewSummary()
	if n := alloctest.PerRun(1, func() { whole.Reset(); whole.Add(samples) }); n > 0 {
		t.Errorf("Add allocates %v times", n)
	}

	first.Add(samples[:MaxPairs+3])
	words := first.Encode(nil)
	if _, err := second.Decode(words[:len(words)-1]); err == nil {
		t.Error("a truncated summary was decoded")
	}
	if rest, err := second.Decode(words); err != nil || len(rest) > 0 {
		t.Fatal(len(rest), err)
	}
	second.Add(samples[MaxPairs+3:])
	if !slices.Equal(second.Encode(nil), whole.Encode(nil)) {
		t.Error("a decoded summary continues differently")
	}
}

func TestRankedMetricsAllocateNothingInAStep(t *testing.T) {
	pairs, scores, scratch := noisyPairs(100), normalScores(100, 0, 1), make(Ranking, 100)
	n := alloctest.PerRun(1, func() {
		Spearman{}.Of(pairs, &scratch)
		AveragePrecision{Class: -1}.Of(scores, &scratch)
		ROCAUC{}.Of(scores, &scratch)
	})
	if n > 0 {
		t.Errorf("the metrics allocate %v times", n)
	}
}
