package worker

import (
	"runtime"
	"testing"
)

// withEngine returns a worker with --threads on one processor, where the defaults are 1 core and 5 logical CPUs.
func withEngine(t *testing.T, threads int) *worker {
	t.Helper()
	t.Setenv("GOMAXPROCS", "")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	w := newWorker(t)
	w.config.Threads, w.config.Faults.Speed, w.reporter = threads, 1e9, &reporter{}
	if err := w.startEngine(1, 5); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.engine.Close)
	return w
}

func TestDataHaveEveryLogicalCPUByDefault(t *testing.T) {
	for threads, want := range map[int]int{0: 5, 1: 1} {
		w, a := withEngine(t, threads), realAssignment(t)
		j, err := w.fit(a, &files{root: a.DataRoot})
		if err != nil {
			t.Fatal(err)
		}
		if hello := w.hello(); j.Spec.Data.Decoding.Threads != want || int(hello.EncodingThreads) != want || hello.Threads != 1 {
			t.Errorf("--threads %d: %d threads decode, %d encode and %d compute", threads, j.Spec.Data.Decoding.Threads, hello.EncodingThreads, hello.Threads)
		}
	}
}

func TestThreadsBeyondTheCPUsNeedNoMemory(t *testing.T) {
	w, a := withEngine(t, 64), realAssignment(t)
	if got := w.hello().Threads; got != 1 || w.engine.Threads() != 64 {
		t.Errorf("the leader counts %d threads, and operations are cut for %d", got, w.engine.Threads())
	}
	j, err := w.fit(a, &files{root: a.DataRoot})
	if err != nil {
		t.Fatal(err)
	}
	w.memory.limit = int64(j.Memory(1)) + 1
	if _, err := w.newTrainer(a.JobId, j, 1, nil, nil); err != nil {
		t.Error(err)
	}
}
