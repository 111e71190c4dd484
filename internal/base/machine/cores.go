package machine

import (
	"cmp"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// Threads returns the default number of compute threads: one per physical core that the process may use, within
// GOMAXPROCS and CPU quotas. Efficiency cores count only if they make an operation faster. The variable GOMAXPROCS
// takes precedence.
func Threads() int { return threadsOn(coreSpeeds()) }

// CPUs returns the default number of threads for independent tasks, such as decoding images: one per logical CPU,
// within GOMAXPROCS and CPU quotas. No task waits for another, so SMT siblings and efficiency cores all help.
func CPUs() int { return threadsOn(nil) }

func threadsOn(speeds []int64) int {
	if os.Getenv("GOMAXPROCS") != "" {
		return runtime.GOMAXPROCS(0)
	}
	return threadsFor(min(runtime.GOMAXPROCS(0), runtime.NumCPU()), coresBelow("/"), speeds)
}

// Running returns how many of an engine's threads have a goroutine. Those beyond the CPUs would only take turns.
// The variable GOMAXPROCS takes precedence.
func Running(threads int) int {
	if os.Getenv("GOMAXPROCS") == "" {
		threads = min(threads, runtime.NumCPU())
	}
	return min(threads, runtime.GOMAXPROCS(0))
}

// minFinerSpeed is the speed, in percent, from which cutting operations finer pays. It lies between two common CPUs, so
// that rounding decides for neither: 6 + 8 cores reach 144, and 8 + 12 reach 150.
const minFinerSpeed = 147

// threadsFor returns the threads for procs processors of Go, a quota in cores (0 if none), and cores of these
// speeds (none if unknown). A single core keeps its SMT sibling.
//
// With one part each, k threads are k times as fast as the slowest of their cores. More parts for the faster cores
// must gain about a half, because small operations cannot be cut finer and then wait for a slow core.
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

// Parts returns the number of equal parts that keeps some threads busy until an operation ends. On equal cores that is one
// per thread. If the threads need efficiency cores, each faster core claims as many as it finishes while those compute one.
func Parts(threads int) int {
	if threads == 1 {
		return 1
	}
	return partsFor(threads, coreSpeeds())
}

// partsFor implements Parts for cores of these speeds. The system is expected to use the fastest ones first.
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

// The speeds of cores, in the unit of Linux's cpu_capacity. That of an efficiency core is an estimate for
// matrix products: half of the vector units, at two thirds of the clock rate.
const (
	performanceCore = 1024
	efficiencyCore  = performanceCore / 3
)

// speedsBelow returns the speed of each physical core that the process may use, from the files of Linux below
// root. It returns nil if they do not tell.
func speedsBelow(root string) []int64 { return speedsOf(root, usableCPUs(root)) }

// usableCPUs returns the logical CPUs that are online and within the affinity of the process.
func usableCPUs(root string) []int64 {
	_, list, _ := strings.Cut(read(root, "proc/self/status"), "Cpus_allowed_list:")
	list, _, _ = strings.Cut(list, "\n")
	allowed := cpuList(list)
	return slices.DeleteFunc(cpuList(read(root, "sys/devices/system/cpu/online")), func(cpu int64) bool { return !slices.Contains(allowed, cpu) })
}

// speedsOf returns the speed of each physical core that has one of some logical CPUs.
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
