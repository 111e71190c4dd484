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
	// File systems serialize the writes to a file. A copy in memory takes about as much CPU time (BenchmarkPause), but
	// threads share it. That pays from minCloneThreads and minCloneBytes on.
	minCloneThreads, minCloneBytes = 4, 64 << 20
)

// keepQuickly is keep from a copy of the state, if that shortens the pause of training and memory is ample.
func (a *agent) keepQuickly(j *assigned, t *task, s *checkpoint.State, written func()) (checkpoint.Entry, error) {
	bytes := disk.BytesOf(s.Tensors)
	pays := a.threads >= minCloneThreads && bytes >= minCloneBytes && !j.saveFailed && !t.span.over(position{Epoch: s.Cursor.Epoch})
	cores := float64(runtime.NumCPU()) * machine.QuotaFraction(runtime.NumCPU())
	own := min(float64(a.threads)/cores, 0.5) // other workers on these cores have the same limit
	if !pays || !a.memory.reserveCopy(bytes, own) {
		return a.keep(j, t, s, written)
	}
	defer a.memory.releaseCopy()

	c := clone(s, a.threads)
	c.Sealed = s.Sealed
	written()
	return a.keep(j, t, c, func() {})
}

// clone returns a state with memory of its own. Some threads allocate it by tensor, and fill it by chunk.
func clone(s *checkpoint.State, threads int) *checkpoint.State {
	c := *s
	c.Progress, c.Sealed = nil, nil // it is written in the background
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
	_ = group.Wait() // nothing fails

	for i, t := range s.Tensors {
		for at := 0; at < len(t.F32); at += cloneChunk {
			start(func() { copy(c.Tensors[i].F32[at:], t.F32[at:min(at+cloneChunk, len(t.F32))]) })
		}
	}
	_ = group.Wait()
	return &c
}
