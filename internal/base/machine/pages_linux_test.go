package machine

import (
	"os"
	"path/filepath"
	"testing"
)

func TestLargePagesFollowTheAdministrator(t *testing.T) {
	const on, off = "always [madvise] never\n", "always madvise [never]\n"
	for _, c := range []struct {
		name, general, ofSize string
		want                  bool
	}{
		{"on", on, "", false},
		{"off", off, "", true},
		{"inherited as off", off, "always [inherit] madvise never\n", true},
		{"inherited as on", on, "always [inherit] madvise never\n", false},
		{"off for this size", on, "always inherit madvise [never]\n", true},
		{"on for this size", off, "always inherit [madvise] never\n", false},
	} {
		root := t.TempDir()
		dir := filepath.Join(root, "sys/kernel/mm/transparent_hugepage")
		if err := os.MkdirAll(filepath.Join(dir, "hugepages-2048kB"), 0o755); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{"enabled": c.general, "hugepages-2048kB/enabled": c.ofSize} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}

		if got := largePagesOffBelow(root); got != c.want {
			t.Errorf("%s: huge pages count as off: %v, want %v", c.name, got, c.want)
		}
	}
}
