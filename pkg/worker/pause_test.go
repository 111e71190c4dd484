package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
)

// stateOfTensors cuts weights into tensors of a length.
func stateOfTensors(weights []float32, length int) *checkpoint.State {
	s := &checkpoint.State{}
	for v := range slices.Chunk(weights, length) {
		s.Tensors = append(s.Tensors, checkpoint.Tensor{Name: fmt.Sprint("t", len(s.Tensors)), Shape: []int{len(v)}, F32: v})
	}
	return s
}

func TestTrainingGoesOnWhileACopyIsSaved(t *testing.T) {
	_, weights := rampReplica(minCloneBytes / 4)
	state := stateOfTensors(weights, 2*cloneChunk+7)
	state.Tensors = append(state.Tensors, checkpoint.Tensor{Name: "counts", Shape: []int{2}, I32: []int32{1, 2}})
	var work activity
	state.Progress = work.advance
	hash := func(s *checkpoint.State) string {
		digest, _, err := checkpoint.Encode(io.Discard, s)
		if err != nil {
			t.Fatal(err)
		}
		return digest
	}

	for _, c := range []struct {
		threads         int
		limit           int64
		leaving, copies bool
	}{{4, 1 << 50, false, true}, {4, 1 << 50, true, false}, {2, 1 << 50, false, false}, {4, 3 * minCloneBytes, false, false}, {4, 0, false, false}} {
		a := &agent{threads: c.threads, memory: &budget{limit: c.limit, training: minCloneBytes}}
		var want string
		if c.copies {
			want = hash(state)
		}
		resumed := 0
		a.save = func(_ string, _ int, s *checkpoint.State, written func()) (checkpoint.Entry, error) {
			before := work.count()
			if (resumed > 0) != c.copies || c.copies && hash(s) != want {
				t.Errorf("%+v: training resumed %d times before the write, or has changed the file", c, resumed)
			}
			if c.copies && work.count() == before {
				t.Error("the watchdog does not see the write advance")
			}
			written()
			return checkpoint.Entry{}, nil
		}
		_, err := a.keepQuickly(&assigned{leaving: c.leaving}, &task{span: span{Epochs: 1}}, state, func() {
			resumed++
			weights[len(weights)-1] *= -1
			state.Tensors[len(state.Tensors)-1].I32[0]++
		})
		if err != nil || resumed != 1 || a.memory.copying != 0 {
			t.Errorf("%+v: resumed %d times, %v bytes stay reserved: %v", c, resumed, a.memory.copying, err)
		}
	}
}

func TestCopyIsUploadedIfTheDiskFails(t *testing.T) {
	d := newWorker(t).disk
	var saved, sent *checkpoint.State
	d.Stores.Send = func(_ context.Context, _ string, u disk.Upload) error {
		sent = u.State
		return nil
	}
	a := &agent{threads: minCloneThreads, memory: &budget{limit: 1 << 50}, stores: d.Stores}
	a.save = func(_ string, _ int, s *checkpoint.State, written func()) (checkpoint.Entry, error) {
		saved = s
		written() // some file systems fail only when they sync
		return checkpoint.Entry{}, syscall.ENOSPC
	}
	j := &assigned{id: "j"}
	j.first.Store(true)

	err := d.Replicate(func() error {
		_, err := a.keepQuickly(j, &task{span: span{Epochs: 1}}, stateOfTensors(make([]float32, minCloneBytes/4), cloneChunk), func() {})
		return err
	})
	if !errors.Is(err, syscall.ENOSPC) || !j.saveFailed || sent == nil {
		t.Fatalf("error %v, uploaded %t", err, sent != nil)
	}
	if &sent.Tensors[0].F32[0] != &saved.Tensors[0].F32[0] {
		t.Error("the state was copied twice")
	}
}

// BenchmarkPause reports the CPU time of everything that stops the steps at a checkpoint. The serial parts are those that threads do not share.
func BenchmarkPause(b *testing.B) {
	r, weights := rampReplica(1 << 26)
	state, dir := stateOfTensors(weights, 1<<21), b.TempDir()
	run := func(name string, clock func() time.Duration, pause func(end func()) error) {
		b.Run(name, func(b *testing.B) {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			var spent time.Duration
			for b.Loop() {
				debug.FreeOSMemory() // as between two checkpoints
				began := clock()
				if err := pause(func() { spent += clock() - began }); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(1e3*float64(spent)/float64(b.N*4*len(weights)), "cpu-ms/GB")
		})
	}
	hashing := func(digest func() (uint64, error)) func(func()) error {
		return func(end func()) error {
			defer end()
			_, err := digest()
			return err
		}
	}
	copying := func(end func()) error {
		defer end()
		clone(state, 8)
		return nil
	}

	run("digest", machine.CPUTime, hashing(r.digest))
	run("digest, serial part", machine.CPUTime, hashing(func() (uint64, error) { return r.digestWith(func([]float32) uint64 { return 0 }) }))
	run("copy", machine.CPUTime, copying)
	run("copy, serial part", machine.ThreadTime, copying)
	run("write and CRC", machine.ThreadTime, func(end func()) error {
		_, err := checkpoint.SaveLive(dir, "job", state, end)
		return err
	})
}
