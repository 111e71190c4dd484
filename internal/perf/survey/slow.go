package survey

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxSlowSpeed is the relative speed below which a worker counts as slow. It is high enough to catch a worker with half
// of the cores, and low enough to ignore measurement noise.
const maxSlowSpeed = 0.55

// SlowWorker is a worker that computes much slower than the median one.
type SlowWorker struct {
	ID string
	// Speed is the worker's speed as a fraction of the median speed.
	Speed float64
}

// FindSlow returns the workers that are much slower than the median, the fastest of them first. The map holds the speed
// of every worker by id, in any unit.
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

// Useful returns the number of workers, not counting those that are much slower than the median. Unless a job is
// planned with per-worker speeds, every machine gets equal work, so one slow worker would halve the speed of all.
func (c Cluster) Useful() int { return c.Workers() - len(c.Slow) }

// SlowNote returns a message that lists the slowest workers. Call it only if Slow is not empty.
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
