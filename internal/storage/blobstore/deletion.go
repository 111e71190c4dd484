package blobstore

import (
	"errors"
	"io/fs"
	"os"
	"slices"
)

// Deletions detects whether another program has deleted files or directories of the store, and repairs the store if so.
// It returns a counter that grows with each deletion detected. If the counter grew while some work failed, that work is
// worth retrying. Deletions calls stat on every unpinned file.
func (s *Store) Deletions() int {
	s.repair(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unpinnedLocked() // This call is made for its side effect: it adds the files that have disappeared to s.deletions.
	for t := range s.open {
		t.checkLocked()
	}
	return s.deletions
}

// Inspect detects files that other programs have deleted from the store, and returns the same counter as
// [Store.Deletions]. It covers all complete files, including pinned ones, but not the hard links through which jobs
// read them (see [Tree]). It is quick because it only reads the names in one directory.
func (s *Store) Inspect() int {
	var names []string
	if dir, err := os.Open(s.path("files", "")); err == nil {
		names, _ = dir.Readdirnames(0) // Ignore the error: any file missing from the listing is checked individually below.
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

// repair recovers from deletions by other programs. The caller passes the files that it has found to be missing. repair
// recreates any deleted directories of the store. If a directory was gone, or if the store still counts one of the
// missing files as present, it checks all unpinned files on disk.
func (s *Store) repair(missing []File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.restoreFoldersLocked() || slices.ContainsFunc(missing, func(f File) bool { return s.sizes[f.SHA256] > 0 }) {
		s.unpinnedLocked()
	}
}

// restoreFoldersLocked recreates any deleted directories of the store, along with the marker files that pin checkpoints
// and models. It reports whether a directory had been deleted.
func (s *Store) restoreFoldersLocked() bool {
	made, _ := s.makeFolders() // Ignore the error: the next write will fail and report it.
	if made {
		s.deletions++
		for hash := range s.pins {
			// Ignore the error: after a restart, the store's owner pins the files that it needs again.
			_ = os.WriteFile(s.path("pins", hash), nil, 0o600)
		}
	}
	return made
}

// makeFolders creates the store's subdirectories, and reports whether any of them was missing.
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

// checkLocked increments the store's deletion counter if any of the tree's hard links has disappeared since the last
// check.
func (t *Tree) checkLocked() {
	before := len(t.links)
	t.links = slices.DeleteFunc(t.links, gone)
	if len(t.links) < before {
		t.store.deletions++
	}
}

func gone(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}
