package allreduce

import (
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
)

// route describes an all-reduce algorithm as a list of rounds, together with the links that the rounds use.
type route struct {
	// links holds the connections to the peers that are 1, 2, 4 … positions away in the ring. In a full mesh, it holds
	// those to the peers that are 1, 2, 3 … positions away.
	links []ringlink.Link
	folds []fold

	remainder []int32 // remainder is a scratch vector for recursive doubling; see doublingRound.
}

// minHalvingRanks is the smallest number of ranks for which recursive halving takes fewer rounds than the plain ring.
const minHalvingRanks = 4

// connectShortcuts opens shortcuts: extra links to the ranks at the distances 2, 4, 8 … in the ring. With them, a short
// or packed vector can be summed by recursive halving, in 2*log2(size) rounds instead of 2*(size-1).
//
// A shortcut is an ordinary Conn. The ranks that are a given distance apart simply form another ring.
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
	s := &route{links: []ringlink.Link{w.conn}, folds: folds(r.rank, r.size)}
	for _, c := range conns {
		s.links = append(s.links, c)
	}
	w.short.sum, w.shortcuts = s.halve, s
	return nil
}

// skip returns the membership of a secondary ring, which starts at this member and repeatedly jumps the given distance
// along the main ring. The member with the lowest rank becomes rank 0 of the new ring.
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
