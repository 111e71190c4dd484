package encoders

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

// Registry records which worker keeps which shard. [filestore.Store] implements it.
type Registry interface {
	NoteKept(blobstore.KeptShard)
	AreKept(names []string) bool
	ForgetKept()
}

// placement is the stream that carries all pieces of one shard.
type placement struct {
	worker *encoder
	call   *encodeCall
}

// AllowKeeping lets the workers keep the shards of images that they decode. eligible must return the ids of the workers
// that may do so. Call AllowKeeping before the pool is used.
func (p *Pool) AllowKeeping(registry Registry, eligible func() map[string]bool) {
	p.registry, p.eligible = registry, eligible
}

// KeeperThreads returns the total number of threads of the workers that may keep shards. It returns 0 if most of the
// pool's threads would be left idle.
func (p *Pool) KeeperThreads() int {
	all := p.Size()

	p.mu.Lock()
	defer p.mu.Unlock()
	slots := 0
	for _, w := range p.workers {
		slots += w.keepingSlots()
	}
	if 2*slots < all {
		return 0
	}
	return slots / tasksPerThread
}

// AreKept reports whether the cluster still has all of these shards.
func (p *Pool) AreKept(names []string) bool {
	return len(p.eligible()) > 0 && p.registry.AreKept(names)
}

func (w *encoder) keepingSlots() int {
	if !w.eligible || w.refused {
		return 0
	}
	return w.slots()
}

// placeLocked returns the worker and the stream for a piece of a shard. The first piece goes to the worker that has its
// result cached, or else to the worker with the fewest unfinished shards for its size. The worker is nil if none can
// take the shard.
func (p *Pool) placeLocked(shard int64, setupNumber int, setup []byte, tag intake.Tag) placement {
	if placed, ok := p.placed[shard]; ok {
		return placed
	}

	p.refreshLocked()
	var best *encoder
	for _, w := range p.workers {
		if w.keepingSlots() == 0 {
			continue
		}
		if w.call.hasCached(tag) {
			best = w
			break
		}
		if best == nil || (w.shards+1)*best.slots() < (best.shards+1)*w.slots() {
			best = w
		}
	}
	if best == nil {
		return placement{}
	}
	best.shards++
	p.placed[shard] = placement{best, p.streamLocked(best, setupNumber, setup)}
	return p.placed[shard]
}

// settleLocked records the outcome of a piece. name is the shard's name, if the piece has completed the shard.
func (p *Pool) settleLocked(ctx context.Context, at placement, piece intake.Piece, name string, err error) {
	if err == nil && len(piece.End) == 0 {
		return
	}

	w := at.worker
	w.shards--
	delete(p.placed, piece.Shard)
	if name != "" {
		p.kept++
		p.registry.NoteKept(blobstore.KeptShard{File: blobstore.File{SHA256: name, Size: piece.Bytes}, Worker: w.hello.WorkerId, Address: w.hello.Address})
	}
	// If a piece fails while its stream stays open, the worker has no space for more shards.
	if err != nil && at.call.ctx.Err() == nil && ctx.Err() == nil {
		w.refused = true
	}
}
