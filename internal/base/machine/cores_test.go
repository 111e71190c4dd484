package machine

import (
	"fmt"
	"maps"
	"runtime"
	"testing"
)

// cores describes count physical cores of one kind. A capacity of 0 has no file.
type cores struct{ count, threads, capacity int }

// topology returns the files of a machine. Siblings have adjacent numbers.
func topology(allowed string, kinds ...cores) map[string]string {
	files, cpu := map[string]string{"proc/self/status": "Cpus_allowed:\tff\nCpus_allowed_list:\t" + allowed + "\nMems_allowed_list:\t0\n"}, 0
	for _, k := range kinds {
		for range k.count {
			siblings := fmt.Sprintf("%d-%d\n", cpu, cpu+k.threads-1)
			for range k.threads {
				dir := fmt.Sprint("sys/devices/system/cpu/cpu", cpu)
				if files[dir+"/topology/thread_siblings_list"] = siblings; k.capacity > 0 {
					files[dir+"/cpu_capacity"] = fmt.Sprintln(k.capacity)
				}
				cpu++
			}
		}
	}
	files["sys/devices/system/cpu/online"] = fmt.Sprintf("0-%d\n", cpu-1)
	return files
}

func TestDefaultThreads(t *testing.T) {
	quota := func(microseconds int) map[string]string {
		return map[string]string{"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/cpu.max": fmt.Sprintln(microseconds, 100000)}
	}
	atoms := func(list string) map[string]string {
		return map[string]string{"sys/devices/cpu_atom/cpus": list + "\n"}
	}
	smt := cores{8, 2, 0}
	for name, c := range map[string]struct {
		files, more map[string]string
		procs, want int
	}{
		"no Linux":                    {map[string]string{}, nil, 12, 12},
		"no topology":                 {topology("0-15", smt), map[string]string{"sys/devices/system/cpu/cpu3/topology/thread_siblings_list": ""}, 16, 16},
		"no SMT":                      {topology("0-5", cores{6, 1, 1024}), nil, 6, 6},
		"SMT":                         {topology("0-15", smt), nil, 16, 8},
		"one core with SMT":           {topology("0-1", cores{1, 2, 0}), nil, 2, 2},
		"one CPU":                     {topology("3", smt), nil, 1, 1},
		"affinity with siblings":      {topology("2-7", smt), nil, 6, 3},
		"affinity without siblings":   {topology("1,3,5,7-8", smt), nil, 5, 5},
		"offline CPUs":                {topology("0-255", smt), map[string]string{"sys/devices/system/cpu/online": "0-3,8,10\n"}, 6, 4},
		"lower GOMAXPROCS":            {topology("0-15", smt), nil, 3, 3},
		"raised GOMAXPROCS":           {topology("0-3", cores{4, 1, 0}), nil, 6, 4},
		"quota":                       {topology("0-15", smt), quota(350000), 16, 4},
		"quota of one core":           {topology("0-15", smt), quota(100000), 2, 1},
		"quota above the cores":       {topology("0-15", smt), quota(1200000), 12, 8},
		"few efficiency cores":        {topology("0-19", cores{6, 2, 1024}, cores{8, 1, 1024}), atoms("12-19"), 20, 6},
		"8 and 8 efficiency cores":    {topology("0-23", smt, cores{8, 1, 0}), atoms("16-23"), 24, 8},
		"8 and 12 efficiency cores":   {topology("0-27", smt, cores{12, 1, 0}), atoms("16-27"), 28, 20},
		"8 and 16 efficiency cores":   {topology("0-31", smt, cores{16, 1, 0}), atoms("16-31"), 32, 24},
		"many efficiency cores":       {topology("0-11", cores{2, 2, 0}, cores{8, 1, 0}), atoms("4-11"), 12, 10},
		"many, but not within quota":  {topology("0-11", cores{2, 2, 0}, cores{8, 1, 0}), atoms("4-11"), 4, 2},
		"only efficiency cores":       {topology("12-19", cores{6, 2, 0}, cores{8, 1, 0}), atoms("12-19"), 8, 8},
		"big.LITTLE":                  {topology("0-7", cores{4, 1, 414}, cores{4, 1, 1024}), nil, 8, 4},
		"cores that differ by little": {topology("0-7", cores{2, 1, 1024}, cores{6, 1, 980}), nil, 8, 8},
	} {
		maps.Copy(c.files, c.more)
		root := tree(t, c.files)
		if got := threadsFor(c.procs, coresBelow(root), speedsBelow(root)); got != c.want {
			t.Errorf("%s: %d threads, want %d", name, got, c.want)
		}
	}
}

// In a container with a limit on its processors, Go's own limit counts, not the cores of the machine.
func TestThreadsKeepToTheLimit(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for variable, procs := range map[string]int{"": 1, "97": 97} {
		t.Setenv("GOMAXPROCS", variable)
		if runtime.GOMAXPROCS(procs); Threads() != procs {
			t.Errorf("GOMAXPROCS=%s: %d threads on %d processors", variable, Threads(), procs)
		}
	}
}

func TestFasterCoresGetMoreParts(t *testing.T) {
	hybrid := topology("0-31", cores{8, 2, 0}, cores{16, 1, 0})
	hybrid["sys/devices/cpu_atom/cpus"] = "16-31\n"
	for name, c := range map[string]struct {
		files map[string]string
		parts map[int]int // by threads
	}{
		"no topology":   {nil, map[int]int{6: 6}},
		"similar cores": {topology("0-7", cores{2, 1, 1024}, cores{6, 1, 980}), map[int]int{8: 8}},
		"big.LITTLE":    {topology("0-7", cores{4, 1, 414}, cores{4, 1, 1024}), map[int]int{4: 4, 8: 12}},
		"8 and 16":      {hybrid, map[int]int{8: 8, 12: 28, 24: 40, 64: 64}},
	} {
		speeds := speedsBelow(tree(t, c.files))
		for threads, want := range c.parts {
			if got := partsFor(threads, speeds); got != want {
				t.Errorf("%s: %d parts for %d threads, want %d", name, got, threads, want)
			}
		}
	}
}
