// Package balance divides the lanes (the slices of the batch) of one step among the workers, so that all workers finish
// at about the same time. The division is a pure function of its inputs, so every worker computes the same result.
//
// The algorithm is longest processing time first: in descending order of cost, each lane goes to the worker that would
// finish it earliest. A division takes O(lanes × workers) time.
package balance

import (
	"cmp"
	"slices"
)

// Rank describes one of the workers that train a job.
type Rank struct {
	// Lanes lists the batch slices that the scheduler assigned to this worker, in ascending order. Each lane belongs to
	// exactly one worker.
	Lanes []int
	// Room is the maximum number of lanes that the worker can take. It is at least len(Lanes).
	Room int
	// Speed is the worker's throughput in cost units per second. It must be positive.
	Speed float64
}

// Divider balances the lanes (batch slices) of each step over a fixed set of workers. It is not safe for concurrent
// use.
type Divider struct {
	ranks        []Rank
	fixed, moved [][]int   // the lanes of each rank, as the scheduler assigned them and after balancing
	loads        []float64 // the total cost of each rank's lanes
	order        []int     // all lanes, sorted by descending cost
	owners       int       // the number of ranks to which the scheduler assigned lanes
}

// New returns a Divider that balances each batch over the given workers. The slice must not change afterwards.
func New(ranks []Rank) *Divider {
	d := &Divider{ranks: ranks, loads: make([]float64, len(ranks))}
	for _, r := range ranks {
		d.fixed, d.moved = append(d.fixed, r.Lanes), append(d.moved, make([]int, 0, r.Room))
		d.order, d.owners = append(d.order, r.Lanes...), d.owners+min(len(r.Lanes), 1)
	}
	return d
}

// Divide assigns the lanes (batch slices) of one step to the workers, given the cost of each lane. It returns each
// worker's lanes in ascending order. It keeps the scheduler's original assignment unless moving lanes shortens the
// step, and never leaves more workers idle than that assignment does. The result is valid until the next call.
func (d *Divider) Divide(costs []float64) [][]int {
	slices.SortFunc(d.order, func(a, b int) int { return cmp.Or(cmp.Compare(costs[b], costs[a]), a-b) })
	clear(d.loads)
	for r := range d.moved {
		d.moved[r] = d.moved[r][:0]
	}
	idle := d.owners
	for i, lane := range d.order {
		r := d.earliest(costs[lane], len(d.order)-i <= idle)
		if len(d.moved[r]) == 0 {
			idle--
		}
		d.moved[r], d.loads[r] = append(d.moved[r], lane), d.loads[r]+costs[lane]
	}
	if d.Time(d.moved, costs) >= d.Time(d.fixed, costs) {
		return d.fixed
	}
	for _, lanes := range d.moved {
		slices.Sort(lanes)
	}
	return d.moved
}

// earliest returns the index of the worker that would be the first to finish an additional lane (batch slice) of the
// given cost. It considers only workers with spare capacity and, if onlyIdle is true, only those that have no lane yet.
func (d *Divider) earliest(cost float64, onlyIdle bool) int {
	best, bestEnd := -1, 0.0
	for r, rank := range d.ranks {
		if n := len(d.moved[r]); n >= rank.Room || onlyIdle && n > 0 {
			continue
		}
		if end := (d.loads[r] + cost) / rank.Speed; best < 0 || end < bestEnd {
			best, bestEnd = r, end
		}
	}
	return best
}

// Time returns the seconds that the slowest worker needs, given each worker's lanes (batch slices) and the cost of each
// lane.
func (d *Divider) Time(lanes [][]int, costs []float64) (longest float64) {
	for r, own := range lanes {
		var load float64
		for _, lane := range own {
			load += costs[lane]
		}
		longest = max(longest, load/d.ranks[r].Speed)
	}
	return longest
}
