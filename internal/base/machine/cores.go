package machine

import (
	"cmp"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// Threads returns the default number of compute threads: one per physical core that the process may use, limited by
// GOMAXPROCS and CPU quotas. Efficiency cores count only if they make an operation faster. If the environment variable
// GOMAXPROCS is set, its value is used instead.
func Threads() int { return threadsOn(coreSpeeds()) }

// Cores returns the number of physical cores on which the process may run, or 0 if that is unknown.
func Cores() int { return len(coreSpeeds()) }

// CPUs returns the default number of threads for independent tasks, such as decoding images: one per logical CPU,
// within GOMAXPROCS and CPU quotas. No task waits for another, so SMT siblings and efficiency cores all help.
func CPUs() int { return threadsOn(nil) }

func threadsOn(speeds []int64) int {
	if os.Getenv("GOMAXPROCS") != "" {
		return runtime.GOMAXPROCS(0)
	}
	return threadsFor(min(runtime.GOMAXPROCS(0), runtime.NumCPU()), coresBelow("/"), speeds)
}

// Running returns how many goroutines a tensor engine should start for the requested number of threads. It is at most
// the number of CPUs, because further goroutines would only take turns. If the environment variable GOMAXPROCS is set,
// that is the limit instead.
func Running(threads int) int {
	if os.Getenv("GOMAXPROCS") == "" {
		threads = min(threads, runtime.NumCPU())
	}
	return min(threads, runtime.GOMAXPROCS(0))
}

// minFinerSpeed decides whether it is worth splitting each operation into smaller parts, so that fast cores can take
// more parts than slow efficiency cores. The resulting speed must exceed this percentage of the speed with one part per
// thread. The value lies between two common CPUs, so that rounding decides for neither: 6 performance and 8 efficiency
// cores reach 144, while 8 and 12 reach 150.
const minFinerSpeed = 147

// threadsFor returns the best number of compute threads, given GOMAXPROCS, the CPU quota in cores (0 if there is none),
// and the speed of each core (empty if unknown). A machine with a single core also uses its SMT sibling.
//
// If each thread gets one part of an operation, k threads are k times as fast as the slowest of their cores. Giving
// more parts to the faster cores must gain about 50% to be worthwhile, because small operations cannot be split further
// and then wait for a slow core.
func threadsFor(procs int, quota int64, speeds []int64) int {
	limit := int(least(int64(procs), quota))
	if len(speeds) == 0 {
		return limit
	}

	best, bestSpeed := 0, int64(0)
	for k := 1; k <= min(len(speeds), limit); k++ {
		slowest := fastest(k, speeds)[0]
		speed := max(int64(k)*slowest, int64(partsFor(k, speeds))*slowest*100/minFinerSpeed)
		if speed > bestSpeed {
			best, bestSpeed = k, speed
		}
	}
	return min(max(best, 2), limit)
}

// Parts returns the number of equal parts into which an operation should be split to keep the given number of threads
// busy. If all cores are equally fast, that is one part per thread. If some threads run on efficiency cores, each
// faster core gets as many parts as it finishes while an efficiency core computes one.
func Parts(threads int) int {
	if threads == 1 {
		return 1
	}
	return partsFor(threads, coreSpeeds())
}

// partsFor implements Parts for cores with the given speeds. It assumes that the operating system uses the fastest
// cores first.
func partsFor(threads int, speeds []int64) (parts int) {
	if threads > len(speeds) {
		return threads
	}

	used := fastest(threads, speeds)
	for _, speed := range used {
		parts += int(speed / used[0])
	}
	return parts
}

// fastest returns the k highest speeds, in ascending order. It sorts speeds.
func fastest(k int, speeds []int64) []int64 {
	slices.Sort(speeds)
	return speeds[len(speeds)-k:]
}

// These are the relative speeds of cores, in the unit of Linux's cpu_capacity. The value for an efficiency core is an
// estimate for matrix products: it has half of the vector units, at two thirds of the clock rate.
const (
	performanceCore = 1024
	efficiencyCore  = performanceCore / 3
)

// speedsBelow returns the speed of each physical core that the process may use. It reads /proc and /sys under the given
// root directory, and returns nil if they lack the information.
func speedsBelow(root string) []int64 { return speedsOf(root, usableCPUs(root)) }

// usableCPUs returns the logical CPUs that are online and within the affinity of the process.
func usableCPUs(root string) []int64 {
	_, list, _ := strings.Cut(read(root, "proc/self/status"), "Cpus_allowed_list:")
	list, _, _ = strings.Cut(list, "\n")
	allowed := cpuList(list)
	return slices.DeleteFunc(cpuList(read(root, "sys/devices/system/cpu/online")), func(cpu int64) bool { return !slices.Contains(allowed, cpu) })
}

// speedsOf returns the speed of each physical core to which one of the given logical CPUs belongs.
func speedsOf(root string, cpus []int64) (speeds []int64) {
	atoms, seen := cpuList(read(root, "sys/devices/cpu_atom/cpus")), map[string]bool{}
	for _, cpu := range cpus {
		dir := "sys/devices/system/cpu/cpu" + strconv.FormatInt(cpu, 10)
		siblings := read(root, dir, "topology/thread_siblings_list")
		switch {
		case siblings == "":
			return nil
		case seen[siblings]:
		case slices.Contains(atoms, cpu):
			speeds = append(speeds, efficiencyCore)
		default:
			speeds = append(speeds, cmp.Or(number(read(root, dir, "cpu_capacity")), performanceCore))
		}
		seen[siblings] = true
	}
	return speeds
}

// cpuList expands a list such as "0-3,8".
func cpuList(text string) (cpus []int64) {
	for _, span := range strings.FieldsFunc(strings.TrimSpace(text), func(r rune) bool { return r == ',' }) {
		first, last, _ := strings.Cut(span, "-")
		for cpu, end := number(first), number(cmp.Or(last, first)); cpu <= end; cpu++ {
			cpus = append(cpus, cpu)
		}
	}
	return cpus
}
