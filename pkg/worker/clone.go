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
	trainsOn := !j.leaving && !t.span.over(position{Epoch: s.Cursor.Epoch})
	pays := trainsOn && a.threads >= minCloneThreads && bytes >= minCloneBytes && !j.saveFailed
	if !pays || !a.memory.reserveCopy(bytes, a.ownFraction()) {
		return a.keep(j, t, s, written)
	}
	defer a.memory.releaseCopy()

	c := clone(s, a.threads)
	written()

	watched := *c
	watched.Progress, watched.Sealed = s.Progress, s.Sealed // the next checkpoint may wait for this write
	entry, err := a.save(j.id, t.checkpointKeep, &watched, func() {})
	j.saveFailed = err != nil
	a.replicate(j, t, s.Cursor, entry, func() *checkpoint.State { return c })
	return entry, err
}

// ownFraction returns the fraction of the memory that a job and its copy may take. Other workers on these cores have the same limit.
func (a *agent) ownFraction() float64 {
	cores := float64(runtime.NumCPU()) * machine.QuotaFraction(runtime.NumCPU())
	return min(float64(a.threads)/cores, 0.5)
}

// clone returns a state with memory of its own. Some threads allocate it by tensor, and fill it by chunk.
func clone(s *checkpoint.State, threads int) *checkpoint.State {
	c := *s
	c.Progress, c.Sealed = nil, nil // it may outlast the job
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
