package blobstore

import (
	"errors"
	"io/fs"
	"os"
	"slices"
)

// Deletions repairs the store, and returns a number that grows whenever somebody else has deleted a part
// of it. Work that failed while the number grew is worth repeating. It looks at every file without a pin.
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

// Inspect is Deletions for all whole files, but not for trees. It only lists their folder, which is quick.
func (s *Store) Inspect() int {
	var names []string
	if dir, err := os.Open(s.path("files", "")); err == nil {
		names, _ = dir.Readdirnames(0) // the others are looked up one by one
		dir.Close()
	}
	listed := make(map[string]bool, len(names))
	for _, name := range names {
		listed[name] = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.restoreFoldersLocked()
	for hash := range s.sizes {
		if !listed[hash] && gone(s.path("files", hash)) {
			s.set(hash, 0)
			s.deletions++
		}
	}
	return s.deletions
}

// repair creates the deleted folders, and corrects the ledger if that counts a missing file.
func (s *Store) repair(missing []File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.restoreFoldersLocked() || slices.ContainsFunc(missing, func(f File) bool { return s.sizes[f.SHA256] > 0 }) {
		s.unpinnedLocked()
	}
}

// restoreFoldersLocked creates the deleted folders with the pins, and reports whether there were any.
func (s *Store) restoreFoldersLocked() bool {
	made, _ := s.makeFolders() // the next write reports the error
	if made {
		s.deletions++
		for hash := range s.pins {
			_ = os.WriteFile(s.path("pins", hash), nil, 0o600) // after a restart, the owner pins what it needs
		}
	}
	return made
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
