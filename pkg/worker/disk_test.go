package worker

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
)

// A worker whose directory is read-only fails at the start, not at the first checkpoint.
func TestReadOnlyDirectory(t *testing.T) {
	if runtime.GOOS == "windows" || os.Getuid() == 0 {
		t.Skip("this user may write everywhere")
	}
	w := newWorker(t)
	root := w.config.DataDir
	t.Cleanup(func() { _ = os.Chmod(root, 0o700) }) // or it cannot be removed
	if err := errors.Join(w.disk.Close(), os.Remove(filepath.Join(root, "lock")), os.Chmod(root, 0o500)); err != nil {
		t.Fatal(err)
	}
	if err := w.openDisk(); !errors.Is(err, fs.ErrPermission) || !strings.HasPrefix(err.Error(), "--data-dir "+root+": ") {
		t.Errorf("error %v, want that --data-dir %s may not be written", err, root)
	}
}

// A worker that connects lists the state on its disk besides the one in memory, which counts: it is last.
func TestHelloListsBothStates(t *testing.T) {
	w := newWorker(t)
	w.reporter = &reporter{job: "j", at: position{Step: 3}, generation: 1}
	if _, err := w.disk.Save("j", 1, &checkpoint.State{Cursor: checkpoint.Cursor{Step: 2}}, func() {}); err != nil {
		t.Fatal(err)
	}
	held := w.hello().Held
	if len(held) != 2 || held[0].Cursor.Step != 2 || held[0].Generation != 0 || held[1].Cursor.Step != 3 || held[1].Generation != 1 {
		t.Errorf("holds %v", held)
	}
}
