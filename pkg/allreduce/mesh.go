package allreduce

import (
	"context"
	"math/bits"
	"time"
)

const (
	// maxMeshRanks bounds the connections of a rank. Package cost has this limit too.
	maxMeshRanks = 16
	// minMeshDelay is the time of a round without data from which fewer rounds clearly repay more messages.
	minMeshDelay = 8 * time.Millisecond
	// everyRank is the distance of a fold in a mesh.
	everyRank = 0
)

// legs returns the number of ranks to which a rank sends in a round.
func (f fold) legs(size int) int {
	if f.distance == everyRank {
		return size - 1
	}
	return 1
}

// leg returns the link to one of those ranks, and what travels at that distance. In a mesh a rank first sends every chunk
// straight to the rank that finishes it, and then its finished chunk to all.
func (s *route) leg(f fold, i int) (Link, fold) {
	if f.distance != everyRank {
		return s.links[bits.TrailingZeros(uint(f.distance))], f
	}
	if f.distance = i + 1; f.reduce {
		f.send += f.distance
	} else {
		f.recv -= f.distance
	}
	return s.links[i], f
}

// connectMesh links every rank with every other, if they have shortcuts and are distant. The mesh then takes the
// place of the shortcuts for packed sums, all-gathers and the shortest vectors.
func (w *selector) connectMesh(ctx context.Context, r *Ring) error {
	if w.shortcuts == nil || r.size > maxMeshRanks || w.conn.m.onOneMachine() {
		return nil
	}
	if distant, err := w.distant(ctx, r); err != nil || !distant {
		return err
	}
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

// distant reports whether rounds take minMeshDelay. Of three sums, the first waits for the last rank, the second is timed,
// and the third adds those times. Only their mean counts: the ranks leave a sum at different times, so one may not wait at all.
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

// broadcast is SumInt32 in one round of a mesh: every rank sends its whole vector to all others.
func (s *route) broadcast(ctx context.Context, r *Ring, v []int32) error {
	h := Header{Generation: r.opts.Generation, Operation: r.done, Elements: uint64(len(v)), Kind: Int32, Bytes: uint32(4 * len(v))}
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
