package allreduce

import (
	"context"
	"fmt"
)

// route holds the rounds of a sum, and the links that they take.
type route struct {
	links []Link // at the distances 1, 2, 4 …; in a mesh, at 1, 2, 3 …
	folds []fold

	remainder []int32 // see leap
}

// minHalvingRanks is the smallest ring in which halving takes fewer rounds.
const minHalvingRanks = 4

// connectShortcuts links the ranks at the distances 2, 4, 8 … of a ring. Over these shortcuts a short or
// packed vector is summed by halving (see fold), in 2*log2(size) rounds instead of 2*(size-1).
//
// A shortcut is an ordinary connection: that of the ring which the ranks at its distance form.
func (w *selector) connectShortcuts(ctx context.Context, r *Ring) error {
	if r.size < minHalvingRanks {
		return nil
	}
	var rings []Membership
	for d := 2; d < r.size; d *= 2 {
		rings = append(rings, w.conn.m.skip(d))
	}
	conns, err := w.conn.joinAuxiliary(ctx, r, rings)
	if conns == nil {
		return err
	}
	s := &route{links: []Link{w.conn}, folds: folds(r.rank, r.size)}
	for _, c := range conns {
		s.links = append(s.links, c)
	}
	w.short.sum, w.shortcuts = s.halve, s
	return nil
}

// skip returns the ring of the members that are reached from this one in steps of a distance.
func (m Membership) skip(distance int) Membership {
	size := len(m.Members)
	first := m.Rank
	for at := mod(m.Rank+distance, size); at != m.Rank; at = mod(at+distance, size) {
		first = min(first, at)
	}
	ring := Membership{Job: fmt.Sprintf("%s every %d", m.Job, distance), Generation: m.Generation}
	for at := first; len(ring.Members) == 0 || at != first; at = mod(at+distance, size) {
		if at == m.Rank {
			ring.Rank = len(ring.Members)
		}
		ring.Members = append(ring.Members, m.Members[at])
	}
	return ring
}
