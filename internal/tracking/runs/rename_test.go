package runs

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// A folder in the file's place makes renaming fail on every system, as a reader does on Windows.
func TestReplaceWaitsForABusyFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), epochsFile)
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
		if replace(path, []byte("old")) == nil {
			t.Error("no error although the file stays busy")
		}
		time.AfterFunc(renameTimeout/2, func() { os.Remove(path) })
		err := replace(path, []byte("new"))
		if text, _ := os.ReadFile(path); err != nil || string(text) != "new" {
			t.Errorf("got %q, %v", text, err)
		}
	})
}
