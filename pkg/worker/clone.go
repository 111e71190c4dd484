package worker

import (
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
)

const (
	// cloneChunk is the number of floats that a thread copies at a time.
	cloneChunk = 1 << 20
	// Copying the state before a checkpoint pays off only with at least minCloneThreads threads and a state of at least
	// minCloneBytes. A copy in memory takes about as much CPU time as writing the file (see BenchmarkPause). However,
	// several threads can share the copying, whereas file systems serialize the writes to one file.
	minCloneThreads, minCloneBytes = 4, 64 << 20
)

// keepQuickly saves and uploads a checkpoint, as keep does. If there is plenty of memory and it shortens the pause,
// keepQuickly first copies the state, so that training can continue while the copy is written.
func (a *agent) keepQuickly(j *assigned, t *task, s *checkpoint.State, written func()) (checkpoint.Entry, error) {
	bytes := disk.BytesOf(s.Tensors)
	trainsOn := !j.leaving && !t.span.over(position{Epoch: s.Cursor.Epoch})
	pays := trainsOn && a.threads >= minCloneThreads && bytes >= minCloneBytes && !j.saveFailed
	if !pays || !a.memory.reserveCopy(bytes, a.ownFraction()) {
		return a.keep(j, t, s, written)
	}
	defer a.memory.releaseCopy()

	c := clone(s, a.threads)
	written()

	watched := *c
	// Keep the progress callbacks for this write, because the next checkpoint may have to wait for it.
	watched.Progress, watched.Sealed = s.Progress, s.Sealed
	entry, err := a.save(j.id, t.checkpointKeep, &watched, func() {})
	j.saveFailed = err != nil
	a.replicate(j, t, s.Cursor, entry, func() *checkpoint.State { return c })
	return entry, err
}

// ownFraction returns the fraction of the memory limit that a job and a copy of its state may use together. The
// fraction is this worker's share of the cores, and at most one half, because other workers on the same machine see the
// same memory limit.
func (a *agent) ownFraction() float64 {
	cores := float64(runtime.NumCPU()) * machine.QuotaFraction(runtime.NumCPU())
	return min(float64(a.threads)/cores, 0.5)
}

// clone returns a deep copy of s, using up to the given number of threads. The threads first allocate the tensors and
// then copy them in chunks.
func clone(s *checkpoint.State, threads int) *checkpoint.State {
	c := *s
	c.Progress, c.Sealed = nil, nil // Drop the callbacks, because the copy may outlive the job.
	c.Tensors = slices.Clone(s.Tensors)

	var group errgroup.Group
	group.SetLimit(max(threads, 1))
	start := func(work func()) {
		group.Go(func() error {
			work()
			if s.Progress != nil {
				s.Progress()
			}
			return nil
		})
	}

	for i, t := range s.Tensors {
		c.Tensors[i].I32 = slices.Clone(t.I32)
		if t.F32 != nil {
			start(func() { c.Tensors[i].F32 = make([]float32, len(t.F32)) })
		}
	}
	_ = group.Wait() // The goroutines never return an error.

	for i, t := range s.Tensors {
		for at := 0; at < len(t.F32); at += cloneChunk {
			start(func() { copy(c.Tensors[i].F32[at:], t.F32[at:min(at+cloneChunk, len(t.F32))]) })
		}
	}
	_ = group.Wait()
	return &c
}
