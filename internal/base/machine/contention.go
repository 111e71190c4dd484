package machine

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"
)

// ID returns an opaque name that is the same for all processes on this machine. The boot id distinguishes clones with
// the same host name. The host name distinguishes containers, which usually have their own limits on CPUs and memory.
func ID() string {
	host, _ := os.Hostname() // Ignore the error: the boot id is enough on its own.
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(host+" "+read("/proc/sys/kernel/random", "boot_id"))))
}

// AllowedCPUs returns the numbers of the logical CPUs on which this process may run. Where the system does not list
// them, they are numbered from 0.
func AllowedCPUs() (cpus []int32) {
	listed := usableCPUs("/")
	for i := range runtime.NumCPU() {
		if i < len(listed) {
			cpus = append(cpus, int32(listed[i]))
		} else {
			cpus = append(cpus, int32(i))
		}
	}
	return cpus
}

// ThreadTimes holds the total time for which the threads of a process have run, and for which they were ready to run
// but waited for a CPU.
type ThreadTimes struct{ Running, Waiting time.Duration }

// minReadyTime is how long threads must have been ready to run before their waits mean anything. An idle process runs
// so briefly that the ordinary delay of waking up would look like contention.
const minReadyTime = 100 * time.Millisecond

// ReadThreadTimes returns the totals of this process's threads. They are zero on systems other than Linux.
func ReadThreadTimes() ThreadTimes { return threadTimesBelow("/proc/self/task") }

func threadTimesBelow(dir string) (t ThreadTimes) {
	threads, _ := os.ReadDir(dir) // Ignore the error: only Linux has this directory.
	for _, thread := range threads {
		if f := strings.Fields(read(filepath.Join(dir, thread.Name()), "schedstat")); len(f) >= 2 {
			t.Running += time.Duration(number(f[0]))
			t.Waiting += time.Duration(number(f[1]))
		}
	}
	return t
}

// WaitSince returns how long the threads have waited for a CPU since an earlier reading, as a fraction of the time in
// which they were ready to run. It returns 0 if they were nearly idle, or if the totals fell because a thread exited.
//
// The last argument is the CPU time that the process could have used meanwhile. Waits count only as far as it got less.
// On an otherwise idle machine, a worker's I/O threads spend a fifth of the time waiting for its own compute threads,
// and that is no contention.
func (t ThreadTimes) WaitSince(earlier ThreadTimes, usable time.Duration) float64 {
	running := t.Running - earlier.Running
	waiting := min(t.Waiting-earlier.Waiting, usable-running)
	if running < 0 || waiting < 0 || running+waiting < minReadyTime {
		return 0
	}
	return float64(waiting) / float64(running+waiting)
}

// Busy reports whether a thread of the given process is running, or is waiting for a CPU or for the disk. It is always
// false on systems other than Linux.
func Busy(pid int) bool {
	dir := fmt.Sprintf("/proc/%d/task", pid)
	threads, _ := os.ReadDir(dir) // Ignore the error: only Linux has this directory.
	for _, thread := range threads {
		status := read(dir, thread.Name(), "status")
		if strings.Contains(status, "\nState:\tR") || strings.Contains(status, "\nState:\tD") {
			return true
		}
	}
	return false
}
