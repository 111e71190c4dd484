package buckets

import (
	"slices"
	"testing"
)

func TestBordersAreThoseOfMPNet(t *testing.T) {
	var borders []int
	all := ByDistance(600, 32, 128)
	for d := 1; d < 600; d++ {
		if all[2*d] != all[2*d-2] {
			borders = append(borders, d)
		}
		if int(all[2*d]) != len(borders) || all[2*d+1] != all[2*d]+16 {
			t.Fatalf("distance %d has the buckets %v", d, all[2*d:][:2])
		}
	}
	if want := []int{1, 2, 3, 4, 5, 6, 7, 8, 12, 16, 23, 32, 46, 64, 91}; !slices.Equal(borders, want) {
		t.Errorf("buckets begin at %v, want %v", borders, want)
	}
}
