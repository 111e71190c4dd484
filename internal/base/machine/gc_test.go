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
		if got := gcPercent(c.live, 0, 0, c.maxPercent); got != c.want {
			t.Errorf("a live heap of %d bytes, at most %d %%: got %d %%, want %d", c.live, c.maxPercent, got, c.want)
		}
	}
}

// A coordinator with thousands of workers would otherwise spend half of its time collecting.
func TestManyGoroutinesAllowMoreGarbage(t *testing.T) {
	if few, many := gcPercent(200<<20, 0, 50, 100), gcPercent(200<<20, 0, 10_000, 100); few > 15 || many != 100 {
		t.Errorf("GOGC is %d with few goroutines and %d with many", few, many)
	}
}

func TestManyPointersAllowMoreGarbage(t *testing.T) {
	if tensors, names := gcPercent(1<<30, 40<<20, 50, 100), gcPercent(1<<30, 1<<30, 50, 100); tensors != minGCPercent || names != 50 {
		t.Errorf("GOGC is %d for tensors and %d for pointers", tensors, names)
	}
}
