package machine

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
)

func TestMemory(t *testing.T) {
	const machine = "MemTotal:       16000000 kB\nMemFree:        1 kB\n"
	for name, c := range map[string]struct {
		files map[string]string
		limit int64
		want  int64
	}{
		"no Linux":     {nil, 0, 0},
		"machine":      {map[string]string{"proc/meminfo": machine}, 0, 16000000 << 10},
		"ulimit":       {map[string]string{"proc/meminfo": machine}, 5000, 5000},
		"container":    {map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "7000\n"}, 0, 7000},
		"no limit":     {map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "max\n"}, 0, 16000000 << 10},
		"parent group": {map[string]string{"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "900", "sys/fs/cgroup/a/memory.max": "800"}, 0, 800},
		"version 1": {map[string]string{"proc/self/cgroup": "5:cpu:/x\n4:memory:/elsewhere\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "600"}, 0, 600},
		"memory.high": {map[string]string{"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "900", "sys/fs/cgroup/a/b/memory.high": "max",
			"sys/fs/cgroup/a/memory.high": "700"}, 0, 700},
		"parent of version 1": {map[string]string{"proc/self/cgroup": "4:memory,hugetlb:/slurm/job/step\n", "sys/fs/cgroup/memory/slurm/job/memory.limit_in_bytes": "500",
			"sys/fs/cgroup/memory/slurm/job/step/memory.limit_in_bytes": "9223372036854771712"}, 0, 500},
		"hidden parent": {map[string]string{"proc/self/cgroup": "4:memory:/pod/box\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712",
			"sys/fs/cgroup/memory/memory.stat": "cache 5\nhierarchical_memory_limit 400\n"}, 0, 400},
		"group in a container": {map[string]string{"proc/self/cgroup": "4:memory:/docker/box/service\n", "cg/mem/service/memory.limit_in_bytes": "300",
			"proc/self/mountinfo": "1 0 0:1 / / rw - ext4 /dev/a rw\n2 1 0:2 /docker/box /cg/mem rw shared:1 - cgroup cgroup rw,memory\n"}, 0, 300},
		"sibling": {map[string]string{"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/b/memory.max": "200"}, 0, 0},
	} {
		if got := memoryBelow(tree(t, c.files), c.limit); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
	if Memory() < 1<<26 || Memory() > 1<<46 {
		t.Errorf("this machine has %d bytes", Memory())
	}
	if used := Used(); used < 1<<20 || used > Memory() {
		t.Errorf("this process uses %d bytes", used)
	}
}

func TestAvailable(t *testing.T) {
	const kB, own = 1024, 10 * 1024
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"machine":    {map[string]string{}, 600*kB + own},
		"old kernel": {map[string]string{"proc/meminfo": "MemTotal: 1000 kB\nMemFree: 600 kB\n"}, 0},
		"full":       {map[string]string{"proc/meminfo": "MemTotal: 1000 kB\nMemAvailable: 0 kB\n"}, own},
		"parent group": {map[string]string{"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "max", "sys/fs/cgroup/a/memory.max": "9000",
			"sys/fs/cgroup/a/memory.current": "8000", "sys/fs/cgroup/a/memory.stat": "shmem 5\nactive_file 200\ninactive_file 30\n"}, 1230 + own},
		"version 1": {map[string]string{"proc/self/cgroup": "4:memory:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9000",
			"sys/fs/cgroup/memory/memory.usage_in_bytes": "8000", "sys/fs/cgroup/memory/memory.stat": "inactive_file 1\ntotal_inactive_file 30\n"}, 1030 + own},
	} {
		files := map[string]string{"proc/meminfo": "MemTotal: 1000 kB\nMemAvailable: 600 kB\n", "proc/self/status": "VmRSS: 30 kB\nRssAnon: 10 kB\n"}
		maps.Copy(files, c.files)
		if got := availableBelow(tree(t, files)); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// tree returns a directory with these files.
func tree(t *testing.T, files map[string]string) string {
	root := t.TempDir()
	for path, text := range files {
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestReservedAddressSpaceIsNotUsable(t *testing.T) {
	root := tree(t, map[string]string{"proc/self/status": "VmPeak:\t 9 kB\nVmSize:\t 1331200 kB\n"}) // 1300 MiB
	for limit, want := range map[int64]int64{0: 0, 2000: 656, 1310: 20} {
		if got := usableSpace(root, limit<<20, 20<<20); got != want<<20 {
			t.Errorf("%d MiB of %d are usable, want %d", got>>20, limit, want)
		}
	}
}

func TestCPUQuota(t *testing.T) {
	for want, files := range map[int64]map[string]string{
		0: {"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/cpu.max": "max 100000\n"},
		3: {"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/cpu.max": "800000 100000\n", "sys/fs/cgroup/a/cpu.max": "250000 100000\n"},
		4: {"proc/self/cgroup": "3:cpuset:/x\n2:cpu,cpuacct:/a/b\n", "sys/fs/cgroup/cpu/a/b/cpu.cfs_quota_us": "-1\n", "sys/fs/cgroup/cpu/a/b/cpu.cfs_period_us": "100000\n",
			"sys/fs/cgroup/cpu/a/cpu.cfs_quota_us": "200000\n", "sys/fs/cgroup/cpu/a/cpu.cfs_period_us": "50000\n"},
	} {
		if got := coresBelow(tree(t, files)); got != want {
			t.Errorf("%d cores, want %d", got, want)
		}
	}
}
