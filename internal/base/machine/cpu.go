package machine

import (
	"os"
	"runtime"
	"strings"
)

// LimitThreads lowers GOMAXPROCS to the CPU quota of a parent control group, such as a slice of
// systemd. Go itself reads only that of the process's own group. The variable GOMAXPROCS takes precedence.
func LimitThreads() {
	quota := int(coresBelow("/"))
	threads := max(quota, 2) // as Go does
	if quota > 0 && threads < runtime.GOMAXPROCS(0) && os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(threads)
	}
}

// spareProcs is the number of Go's processors that never compute: one for the ring, and one for whatever
// else runs beside a step, such as the loader.
const spareProcs = 2

// ServeNetwork raises GOMAXPROCS if at least that many threads are going to compute, and returns their number; 0 stands
// for [Threads]. The variable GOMAXPROCS takes precedence.
//
// Go waits for the network only on an idle processor. Without one, each message of the ring lies unread for up to 20 ms.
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

// withSpare returns the threads for procs processors of Go on a number of CPUs, and the processors to add.
func withSpare(asked, procs, cpus int) (threads, spare int) {
	switch {
	case asked < procs || procs > cpus: // some are spare already
		return asked, 0
	case procs < cpus: // under a quota, further threads would run on the spare processors
		return procs, spareProcs
	}
	return asked, spareProcs
}

// QuotaFraction returns the fraction of the time in which CPU quotas let a number of threads run, at most 1.
func QuotaFraction(threads int) float64 {
	if quota := quotaBelow("/"); quota > 0 {
		return min(float64(quota)/float64(1000*threads), 1)
	}
	return 1
}

// coresBelow is quotaBelow in cores, rounded up.
func coresBelow(root string) int64 { return (quotaBelow(root) + 999) / 1000 }

// quotaBelow returns the lowest CPU quota in the files of Linux below root, or 0 if there is none.
func quotaBelow(root string) (millicores int64) {
	for _, dir := range cgroups(root, "cpu") {
		quota, period, found := strings.Cut(read(dir, "cpu.max"), " ")
		if !found { // version 1
			quota, period = read(dir, "cpu.cfs_quota_us"), read(dir, "cpu.cfs_period_us")
		}
		if q, p := number(quota), number(period); q > 0 && p > 0 {
			millicores = least(millicores, (1000*q+p-1)/p)
		}
	}
	return millicores
}
