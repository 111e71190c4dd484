// Package forkjoin is the thread pool of the tensor engine, and a simulation of it.
//
// A job consists of independent parts. The caller and the helpers claim them one by one, and the job ends when
// all are done. It never waits for a helper that has claimed none, so the caller computes everything itself if the
// helpers get no CPU.
//
// # Groups
//
// One counter for all threads would make each claim wait for all others. So threads form groups of eight, each with
// a counter of unclaimed parts, which its idle threads poll. Part i belongs to the group of thread i mod threads:
// operations that are divided alike find their data in the same caches and on the same memory node. A thread whose
// group has no part left takes those of other groups. Only a group's last part touches a counter that all share.
//
// # Waiting
//
// An idle helper polls for 0.4 ms and then sleeps. But Go wakes threads one after the other, about 20 µs each. So within
// a training step, which [Pool.KeepAwake] marks, a helper polls for ten times as long as waking all would take. A helper
// that shares its CPU gives up sooner.
//
// # Cost
//
// A job allocates nothing. Starting and joining it moves about 30 cache lines in a row at 64 threads.
package forkjoin

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
)

// Pool runs one job at a time, on the calling goroutine, which is thread 0, and on helpers.
type Pool struct {
	part    func(thread, i int)
	threads int
	groups  []group
	crowded bool // the threads may occupy all of Go's processors
	fault   atomic.Pointer[error]
	awake   atomic.Bool // see KeepAwake
	closed  atomic.Bool
	quit    chan struct{}
	alive   sync.WaitGroup

	_     padding
	alone atomic.Uint64 // ended parts of jobs that no helper saw
	_     padding
	jobs  atomic.Uint64
	_     padding
	open  atomic.Int64 // groups whose parts have not all ended
	done  counter      // 1 if a helper has ended the job
}

// padding keeps fields in different cache lines, which processors fetch in pairs.
type padding [128]byte

// group is the state of the parts of a job that belong to some threads.
type group struct {
	span
	unclaimed counter // 0 or less between jobs
	// A thread reads these only while it holds a part, which keeps the job from ending.
	parts int
	goal  uint64 // the value of ended at the end of the job

	_     padding
	ended atomic.Uint64 // parts of all jobs
	_     padding
}

// New returns a pool whose jobs call part. If it takes most cores of several memory nodes, each helper stays on one.
func New(threads int, part func(thread, i int)) *Pool {
	p := newIdle(threads, part)
	var nodes []machine.Node
	if threads > 1 && !p.crowded { // a goroutine that is bound to its thread cannot share a processor cheaply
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
	p.done.makeRoom(1)
	for i := range p.groups {
		g := &p.groups[i]
		g.span = spanOf(i, threads)
		g.unclaimed.makeRoom(g.size)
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

// KeepAwake says whether more jobs are about to follow, so that helpers should poll through longer gaps.
func (p *Pool) KeepAwake(on bool) { p.awake.Store(on) }

// Ended returns the number of parts that have ended. Any goroutine may call it.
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
	used := groupCount(min(n, p.threads))
	p.open.Store(int64(used))
	for i := range used {
		g := &p.groups[i]
		g.parts = g.share(n)
		g.goal += uint64(g.parts)
		g.unclaimed.set(g.parts)
	}
	p.jobs.Add(1)
	if !p.work(0) {
		p.join()
	}
	if p.fault.Load() != nil {
		panic(*p.fault.Swap(nil))
	}
}

// work claims and runs parts until none is left. It reports whether it has ended the job.
func (p *Pool) work(thread int) bool {
	for k := range p.groups {
		g := &p.groups[(thread/groupSize+k)%len(p.groups)]
		for k == 0 || g.unclaimed.Load() > 0 { // other groups' lines are only read, as a rule
			left := int(g.unclaimed.Add(-1))
			if left < 0 {
				break
			}
			goal := g.goal
			if err := p.attempt(thread, g.index(g.parts-1-left)); err != nil {
				fault := err // err itself would be allocated each time
				p.fault.CompareAndSwap(nil, &fault)
			}
			if g.ended.Add(1) == goal && p.open.Add(-1) == 0 {
				return true
			}
		}
	}
	return false
}

// attempt runs part i, unless another has panicked. It returns a panic as an error.
func (p *Pool) attempt(thread, i int) (err error) {
	defer panics.Catch(&err)
	if p.fault.Load() == nil {
		p.part(thread, i)
	}
	return nil
}

// help works on one job after the other until the pool is closed.
func (p *Pool) help(thread int) {
	for !p.closed.Load() {
		if p.await(thread); p.work(thread) {
			p.done.set(1)
		}
	}
}

// await returns when the helper's group may have a part, or the pool is closed. Meanwhile it offers its CPU to other
// threads. On a busy machine it then waits for its turn without a part, and delays no job.
func (p *Pool) await(thread int) {
	parts := &p.groups[thread/groupSize].unclaimed
	wait := patience{threads: p.threads, jobs: p.jobs.Load()}
	for !parts.poll() && !p.closed.Load() {
		p.share(wait.polls)
		machine.Yield()

		if wait.exhausted(time.Now(), p.jobs.Load(), p.awake.Load()) {
			parts.sleep(thread%groupSize, p.quit)
			return
		}
	}
}

// join waits for the parts that helpers have. It does not yield: another program would keep the CPU for longer
// than the last part takes.
func (p *Pool) join() {
	for polls := 0; !p.done.poll(); polls++ {
		if p.share(polls); polls >= callerPolls*p.threads {
			p.done.sleep(0, nil)
		}
	}
	p.done.Store(0)
}

// share lets other goroutines run, if they may have no processor. If one is idle, Gosched would wake a thread for it,
// which takes a CPU from the pool. It takes a lock, so a larger pool calls it less often.
func (p *Pool) share(polls int) {
	if p.crowded && (polls+1)%len(p.groups) == 0 {
		runtime.Gosched()
	}
}
