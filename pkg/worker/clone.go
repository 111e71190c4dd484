package worker

import (
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
)

const (
	// cloneChunk is the number of floats that a thread copies at a time.
	cloneChunk = 1 << 20
	// It pays to copy the training state in memory before writing a checkpoint only with at least minCloneThreads
	// threads and a state of at least minCloneBytes. A copy takes about as much CPU time as writing the file (see
	// BenchmarkPause). However, several threads can share the copying, whereas file systems serialize the writes to one
	// file.
	minCloneThreads, minCloneBytes = 4, 64 << 20
)

// keepQuickly writes a checkpoint and queues it for upload, like agent.keep, but tries to pause training for less time.
// If there is plenty of memory and a copy is faster than the write, it first copies the state. Training then continues
// while the copy is written.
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
	// The copy of the state has no progress callbacks, so attach those of the original state while the copy is written.
	// The next checkpoint may have to wait for this write, and the watchdog must not mistake that wait for a hang.
	watched.Progress, watched.Sealed = s.Progress, s.Sealed
	entry, err := a.save(j.id, t.checkpointKeep, &watched, func() {})
	j.saveFailed = err != nil
	a.replicate(j, t, s.Cursor, entry, func() *checkpoint.State { return c })
	return entry, err
}

// ownFraction returns the fraction of the memory limit that a job and a copy of its state may use together. Other
// workers on the same machine see the same memory limit, so this worker must leave some for them. The result is the
// fraction of the machine's cores that this worker uses, but at most one half.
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
