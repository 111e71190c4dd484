package machine

import (
	"os"
	"path/filepath"
	"runtime"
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
	} {
		root := t.TempDir()
		for path, text := range c.files {
			path = filepath.Join(root, path)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got := memoryBelow(root, c.limit); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
	if runtime.GOOS == "linux" && Memory() < 1<<20 {
		t.Errorf("this machine has %d bytes", Memory())
	}
	if used := Used(); runtime.GOOS == "linux" && (used < 1<<20 || used > Memory()) {
		t.Errorf("this process uses %d bytes", used)
	}
}
