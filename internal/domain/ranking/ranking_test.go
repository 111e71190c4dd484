package ranking

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestTopIsTheBeginningOfAStableSort(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		scores := make([]float32, random.IntN(30))
		want := make([]int32, len(scores))
		for i := range scores {
			scores[i], want[i] = float32(random.IntN(8)), int32(i)
		}
		slices.SortStableFunc(want, func(a, b int32) int { return cmp.Compare(scores[b], scores[a]) })
		k := 1 + random.IntN(12)
		if got := Top(make([]int32, k), scores); !slices.Equal(got, want[:min(k, len(want))]) {
			t.Fatalf("the best %d of %v are %v", k, scores, got)
		}
	}
}

func TestMetricsOfAList(t *testing.T) {
	top, relevant := []int32{7, 1, 8, 2}, Relevant([]int32{2, 1, 3, 2, 2})
	want := (1/math.Log2(3) + 1/math.Log2(5)) / (1 + 1/math.Log2(3) + 0.5)
	if recall, ndcg := Recall(top, relevant), NDCG(top, relevant); recall != 2.0/3 || math.Abs(ndcg-want) > 1e-12 {
		t.Errorf("recall %v and nDCG %v, want 2/3 and %v", recall, ndcg, want)
	}
}
