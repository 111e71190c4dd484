// Package balance divides the lanes of one step among the ranks, so that all finish at about the
// same time. It is pure: every rank computes the same division from the same numbers.
//
// The rule is longest processing time first: in descending order of cost, each lane goes to the
// rank that would finish it earliest. A division takes O(lanes × ranks).
package balance

import (
	"cmp"
	"slices"
)

// Rank describes a member of a ring.
type Rank struct {
	// Lanes are its lanes in the generation, ascending. Each lane belongs to one rank.
	Lanes []int
	// Room is the largest number of lanes that it can take, at least len(Lanes).
	Room int
	// Speed is the cost that it computes per second, above 0.
	Speed float64
}

// Divider divides steps among fixed ranks. Only one goroutine at a time may use it.
type Divider struct {
	ranks        []Rank
	fixed, moved [][]int   // lanes by rank
	loads        []float64 // by rank
	order        []int     // all lanes
	owners       int       // ranks with lanes
}

// New returns a Divider for the ranks, which must not change afterwards.
func New(ranks []Rank) *Divider {
	d := &Divider{ranks: ranks, loads: make([]float64, len(ranks))}
	for _, r := range ranks {
		d.fixed, d.moved = append(d.fixed, r.Lanes), append(d.moved, make([]int, 0, r.Room))
		d.order, d.owners = append(d.order, r.Lanes...), d.owners+min(len(r.Lanes), 1)
	}
	return d
}

// Divide returns the ascending lanes of each rank, given the cost of each lane. As many ranks get
// a lane as own one. The ranks keep their own lanes unless moving them shortens
// the step. The result is valid until the next call.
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

// earliest returns the rank with room that would finish another lane first. onlyIdle limits the
// choice to ranks without a lane.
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

// Time returns the seconds that the slowest rank needs for its lanes.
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
