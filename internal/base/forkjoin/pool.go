// Package forkjoin implements the thread pool of the tensor engine, and a simulation of its timing.
//
// A job consists of independent parts. The calling goroutine and the pool's helper threads claim the parts one by one,
// and the job ends when all parts are done. A job never waits for a helper that has not claimed a part, so the caller
// computes everything itself if the helpers get no CPU time.
//
// # Groups
//
// With a single counter for all threads, every claim would contend with all others. Threads therefore form groups of
// eight. Each group has its own counter of unclaimed parts, which its idle threads poll. Part i belongs to the group of
// thread i mod threads, so operations that are divided in the same way find their data in the same caches and on the
// same NUMA node. A thread whose group has run out of parts steals parts from other groups. Only the last part of each
// group touches a counter that all threads share.
//
// # Waiting
//
// An idle helper polls for 0.4 ms and then sleeps. Waking up is slow, because Go wakes threads one after the other, at
// about 20 µs each. During a training step, which the caller marks with [Pool.KeepAwake], a helper therefore polls for
// ten times as long as it would take to wake all threads. A helper that shares its CPU with another thread gives up
// sooner.
//
// # Cost
//
// A job allocates nothing. With 64 threads, starting and joining a job takes about 30 consecutive cache line transfers.
package forkjoin

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
)

// Pool is a thread pool that runs one job at a time. A job consists of independent work items, called parts, which run
// in parallel. The calling goroutine works as thread 0, and helper goroutines are the other threads.
type Pool struct {
	part    func(thread, i int)
	threads int
	groups  []group
	crowded bool // whether the pool has at least GOMAXPROCS threads
	fault   atomic.Pointer[error]
	awake   atomic.Bool // whether more jobs are about to follow; see KeepAwake
	closed  atomic.Bool
	quit    chan struct{}
	alive   sync.WaitGroup

	_     padding
	alone atomic.Uint64 // number of finished parts of the jobs that the caller ran without helpers
	_     padding
	jobs  atomic.Uint64
	_     padding
	open  atomic.Int64 // number of groups that still have unfinished parts
	done  counter      // set to 1 when a helper finishes the last part of the job
}

// padding keeps fields in different cache lines to avoid false sharing. It spans two lines, because processors fetch
// them in pairs.
type padding [128]byte

// group tracks the parts of the current job that are assigned to one group of threads.
type group struct {
	span
	unclaimed counter // number of parts that no thread has taken yet; 0 or less between jobs
	// parts is the number of the current job's work items that are assigned to this group. Neither it nor the next
	// field needs a lock. A thread reads them only while it is running an item, and the job cannot end during that
	// time.
	parts int
	goal  uint64 // the value of group.ended at which this group's share of the current job is done

	_     padding
	ended atomic.Uint64 // number of finished parts, summed over all jobs
	_     padding
}

// New returns a pool that calls the given function for each part of a job. If the pool occupies most cores of a machine
// with several NUMA nodes, each helper thread is pinned to one node.
func New(threads int, part func(thread, i int)) *Pool {
	p := newIdle(threads, part)
	var nodes []machine.Node
	// Do not pin the threads of a pool that occupies all of GOMAXPROCS. A goroutine that is locked to its thread cannot
	// share a processor cheaply.
	if threads > 1 && !p.crowded {
		nodes = machine.Spread(threads)
	}
	for thread := 1; thread < threads; thread++ {
		p.alive.Go(func() {
			if nodes == nil {
				p.help(thread)
			} else {
				nodes[thread].Run(func() { p.help(thread) })
			}
		})
	}
	return p
}

// newIdle returns a pool whose helpers have not started.
func newIdle(threads int, part func(thread, i int)) *Pool {
	p := &Pool{part: part, threads: threads, groups: make([]group, groupCount(threads)),
		crowded: threads >= runtime.GOMAXPROCS(0), quit: make(chan struct{})}
	p.done.addMembers(1)
	for i := range p.groups {
		g := &p.groups[i]
		g.span = spanOf(i, threads)
		g.unclaimed.addMembers(g.size)
	}
	return p
}

// Close stops the helpers and waits for them.
func (p *Pool) Close() {
	if !p.closed.Swap(true) {
		close(p.quit)
	}
	p.alive.Wait()
}

// KeepAwake tells the pool whether more jobs are about to follow. While it is on, idle helper threads poll for longer
// before they sleep.
func (p *Pool) KeepAwake(on bool) { p.awake.Store(on) }

// Ended returns the total number of work items that the pool has finished. Any goroutine may call it.
func (p *Pool) Ended() (parts uint64) {
	for i := range p.groups {
		parts += p.groups[i].ended.Load()
	}
	return parts + p.alone.Load()
}

// Run runs parts 0 to n-1 and returns when all are done. If a part panics, Run panics on the calling goroutine,
// after the parts that had begun have ended.
func (p *Pool) Run(n int) {
	if n <= 1 || p.threads == 1 {
		for i := range n {
			p.part(0, i)
			p.alone.Add(1)
		}
		return
	}

	// Publish the job to each group of threads that gets some of its work. Set a group's counter last, because that
	// lets its helper threads start.
	used := groupCount(min(n, p.threads))
	p.open.Store(int64(used))
	for i := range used {
		g := &p.groups[i]
		g.parts = g.share(n)
		g.goal += uint64(g.parts)
		g.unclaimed.set(g.parts)
	}
	p.jobs.Add(1)

	// The caller works too. It has to wait only if a helper finishes the last part.
	if !p.work(0) {
		p.join()
	}
	if p.fault.Load() != nil {
		panic(*p.fault.Swap(nil))
	}
}

// work claims and runs the current job's work items (parts) until none is left. It starts with the items of the
// thread's own group, and then steals from other groups. It reports whether this thread finished the job's last item.
func (p *Pool) work(thread int) bool {
	for k := range p.groups {
		g := &p.groups[(thread/groupSize+k)%len(p.groups)]
		// Check another group's counter before decrementing it, so that its cache line is normally only read.
		for k == 0 || g.unclaimed.Load() > 0 {
			left := int(g.unclaimed.Add(-1))
			if left < 0 {
				break
			}
			goal := g.goal
			if err := p.attempt(thread, g.index(g.parts-1-left)); err != nil {
				fault := err // Taking the address of err would cause an allocation for every part.
				p.fault.CompareAndSwap(nil, &fault)
			}
			if g.ended.Add(1) == goal && p.open.Add(-1) == 0 {
				return true
			}
		}
	}
	return false
}

// attempt runs part i, unless another part has already panicked. It returns a panic as an error.
func (p *Pool) attempt(thread, i int) (err error) {
	defer panics.Catch(&err)
	if p.fault.Load() == nil {
		p.part(thread, i)
	}
	return nil
}

// help is the main loop of a helper thread. It works on one job after the other until the pool is closed.
func (p *Pool) help(thread int) {
	for !p.closed.Load() {
		p.await(thread)
		if p.work(thread) {
			p.done.set(1)
		}
	}
}

// await blocks an idle helper thread until its group of threads may have work, or the pool is closed. It yields the CPU
// between polls. On a busy machine the helper is thus descheduled while it has no work in progress, which delays no
// job.
func (p *Pool) await(thread int) {
	parts := &p.groups[thread/groupSize].unclaimed
	wait := patience{threads: p.threads, jobs: p.jobs.Load()}
	for !parts.poll() && !p.closed.Load() {
		p.yieldToGoroutines(wait.polls)
		machine.Yield()

		if wait.exhausted(time.Now(), p.jobs.Load(), p.awake.Load()) {
			parts.sleep(thread%groupSize, p.quit)
			return
		}
	}
}

// join waits for the helper threads to finish the work that they have claimed. It does not yield the CPU, because
// another program would keep the CPU for longer than that work takes.
func (p *Pool) join() {
	for polls := 0; !p.done.poll(); polls++ {
		p.yieldToGoroutines(polls)
		if polls >= callerPolls*p.threads {
			p.done.sleep(0, nil)
		}
	}
	p.done.Store(0)
}

// yieldToGoroutines lets other goroutines run if the pool may occupy all of Go's processors. Otherwise it does
// nothing, because with an idle processor Gosched would wake another thread, which takes a CPU from the pool.
// Gosched takes a lock, so a larger pool calls it less often.
func (p *Pool) yieldToGoroutines(polls int) {
	if p.crowded && (polls+1)%len(p.groups) == 0 {
		runtime.Gosched()
	}
}
