package forkjoin

import (
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

type faultyJob struct {
	at   int // the part that panics; -1: none
	done atomic.Int64
}

func (j *faultyJob) part(_, i int) {
	if i == j.at {
		panic("boom")
	}
	j.done.Add(1)
}

// A part that panics does so for the caller, whichever goroutine it was on, and the pool works on.
func TestPanicOfAPart(t *testing.T) {
	const parts = 50
	for _, threads := range []int{1, 4, 12} {
		j := &faultyJob{}
		p := New(threads, j.part)
		for at := range parts {
			err := func() (err error) {
				defer panics.Catch(&err)
				j.at = at
				p.Run(parts)
				return nil
			}()
			caught, ok := err.(*panics.Error)
			if !ok || caught.Value != "boom" || !strings.Contains(string(caught.Stack), "faultyJob") {
				t.Fatalf("%d threads, part %d: %v", threads, at, err)
			}
			j.at = -1
			j.done.Store(0)
			if p.Run(parts); j.done.Load() != parts {
				t.Fatalf("%d threads: %d of %d parts afterwards", threads, j.done.Load(), parts)
			}
		}
		if n := testing.AllocsPerRun(20, func() { p.Run(parts) }); n != 0 {
			t.Errorf("%d threads: a job allocates %v times", threads, n)
		}
		p.Close()
	}
}

// A job does not wait for helpers that get no CPU. When they come at last, they find no part of it.
func TestJobEndsWithoutItsHelpers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &faultyJob{at: -1}
		p := newIdle(20, j.part)
		for _, n := range []int{45, 1, 2, 0} {
			p.Run(n)
		}
		for _, thread := range []int{1, 19} {
			p.alive.Go(func() { p.help(thread) })
		}
		synctest.Wait()
		p.Close()
		if j.done.Load() != 48 || p.Ended() != 48 {
			t.Errorf("%d parts ran and %d were counted, want 48", j.done.Load(), p.Ended())
		}
	})
}

// Idle helpers sleep. They wake up for a job, and the caller waits for the slowest part, whoever has it.
func TestJobWaitsForEveryPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const threads = groupSize + 1
		var release [threads]chan struct{}
		for i := range release {
			release[i] = make(chan struct{})
		}
		p := New(threads, func(thread, _ int) { <-release[thread] })
		defer p.Close()
		for _, last := range []int{0, 1, groupSize} {
			synctest.Wait() // returns only once all helpers sleep
			var ended atomic.Bool
			go func() {
				p.Run(threads)
				ended.Store(true)
			}()
			for i := range threads {
				if synctest.Wait(); ended.Load() {
					t.Fatalf("the job ended after %d of %d parts", i, threads)
				}
				release[(last+1+i)%threads] <- struct{}{}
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
	for threads, jobs := range map[int]int{6: 3000, 13: 500, 64: 300} {
		if tier.Race() && tier.Sampling() { // a poll then takes a hundred times as long
			jobs /= 12
		}
		var runs []int
		byThread, total := make([]int, threads), 0
		p := New(threads, func(thread, i int) {
			byThread[thread]++
			if runs[i]++; (len(runs)+i)%5 == 0 {
				runtime.Gosched()
			}
		})
		for job := range jobs {
			runs = make([]int, job*7%(2*threads+3))
			p.Run(len(runs))
			for i, n := range runs {
				if total++; n != 1 {
					t.Fatalf("%d threads, job %d: part %d ran %d times", threads, job, i, n)
				}
			}
		}
		if p.Close(); p.Ended() != uint64(total) {
			t.Errorf("%d threads: %d of %d parts were counted", threads, p.Ended(), total)
		}
	}
}

func TestPartsBelongToTheGroupOfTheirThread(t *testing.T) {
	for threads := 1; threads < 4*groupSize; threads++ {
		for n := range 3 * threads {
			seen := 0
			for group := range groupCount(threads) {
				s := spanOf(group, threads)
				for k := range s.share(n) {
					if i := s.index(k); i >= n || i%threads/groupSize != group || k > 0 && i <= s.index(k-1) {
						t.Fatalf("%d parts on %d threads: part %d of group %d is %d", n, threads, k, group, i)
					}
					seen++
				}
			}
			if seen != n {
				t.Fatalf("%d threads have %d of %d parts", threads, seen, n)
			}
		}
	}
}
