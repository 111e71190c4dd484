package machine

import "testing"

func TestGCPercent(t *testing.T) {
	for _, c := range []struct {
		live             uint64
		maxPercent, want int
	}{
		{0, 100, 100}, {garbageBytes / 2, 100, 100}, {garbageBytes, 100, 100}, {4 * garbageBytes, 100, 25}, {1 << 40, 100, minGCPercent},
		{0, 400, 400}, {garbageBytes / 2, 400, 200}, {4 * garbageBytes, 400, 25},
	} {
		if got := gcPercent(c.live, c.maxPercent); got != c.want {
			t.Errorf("a live heap of %d bytes, at most %d %%: got %d %%, want %d", c.live, c.maxPercent, got, c.want)
		}
	}
}
