package machine

import (
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// Of many goroutines, one usually starts on the main thread.
func TestNodeChangesOnlyTheThreadsThatRunOnIt(t *testing.T) {
	usable := usableCPUs("/")
	cpu := usable[len(usable)-1]
	var all, bound sync.WaitGroup
	bound.Add(30)
	for range 30 {
		all.Go(func() {
			Node{cpu}.Run(func() {
				var own unix.CPUSet
				if err := unix.SchedGetaffinity(0, &own); err != nil || own.Count() != 1 || !own.IsSet(int(cpu)) {
					t.Errorf("the thread may use %d CPUs: %v", own.Count(), err)
				}
				bound.Done()
				bound.Wait()
			})
		})
	}
	all.Wait()
	var other unix.CPUSet
	if err := unix.SchedGetaffinity(0, &other); err != nil || other.Count() != len(usable) || len(usableCPUs("/")) != len(usable) {
		t.Errorf("of %d CPUs, another thread may use %d, and the process %d: %v", len(usable), other.Count(), len(usableCPUs("/")), err)
	}
}
