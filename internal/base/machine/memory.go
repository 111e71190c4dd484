// Package machine tells how much of this machine the process may use, finds free ports, and
// simulates faults of machines for tests. On Linux it reads the limits of the machine, of the control
// groups that containers and service managers set up, and of ulimit. It reads a few small files each
// time, and knows no limits on other systems.
package machine

import (
	"cmp"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Memory returns how many bytes of memory this process may use: the memory of the machine, or less
// if a container, a service manager or ulimit -v sets a limit. It returns 0 if that is unknown.
func Memory() int64 {
	return memoryBelow("/", addressSpace())
}

// Used returns the resident memory of this process in bytes, 0 if it is unknown.
func Used() int64 {
	f := strings.Fields(read("/proc/self/statm"))
	if len(f) < 2 {
		return 0
	}
	return number(f[1]) * int64(os.Getpagesize())
}

// memoryBelow reads the files of Linux below root. A limit of 0 means none.
func memoryBelow(root string, limit int64) int64 {
	least := func(a, b int64) int64 {
		if a == 0 || b == 0 {
			return cmp.Or(a, b)
		}
		return min(a, b)
	}
	for line := range strings.Lines(read(root, "proc/meminfo")) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "MemTotal:" {
			limit = least(limit, number(f[1])<<10)
		}
	}
	for line := range strings.Lines(read(root, "proc/self/cgroup")) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) < 3 {
			continue
		}
		dir, file := "sys/fs/cgroup", "memory.max"
		if f[1] == "memory" { // version 1
			dir, file = "sys/fs/cgroup/memory", "memory.limit_in_bytes"
		} else if f[1] != "" {
			continue
		}
		// Each parent may have a lower limit. In a container the path may lie outside of what
		// is mounted, and the limit is at the top.
		for group := filepath.Clean("/" + f[2]); ; group = filepath.Dir(group) {
			limit = least(limit, number(read(root, dir, group, file)))
			if group == filepath.Dir(group) {
				break
			}
		}
	}
	return limit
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
