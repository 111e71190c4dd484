package daemon

import "testing"

func TestGCPercent(t *testing.T) {
	for live, want := range map[uint64]int{0: 100, garbageBytes: 100, 4 * garbageBytes: 25, 1 << 40: minGCPercent} {
		if got := gcPercent(live); got != want {
			t.Errorf("a live heap of %d bytes: %d %%, want %d", live, got, want)
		}
	}
}
