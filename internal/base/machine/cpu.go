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

// coresBelow returns the lowest CPU quota in the files of Linux below root, in cores and rounded up, or 0
// if there is none.
func coresBelow(root string) (cores int64) {
	for _, dir := range cgroups(root, "cpu") {
		quota, period, found := strings.Cut(read(dir, "cpu.max"), " ")
		if !found { // version 1
			quota, period = read(dir, "cpu.cfs_quota_us"), read(dir, "cpu.cfs_period_us")
		}
		if q, p := number(quota), number(period); q > 0 && p > 0 {
			cores = least(cores, (q+p-1)/p)
		}
	}
	return cores
}
