package survey

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxSlowSpeed includes a worker with half of the cores, but not the noise of measured speeds.
const maxSlowSpeed = 0.55

// SlowWorker is a worker that computes much slower than the median one.
type SlowWorker struct {
	ID string
	// Speed is a fraction of the median.
	Speed float64
}

// FindSlow returns the slow workers, the fastest first. speeds has those of all workers by id, in any unit.
func FindSlow(speeds map[string]float64) (slow []SlowWorker) {
	if len(speeds) == 0 {
		return nil
	}

	median := slices.Sorted(maps.Values(speeds))[len(speeds)/2]
	for id, speed := range speeds {
		if speed < maxSlowSpeed*median {
			slow = append(slow, SlowWorker{id, speed / median})
		}
	}
	slices.SortFunc(slow, func(a, b SlowWorker) int { return cmp.Or(cmp.Compare(b.Speed, a.Speed), cmp.Compare(a.ID, b.ID)) })
	return slow
}

// Uneven reports whether the slowest of some speeds is far below the fastest.
func Uneven(speeds []float64) bool {
	return len(speeds) > 0 && slices.Min(speeds) < maxSlowSpeed*slices.Max(speeds)
}

// Useful returns the number of workers that are not slow. A plan without speeds gives its machines equal work, so one
// slow worker would halve the speed of all.
func (c Cluster) Useful() int { return c.Workers() - len(c.Slow) }

// SlowNote names the slowest of the slow workers. There must be some.
func (c Cluster) SlowNote() string {
	const maxNames = 5
	var names []string
	for _, w := range slices.Backward(c.Slow) {
		if len(names) == maxNames {
			names = append(names, "…")
			break
		}
		names = append(names, fmt.Sprintf("%s (%.0f%%)", w.ID, 100*w.Speed))
	}
	return count(len(c.Slow), "worker") + " far below the median speed: " + strings.Join(names, ", ")
}
