package machine

import (
	"runtime"
	"sync"

	"golang.org/x/sys/unix"
)

// Run calls f on a thread that is pinned to the CPUs of this NUMA node. Linux then places a memory page on this node if
// f is the first to touch it. If pinning fails, f runs unpinned. The calling goroutine must exit afterwards, so that
// the pinned thread exits too.
func (n Node) Run(f func()) {
	runtime.LockOSThread()
	// Never pin the main thread. It does not exit, and its affinity is reported as the affinity of the whole process.
	if unix.Gettid() == unix.Getpid() {
		defer runtime.UnlockOSThread()
		var other sync.WaitGroup
		other.Go(func() { n.Run(f) })
		other.Wait()
		return
	}
	var set unix.CPUSet
	for _, cpu := range n {
		set.Set(int(cpu))
	}
	if unix.SchedSetaffinity(0, &set) != nil {
		runtime.UnlockOSThread()
	}
	f()
}
