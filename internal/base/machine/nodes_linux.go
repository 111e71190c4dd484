package machine

import (
	"runtime"
	"sync"

	"golang.org/x/sys/unix"
)

// Run calls f on the CPUs of the node, where Linux gives it the node's memory for the pages that it touches first.
// If the system refuses, f runs anywhere. The calling goroutine must end afterwards, so that its thread does.
func (n Node) Run(f func()) {
	runtime.LockOSThread()
	if unix.Gettid() == unix.Getpid() { // the main thread never ends, and its affinity counts as that of the process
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
