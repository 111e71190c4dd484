package blobstore

import (
	"errors"
	"os"
	"testing"
)

func TestTreeWithoutHardLinks(t *testing.T) {
	// No file can be linked into another file system.
	elsewhere, err := os.MkdirTemp("/dev/shm", "trees-")
	if err != nil {
		t.Skipf("there is no second file system: %v", err)
	}
	defer os.RemoveAll(elsewhere)

	s := newStore(t, 0)
	id := listOfLabels(t, s, 3)
	if err := errors.Join(os.Remove(s.path("trees", "")), os.Symlink(elsewhere, s.path("trees", ""))); err != nil {
		t.Fatal(err)
	}
	check(t, s, id, map[string]string{"0000/0000000.cls": "7", "0000/0000002.cls": "7"})
}
