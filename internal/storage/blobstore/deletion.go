package blobstore

import (
	"errors"
	"io/fs"
	"os"
	"slices"
)

// Deletions repairs a Disposable store, and returns a number that grows whenever somebody else has deleted a part
// of it. Work that failed while the number grew is worth repeating. It looks at every file.
func (s *Store) Deletions() int {
	s.repair(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unpinnedLocked() // notices the files that are gone
	for t := range s.open {
		t.checkLocked()
	}
	return s.deletions
}

// repair creates the deleted folders of a Disposable store, and corrects the ledger if that counts a missing file.
func (s *Store) repair(missing []File) {
	if !s.Disposable {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	made, _ := s.makeFolders() // the next write reports the error
	if made {
		s.deletions++
	}
	if made || slices.ContainsFunc(missing, func(f File) bool { return s.sizes[f.SHA256] > 0 }) {
		s.unpinnedLocked()
	}
}

// makeFolders reports whether it has created a folder.
func (s *Store) makeFolders() (made bool, err error) {
	for _, sub := range []string{"files", "parts", "pins", "senders", "trees"} {
		absent := gone(s.path(sub, ""))
		if err := os.MkdirAll(s.path(sub, ""), 0o700); err != nil {
			return made, err
		}
		made = made || absent
	}
	return made, nil
}

// checkLocked counts a deletion if the tree has lost files since the last call.
func (t *Tree) checkLocked() {
	before := len(t.links)
	if t.links = slices.DeleteFunc(t.links, gone); len(t.links) < before {
		t.store.deletions++
	}
}

func gone(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}
