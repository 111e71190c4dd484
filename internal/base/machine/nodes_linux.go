package machine

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// Bind keeps the calling goroutine on the CPUs of the node until it ends. Linux then gives it the node's memory for
// the pages that it touches first. If the system refuses, the goroutine runs anywhere, as before.
func (n Node) Bind() {
	var set unix.CPUSet
	for _, cpu := range n {
		set.Set(int(cpu))
	}
	runtime.LockOSThread() // never unlocked, so that the thread ends with the goroutine
	if unix.SchedSetaffinity(0, &set) != nil {
		runtime.UnlockOSThread()
	}
}
