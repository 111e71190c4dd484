package digest

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Versions of one file stand in for different files with the same inode number.
func TestSameFileNeedsMoreThanTheInodeNumber(t *testing.T) {
	path := filepath.Join(t.TempDir(), "table.csv")
	version := func(content string, seconds int64) fs.FileInfo {
		modified := time.Unix(1e9+seconds, 0)
		written := cmp.Or(os.WriteFile(path, []byte(content), 0o600), os.Chtimes(path, modified, modified))
		info, err := os.Stat(path)
		if err := cmp.Or(written, err); err != nil {
			t.Fatal(err)
		}
		return info
	}

	first := version("a", 0)
	for name, c := range map[string]struct {
		other fs.FileInfo
		want  bool
	}{
		"unchanged":    {version("a", 0), true},
		"another size": {version("ab", 0), false},
		"another time": {version("a", 10), false},
		"no file":      {nil, false},
	} {
		if got := SameFile(first, c.other); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
