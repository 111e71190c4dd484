package worker

import (
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func TestReadAheadIsBounded(t *testing.T) {
	const photo = 3 * 224 * 224
	for name, c := range map[string]struct{ values, records, steps int }{
		"a few numbers": {8, 16, 16},
		"small images":  {3 * 32 * 32, 64, 5},
		"32 photos":     {photo, 32, 2},
		"a gigabyte":    {photo, 1700, 1},
	} {
		if steps := readAhead(&shard.Manifest{Planes: []shard.Plane{{Type: shard.U8, Count: c.values}}}, c.records); steps != c.steps {
			t.Errorf("%s: %d steps, want %d", name, steps, c.steps)
		}
	}
}
