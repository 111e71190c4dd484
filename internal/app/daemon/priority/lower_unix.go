//go:build unix

package priority

import (
	"errors"
	"os"
	"runtime"
	"strconv"
	"syscall"
)

// nice gives a thread about a tenth of a core for which a normal one competes.
const nice = 10

// Lower lowers the priority of all threads of this process, and of the children that it starts. It never raises it.
func Lower() error {
	if runtime.GOOS != "linux" {
		_, err := lower(0)
		return err
	}
	// On Linux each thread has its own value, and one that is still to be lowered may start another.
	for again := true; again; {
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		again = false
		for _, thread := range threads {
			id, _ := strconv.Atoi(thread.Name()) // all are numbers
			changed, err := lower(id)
			if err != nil && !errors.Is(err, syscall.ESRCH) { // it may have ended
				return err
			}
			again = again || changed
		}
	}
	return nil
}

// lower reports whether it has changed a process or thread. Some sandboxes ignore the request.
func lower(id int) (changed bool, err error) {
	before, err := niceOf(id)
	if err != nil || before >= nice {
		return false, err
	}
	if err := syscall.Setpriority(syscall.PRIO_PROCESS, id, nice); err != nil {
		return false, err
	}
	after, err := niceOf(id)
	return after != before, err
}

func niceOf(id int) (int, error) {
	n, err := syscall.Getpriority(syscall.PRIO_PROCESS, id)
	if runtime.GOOS == "linux" { // whose system call returns 40 to 1
		n = 20 - n
	}
	return n, err
}
