package bench

import "testing"

func TestWrongSumsAreFound(t *testing.T) {
	const world = 3
	sum := make([]int32, 2*period+5)
	for rank := range world {
		v := make([]int32, len(sum))
		fillPattern(v, rank)
		for i := range v {
			sum[i] += v[i]
		}
	}
	if err := checkPatternSum(sum, world); err != nil {
		t.Error(err)
	}
	sum[period+1]++
	if checkPatternSum(sum, world) == nil {
		t.Error("a wrong element was not found")
	}
}
