package tensor

import (
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
)

type faultyJob struct {
	at   int64 // the part that panics; -1: none
	done atomic.Int64
}

func (j *faultyJob) part(_ *worker, i int) {
	if int64(i) == j.at {
		panic("boom")
	}
	j.done.Add(1)
}

// A part that panics does so for who asked, whichever goroutine it was on, and the
// pool works on.
func TestPanicOfAPart(t *testing.T) {
	const parts = 50
	for _, threads := range []int{1, 4} {
		p := newPool(nil, threads)
		for at := range int64(parts) {
			err := func() (err error) {
				defer panics.Catch(&err)
				p.run(&faultyJob{at: at}, parts)
				return nil
			}()
			caught, ok := err.(*panics.Error)
			if !ok || caught.Value != "boom" || !strings.Contains(string(caught.Stack), "faultyJob") {
				t.Fatalf("%d threads, part %d: %v", threads, at, err)
			}
			whole := &faultyJob{at: -1}
			if p.run(whole, parts); whole.done.Load() != parts {
				t.Fatalf("%d threads: %d of %d parts afterwards", threads, whole.done.Load(), parts)
			}
		}
		calm := &faultyJob{at: -1}
		if n := testing.AllocsPerRun(20, func() { p.run(calm, parts) }); n != 0 {
			t.Errorf("%d threads: a job allocates %v times", threads, n)
		}
		p.close()
	}
}

// funcJob calls a function for each part.
type funcJob func(w *worker, i int)

func (j funcJob) part(w *worker, i int) { j(w, i) }

// A job does not wait for helpers that get no CPU. When they come at last, they find no part of it.
func TestJobEndsWithoutItsHelpers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pool{workers: []*worker{{}, {}}, start: []gate{newGate()}, done: newGate()}
		j := &faultyJob{at: -1}
		p.run(j, 5)
		p.run(j, 2)
		p.alive.Go(func() { p.help(&p.start[0], p.workers[1]) })
		synctest.Wait()
		p.close()
		if j.done.Load() != 7 || p.ended.Load() != 7 {
			t.Errorf("%d parts ran and %d were counted, want 7", j.done.Load(), p.ended.Load())
		}
	})
}

// Sleeping helpers wake up for a job, and the caller waits for the slowest part, whoever has it.
func TestJobWaitsForEveryPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const threads = 3
		p := newPool(nil, threads)
		defer p.close()
		for last := range threads {
			synctest.Wait()
			release := map[*worker]chan struct{}{}
			for _, w := range p.workers {
				release[w] = make(chan struct{})
			}
			var ended atomic.Bool
			go func() {
				p.run(funcJob(func(w *worker, _ int) { <-release[w] }), threads)
				ended.Store(true)
			}()
			for i := range threads {
				if synctest.Wait(); ended.Load() {
					t.Fatalf("the job ended after %d of %d parts", i, threads)
				}
				release[p.workers[(last+1+i)%threads]] <- struct{}{}
			}
			if synctest.Wait(); !ended.Load() {
				t.Fatal("the job did not end")
			}
		}
	})
}

// Helpers that are late for one short job meet the next ones. The race detector checks the plain counters.
func TestEveryPartRunsOnce(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	p := newPool(nil, 6)
	defer p.close()
	for round := range 5000 {
		runs := make([]int, round%9)
		p.run(funcJob(func(_ *worker, i int) {
			if runs[i]++; (round+i)%5 == 0 {
				runtime.Gosched()
			}
		}), len(runs))
		for i, n := range runs {
			if n != 1 {
				t.Fatalf("job %d: part %d ran %d times", round, i, n)
			}
		}
	}
}

func TestAbsurdThreadsAreBounded(t *testing.T) {
	e, err := New(Config{Threads: 1e8})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	if e.Threads() > max(8*runtime.GOMAXPROCS(0), maxCuts) {
		t.Errorf("operations are cut for %d threads", e.Threads())
	}
}

func TestNoMoreGoroutinesThanCPUs(t *testing.T) {
	threads := 8 * runtime.NumCPU()
	e, err := New(Config{Threads: threads})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	if e.Threads() != threads || len(e.pool.workers) != min(runtime.NumCPU(), runtime.GOMAXPROCS(0)) {
		t.Errorf("%d threads on %d goroutines, with %d CPUs", e.Threads(), len(e.pool.workers), runtime.NumCPU())
	}
}
