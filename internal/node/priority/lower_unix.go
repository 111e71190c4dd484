//go:build unix

package priority

import (
	"errors"
	"os"
	"runtime"
	"strconv"
	"syscall"
)

// nice is the Unix nice value for low priority. A thread with this value gets about a tenth of a core when it competes
// with a thread of normal priority.
const nice = 10

// Lower lowers the CPU priority of all threads of this process. Child processes inherit the new priority. If the
// priority is already lower, it stays as it is.
func Lower() error {
	if runtime.GOOS != "linux" {
		_, err := lower(0)
		return err
	}
	// On Linux each thread has its own nice value. A thread that has not been lowered yet may start another, so repeat
	// until a whole pass changes nothing.
	for again := true; again; {
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		again = false
		for _, thread := range threads {
			id, _ := strconv.Atoi(thread.Name()) // Atoi cannot fail, because all entries are thread ids.
			changed, err := lower(id)
			// ESRCH means that the thread has exited since the directory was read.
			if err != nil && !errors.Is(err, syscall.ESRCH) {
				return err
			}
			again = again || changed
		}
	}
	return nil
}

// lower raises the nice value of one process or thread, and reports whether the value changed. It reads the value back,
// because some sandboxes silently ignore the request.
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
	if runtime.GOOS == "linux" { // The raw Linux system call returns 20 minus the nice value, a number from 1 to 40.
		n = 20 - n
	}
	return n, err
}
