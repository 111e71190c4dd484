package machine

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestBindChangesOnlyItsThread(t *testing.T) {
	usable := usableCPUs("/")
	cpu := usable[len(usable)-1]
	var bound, other unix.CPUSet
	done := make(chan error)
	go func() {
		Node{cpu}.Bind()
		done <- unix.SchedGetaffinity(0, &bound)
	}()
	if err := <-done; err != nil || bound.Count() != 1 || !bound.IsSet(int(cpu)) {
		t.Errorf("the thread may use %d CPUs: %v", bound.Count(), err)
	}
	if err := unix.SchedGetaffinity(0, &other); err != nil || other.Count() != len(usable) {
		t.Errorf("another thread may use %d of %d CPUs: %v", other.Count(), len(usable), err)
	}
}
