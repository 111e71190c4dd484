// Package machine reports how much memory, CPU and disk space the process may use. It also finds free ports, classifies
// system errors, and simulates machine faults for tests.
//
// On Linux it takes into account the hardware, ulimit, and the control groups that containers and service managers set
// up. Each query reads a few small files. On macOS and Windows, the only limit that it detects is the physical memory.
package machine

import (
	"os"
	"path/filepath"
	"runtime/metrics"
	"strconv"
	"strings"
)

// Memory returns how many bytes of memory this process may use: the memory of the machine, or less
// if a container, a service manager or ulimit -v sets a limit. It returns 0 if that is unknown.
func Memory() int64 {
	return memoryBelow("/", systemLimit())
}

// Used returns the resident memory of this process in bytes. Without the /proc of Linux, it returns
// the memory that the Go runtime holds.
func Used() int64 {
	f := strings.Fields(read("/proc/self/statm"))
	if len(f) < 2 {
		released := goMemory("heap/released")
		return goMemory("total") - released
	}
	return number(f[1]) * int64(os.Getpagesize())
}

// memoryBelow lowers a memory limit to the machine's memory and to the limits of the process's control groups. A limit
// of 0 means unlimited. It reads /proc and /sys under the given root directory.
func memoryBelow(root string, limit int64) int64 {
	limit = least(limit, value(read(root, "proc/meminfo"), "MemTotal:")<<10)
	for _, dir := range cgroups(root, "memory") {
		// Above memory.high the kernel throttles a process until it hardly runs.
		for _, file := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
			limit = least(limit, number(read(dir, file)))
		}
		// In cgroup v1, this value includes the limits of parent groups that a container cannot see.
		limit = least(limit, value(read(dir, "memory.stat"), "hierarchical_memory_limit"))
	}
	return limit
}

// Available returns how many bytes of memory this process could hold right now. That is its current usage plus the
// memory that is still free, both on the machine and in its control groups. File caches count as free. Available
// returns 0 if the amount is unknown, as it is outside Linux.
func Available() int64 { return availableBelow("/") }

// availableBelow implements Available. It reads /proc and /sys under the given root directory.
func availableBelow(root string) int64 {
	info := read(root, "proc/meminfo")
	total, free := value(info, "MemTotal:")<<10, value(info, "MemAvailable:")<<10
	if !strings.Contains(info, "MemAvailable:") {
		return 0
	}

	for _, dir := range cgroups(root, "memory") {
		limit := least(number(read(dir, "memory.max")), number(read(dir, "memory.limit_in_bytes")))
		if limit == 0 || limit >= total {
			continue
		}
		used, prefix := number(read(dir, "memory.current")), ""
		if used == 0 { // Fall back to the files of cgroup v1.
			used, prefix = number(read(dir, "memory.usage_in_bytes")), "total_"
		}
		stat := read(dir, "memory.stat")
		cache := value(stat, prefix+"active_file") + value(stat, prefix+"inactive_file")
		free = min(free, max(limit-used+cache, 0))
	}
	return free + value(read(root, "proc/self/status"), "RssAnon:")<<10
}

// arenaBytes is the unit in which Go reserves address space for its heap.
const arenaBytes = 64 << 20

// usableSpace returns how many bytes of an address space limit (ulimit -v) can hold data, or 0 if there is no limit.
// That is much less than the limit, because a Go program reserves over 1 GB of address space at startup. The last
// argument is the amount of address space that the runtime uses or has used.
func usableSpace(root string, limit, mapped int64) int64 {
	if limit == 0 {
		return 0
	}
	reserved := max(value(read(root, "proc/self/status"), "VmSize:")<<10-mapped, 0)
	return max(limit-reserved-arenaBytes, mapped, 1)
}

// goMemory returns the number of bytes in a memory class of runtime/metrics. The class "total" covers all memory that
// the runtime uses or can reuse.
func goMemory(class string) int64 {
	sample := []metrics.Sample{{Name: "/memory/classes/" + class + ":bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// value finds the line of text that begins with the given name, and returns the number that follows the name. It
// returns 0 if there is no such line.
func value(text, name string) int64 {
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == name {
			return number(f[1])
		}
	}
	return 0
}

func read(path ...string) string {
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		return ""
	}
	return string(text)
}

// number parses a positive integer. It returns 0 for anything else, including the word "max".
func number(text string) int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil {
		return 0
	}
	return max(n, 0)
}
