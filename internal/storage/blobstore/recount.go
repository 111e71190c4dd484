package blobstore

import (
	"errors"
	"io/fs"
	"os"
)

// recount lists the complete files on disk, and corrects the sizes that the store has recorded for them in memory. It
// does not hold the store's lock while it reads the directory.
func (s *Store) recount() ([]storedFile, error) {
	files, err := s.stored("files")
	if err != nil {
		return nil, err
	}
	listed := make(map[string]int64, len(files))
	for _, k := range files {
		listed[k.name] = k.size
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sizes == nil { // This is the first count, made while the store is being opened.
		s.sizes = make(map[string]int64, len(files))
		for hash, size := range listed {
			s.set(hash, size)
		}
	}
	for _, sizes := range []map[string]int64{listed, s.sizes} {
		for hash := range sizes {
			if listed[hash] != s.sizes[hash] {
				s.measureLocked(hash)
			}
		}
	}
	return files, nil
}

// measureLocked updates the store's record of disk usage with a file's current size on disk.
func (s *Store) measureLocked(hash string) {
	if info, err := os.Stat(s.path("files", hash)); err == nil {
		s.set(hash, info.Size())
	} else if errors.Is(err, fs.ErrNotExist) {
		s.set(hash, 0)
	}
}

// Count returns the number of complete, non-empty files in the store.
func (s *Store) Count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.sizes)
}

// deleteLocked deletes a file from a subdirectory of the store, and updates the recorded disk usage. A file that does
// not exist is not an error.
func (s *Store) deleteLocked(sub, name string) error {
	if err := os.Remove(s.path(sub, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if sub == "files" {
		s.set(name, 0)
	}
	return nil
}
