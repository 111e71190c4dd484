// Package machine tells how much of this machine the process may use, finds free ports, classifies the errors
// of its system, and simulates faults of machines for tests. On Linux it reads the limits of the machine, of the
// control groups that containers and service managers set up, and of ulimit. It reads a few small files each
// time. On macOS and Windows the only limit that it knows is the physical memory.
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

// memoryBelow reads the files of Linux below root. A limit of 0 means none.
func memoryBelow(root string, limit int64) int64 {
	limit = least(limit, value(read(root, "proc/meminfo"), "MemTotal:")<<10)
	for _, dir := range cgroups(root, "memory") {
		// Above memory.high the kernel throttles a process until it hardly runs.
		for _, file := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
			limit = least(limit, number(read(dir, file)))
		}
		// In version 1, this includes the parents that a container cannot see.
		limit = least(limit, value(read(dir, "memory.stat"), "hierarchical_memory_limit"))
	}
	return limit
}

// Available returns how many bytes this process could hold now: what it holds, and what other programs leave
// of the machine and of its control groups. File caches count as free. It returns 0 if that is unknown, as outside Linux.
func Available() int64 { return availableBelow("/") }

// availableBelow reads the files of Linux below root.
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
		if used == 0 { // version 1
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

// usableSpace returns how much of a limit on the address space can hold data, or 0 if there is no limit. A Go
// program reserves over 1 GB when it starts. mapped is the part of its address space that is or was in use.
func usableSpace(root string, limit, mapped int64) int64 {
	if limit == 0 {
		return 0
	}
	reserved := max(value(read(root, "proc/self/status"), "VmSize:")<<10-mapped, 0)
	return max(limit-reserved-arenaBytes, mapped, 1)
}

// goMemory returns the bytes in a memory class of runtime/metrics. The class "total" is what the runtime uses or can use again.
func goMemory(class string) int64 {
	sample := []metrics.Sample{{Name: "/memory/classes/" + class + ":bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// value returns the number after the name that begins a line of text, or 0.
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

// number returns 0 for "max" and for anything else that is not a positive number.
func number(text string) int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil {
		return 0
	}
	return max(n, 0)
}
