//go:build unix

package hub

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestNamedPipeInAFolderIsRefused(t *testing.T) {
	dir := t.TempDir()
	check(t, syscall.Mkfifo(filepath.Join(dir, "config.json"), 0o600))
	if _, err := Locate(nil, dir, ".").Open("config.json"); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("opening a pipe: %v", err)
	}
}
