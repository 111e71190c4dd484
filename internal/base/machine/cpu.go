package machine

import (
	"os"
	"runtime"
	"strings"
)

// LimitThreads lowers GOMAXPROCS to the CPU quota of a parent control group, such as a systemd slice. The Go runtime
// only reads the quota of the process's own group. LimitThreads does nothing if the environment variable GOMAXPROCS is
// set.
func LimitThreads() {
	quota := int(coresBelow("/"))
	threads := max(quota, 2) // The Go runtime uses the same minimum.
	if quota > 0 && threads < runtime.GOMAXPROCS(0) && os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(threads)
	}
}

// spareProcs is the number by which GOMAXPROCS should exceed the compute threads. One spare processor serves the
// all-reduce, and the other serves whatever else runs during a training step, such as the data loader.
const spareProcs = 2

// ServeNetwork raises GOMAXPROCS if the compute threads would otherwise occupy all of Go's processors. Go polls the
// network promptly only on an idle processor. Without one, each all-reduce message would lie unread for up to 20 ms.
//
// The argument is the requested number of compute threads, or 0 for [Threads]. The result is the number to use.
// GOMAXPROCS is left alone if its environment variable is set.
func ServeNetwork(threads int) int {
	if threads == 0 {
		threads = Threads()
	}
	if os.Getenv("GOMAXPROCS") != "" {
		return threads
	}
	threads, spare := withSpare(threads, runtime.GOMAXPROCS(0), runtime.NumCPU())
	if spare > 0 {
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + spare)
	}
	return threads
}

// withSpare returns the number of compute threads to use and the amount by which to raise GOMAXPROCS, given the
// requested threads, the current GOMAXPROCS and the number of CPUs.
func withSpare(asked, procs, cpus int) (threads, spare int) {
	switch {
	case asked < procs || procs > cpus: // There already are spare processors.
		return asked, 0
	case procs < cpus: // A CPU quota applies. Cap the threads, or they would occupy the spare processors.
		return procs, spareProcs
	}
	return asked, spareProcs
}

// QuotaFraction returns the fraction of the time, at most 1, for which the CPU quota allows the given number of threads
// to run.
func QuotaFraction(threads int) float64 {
	if quota := quotaBelow("/"); quota > 0 {
		return min(float64(quota)/float64(1000*threads), 1)
	}
	return 1
}

// coresBelow returns the CPU quota of the process in whole cores, rounded up, or 0 if there is no quota.
func coresBelow(root string) int64 { return (quotaBelow(root) + 999) / 1000 }

// quotaBelow returns the lowest CPU quota of the process's control groups, or 0 if there is none. It reads /proc and
// /sys under the given root directory.
func quotaBelow(root string) (millicores int64) {
	for _, dir := range cgroups(root, "cpu") {
		quota, period, found := strings.Cut(read(dir, "cpu.max"), " ")
		if !found { // Fall back to the files of cgroup v1.
			quota, period = read(dir, "cpu.cfs_quota_us"), read(dir, "cpu.cfs_period_us")
		}
		if q, p := number(quota), number(period); q > 0 && p > 0 {
			millicores = least(millicores, (1000*q+p-1)/p)
		}
	}
	return millicores
}
