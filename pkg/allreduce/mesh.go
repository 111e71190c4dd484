package allreduce

import (
	"context"
	"math/bits"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
)

const (
	// maxMeshRanks is the largest ring that may form a full mesh, which limits the number of connections per rank.
	// Package cost uses the same limit.
	maxMeshRanks = 16
	// minMeshDelay is the latency per round at which the ranks switch to a full mesh. From this latency on, saving
	// rounds clearly outweighs the cost of sending more messages.
	minMeshDelay = 8 * time.Millisecond
	// everyRank is a special value of fold.distance. It marks a round in which each rank exchanges data with all other
	// ranks.
	everyRank = 0
)

// legs returns the number of peers that a rank sends to in this round. The exchange with one peer is called a leg.
func (f fold) legs(size int) int {
	if f.distance == everyRank {
		return size - 1
	}
	return 1
}

// leg returns the link to the i-th peer of round f, and a description of the chunks that are exchanged with that peer.
// A round has more than one peer only if the ranks form a full mesh. In the first round of a mesh, a rank sends each
// chunk of the vector directly to the rank that sums it. In the second round, it sends its own finished chunk to all
// ranks.
func (s *route) leg(f fold, i int) (ringlink.Link, fold) {
	if f.distance != everyRank {
		return s.links[bits.TrailingZeros(uint(f.distance))], f
	}
	f.distance = i + 1
	if f.reduce {
		f.send += f.distance
	} else {
		f.recv -= f.distance
	}
	return s.links[i], f
}

// connectMesh connects every rank to every other rank if the network has high latency, so that operations need fewer
// rounds. It builds on the shortcuts, the extra links for recursive halving, and does nothing without them. The mesh
// then replaces the shortcuts for packed sums, all-gathers and sums of the shortest vectors.
func (w *selector) connectMesh(ctx context.Context, r *Ring) error {
	if w.shortcuts == nil || r.size > maxMeshRanks || w.conn.m.onOneMachine() {
		return nil
	}
	if distant, err := w.distant(ctx, r); err != nil || !distant {
		return err
	}
	// Links to the peers whose distance in the ring is a power of two already exist, so connect only to the other
	// peers.
	var rings []Membership
	for d := 1; d < r.size; d++ {
		if d&(d-1) != 0 {
			rings = append(rings, w.conn.m.skip(d))
		}
	}
	conns, err := w.conn.joinAuxiliary(ctx, r, rings)
	if conns == nil {
		return err
	}
	// A sum over the mesh has two rounds: a reduce-scatter and an all-gather.
	own := fold{distance: everyRank, send: r.rank, recv: r.rank, chunks: 1}
	mesh, halving := &route{folds: []fold{own, own}}, w.shortcuts
	mesh.folds[0].reduce = true
	for d := 1; d < r.size; d++ {
		if d&(d-1) != 0 {
			mesh.links, conns = append(mesh.links, conns[0]), conns[1:]
		} else {
			mesh.links = append(mesh.links, halving.links[bits.TrailingZeros(uint(d))])
		}
	}
	w.shortcuts, w.short.sum = mesh, func(ctx context.Context, r *Ring, v []int32) error {
		if len(v) > maxDoublingLen {
			return halving.halve(ctx, r, v)
		}
		return mesh.broadcast(ctx, r, v)
	}
	return nil
}

// distant reports whether a round takes at least minMeshDelay, on average over the ranks.
//
// It runs three tiny sums. The first sum waits for the slowest rank, the second is timed, and the third adds up the
// times of all ranks. Only the mean is meaningful: the ranks finish a sum at different moments, so an individual rank
// may not have to wait at all.
func (w *selector) distant(ctx context.Context, r *Ring) (bool, error) {
	least, microseconds := minMeshDelay*time.Duration(len(w.shortcuts.links)*r.size), []int32{0}
	for i := range 3 {
		began := time.Now()
		if err := w.sum(ctx, r, microseconds); err != nil {
			return false, err
		}
		if i == 1 {
			microseconds[0] = int32(min(time.Since(began), least).Microseconds())
		}
	}
	return int64(microseconds[0]) >= least.Microseconds(), nil
}

// broadcast sums v across all ranks in a single round of a full mesh. Every rank sends its whole vector to all other
// ranks, and adds the vectors that it receives.
func (s *route) broadcast(ctx context.Context, r *Ring, v []int32) error {
	h := ringlink.Header{Generation: r.opts.Generation, Operation: r.done, Elements: uint64(len(v)), Kind: ringlink.Int32, Bytes: uint32(4 * len(v))}
	for i, link := range s.links {
		if err := link.Send(ctx, r.opts.StepTimeout, h, bytesOf(v)); err != nil {
			return r.blame(r.rank+i+1, 0, err)
		}
		r.sent += int64(h.Bytes)
	}
	for i, link := range s.links {
		if err := r.merge(ctx, link, h, v, true); err != nil {
			return r.blame(r.rank-i-1, 0, err)
		}
	}
	return nil
}
