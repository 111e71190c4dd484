package placement

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"
	"time"
)

// This file chooses the order of the workers in the all-reduce ring.

const (
	// minProbeTime is the lower bound for the time of a link probe. Shorter times reflect how busy a machine is more
	// than how fast its links are.
	minProbeTime = 10 * time.Millisecond
	// maxOrderedRing is the largest ring whose order is optimized for its link speeds, because the search takes cubic
	// time.
	maxOrderedRing = 32
)

// ringOrder returns the workers in rank order. By default they are sorted by machine and then by id, with the workers
// behind a NAT spread apart. Another order is used only if it has clearly faster links. The order affects neither the
// workers' state nor the training result.
func ringOrder(workers []Worker) []Worker {
	first := map[string]string{} // machine -> its first worker
	for _, w := range workers {
		if id, ok := first[w.Machine]; !ok || w.ID < id {
			first[w.Machine] = w.ID
		}
	}
	plain := slices.SortedFunc(slices.Values(workers), func(a, b Worker) int {
		return cmp.Or(cmp.Compare(first[a.Machine], first[b.Machine]), cmp.Compare(a.ID, b.ID))
	})
	plain = separateUnreachable(plain)
	if len(plain) > maxOrderedRing {
		return plain
	}
	l := linksOf(withoutCallBacks(plain))
	if l == nil {
		return plain
	}
	order := l.shortest()
	if l.cost(order)*Margin*Margin > l.cost(l.ranks()) {
		return plain
	}
	out := make([]Worker, len(plain))
	for rank, i := range order {
		out[rank] = plain[i]
	}
	// Never add relayed links. All relays share the leader's link, which the probes do not reveal.
	if relayed(out) > relayed(plain) {
		return plain
	}
	return out
}

// relayed returns the number of links in a ring between workers that are behind different NATs.
func relayed(ring []Worker) (n int) {
	for i, a := range ring {
		if b := ring[(i+1)%len(ring)]; a.Origin != "" && b.Origin != "" && a.Origin != b.Origin {
			n++
		}
	}
	return n
}

// separateUnreachable spreads the workers that are behind a NAT evenly among the others, so that as few links as
// possible need a relay. The relative order within each of the two groups is preserved.
func separateUnreachable(workers []Worker) []Worker {
	open, closed := filter(workers, func(w Worker) bool { return w.Origin == "" }), filter(workers, func(w Worker) bool { return w.Origin != "" })
	if len(open) == 0 || len(closed) < 2 {
		return workers
	}
	out := make([]Worker, 0, len(workers))
	for i, w := range open {
		out = append(append(out, w), closed[i*len(closed)/len(open):(i+1)*len(closed)/len(open)]...)
	}
	return out
}

// withoutCallBacks corrects the measured times of link probes that were sent to workers behind a NAT. Such a probe
// includes the wait for the worker to connect back, which happens only once for each ring of workers. Its time is
// therefore capped at the median of the direct probes, unless it is so long that the link must really be slow.
func withoutCallBacks(workers []Worker) []Worker {
	var direct []time.Duration
	for _, from := range workers {
		for _, to := range workers {
			if took := from.Probes[to.ID]; took > 0 && to.Origin == "" {
				direct = append(direct, took)
			}
		}
	}
	if len(direct) == 0 {
		return workers
	}
	slices.Sort(direct)
	typical := direct[len(direct)/2]
	workers = slices.Clone(workers)
	for i, from := range workers {
		workers[i].Probes = maps.Clone(from.Probes)
		for _, to := range workers {
			if took := from.Probes[to.ID]; from.Origin == "" && to.Origin != "" && typical < took && took < min(slowLink*typical, probeTimeout) {
				workers[i].Probes[to.ID] = typical
			}
		}
	}
	return workers
}

// links is a symmetric matrix of the probe times between all pairs of workers, in multiples of minProbeTime.
type links [][]float64

// linksOf builds the matrix of probe times between the workers, or returns nil if there are no measurements. An
// unmeasured link gets the median time, or the minimum within one machine.
func linksOf(workers []Worker) links {
	l := make(links, len(workers))
	var known []float64
	for i, a := range workers {
		l[i] = make([]float64, len(workers))
		for k, b := range workers[:i] {
			took := max(a.Probes[b.ID], b.Probes[a.ID])
			if took > 0 {
				known = append(known, max(1, took.Seconds()/minProbeTime.Seconds()))
				l[i][k], l[k][i] = known[len(known)-1], known[len(known)-1]
			} else if a.Machine == b.Machine {
				l[i][k], l[k][i] = 1, 1
			}
		}
	}
	if len(known) == 0 {
		return nil
	}
	slices.Sort(known)
	for i := range l {
		for k := range l[i] {
			if i != k && l[i][k] == 0 {
				l[i][k] = known[len(known)/2]
			}
		}
	}
	return l
}

// ranks returns the identity permutation, which is the order in which the workers were given.
func (l links) ranks() []int {
	order := make([]int, len(l))
	for i := range order {
		order[i] = i
	}
	return order
}

// cost scores how much the links slow down an all-reduce if the workers are in the given order. It sums the squared
// probe times, because one slow link delays a ring more than several that are half as slow. Each term is weighted by
// the fraction of the vector that the link carries. Workers use recursive halving if that is faster (see package
// allreduce), and then the links between ranks at distances 2, 4, 8 … carry most of the data.
func (l links) cost(order []int) float64 {
	n := len(order)
	ring := 2 * float64(n-1) / float64(n) * l.squares(order, 1)
	if n < 4 {
		return ring
	}
	halving, held := 0.0, n
	for d := 1 << (bits.Len(uint(n-1)) - 1); d >= 1; d /= 2 {
		halving += float64(2 * float64(held-d) / float64(n) * l.squares(order, d))
		held = d
	}
	return min(ring, halving)
}

// squares sums the squared probe times between all pairs of workers that are the given distance apart in the ring.
func (l links) squares(order []int, distance int) (sum float64) {
	for i, a := range order {
		t := l[a][order[(i+distance)%len(order)]]
		sum += float64(t * t)
	}
	return sum
}

// longest returns the longest probe time between neighbors in the ring, in multiples of minProbeTime. The result is at
// least 1.
func (l links) longest(order []int) float64 {
	most := 1.0
	for i, a := range order {
		most = max(most, l[a][order[(i+1)%len(order)]])
	}
	return most
}

// without returns the indexes of all workers in ascending order, except the given index.
func (l links) without(rank int) []int { return slices.Delete(l.ranks(), rank, rank+1) }

// shortest searches for a worker order with a low cost. If the workers are at two sites, a ring all-reduce is fastest
// with neighbors at the same site, and recursive halving with neighbors at different sites. The search therefore starts
// from both arrangements.
func (l links) shortest() []int {
	near := l.improve(l.ranks())
	mixed := make([]int, len(near))
	for i := range mixed {
		mixed[i] = near[i/2+i%2*((len(near)+1)/2)]
	}
	mixed = l.improve(mixed)
	if l.cost(mixed) < l.cost(near) {
		return mixed
	}
	return near
}

// improve runs a 2-opt search: it reverses segments of the order for as long as that lowers the cost.
func (l links) improve(order []int) []int {
	least := l.cost(order)
	for better := true; better; {
		better = false
		for i := 1; i < len(order); i++ {
			for k := i + 1; k < len(order); k++ {
				slices.Reverse(order[i : k+1])
				if cost := l.cost(order); cost < 0.999*least {
					least, better = cost, true
				} else {
					slices.Reverse(order[i : k+1])
				}
			}
		}
	}
	return order
}
