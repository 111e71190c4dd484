package blobstore

import (
	"errors"
	"io/fs"
	"os"
)

// ledger has the sizes of the whole files and the pins, so that an upload costs the same however many files the store
// has. Store.mu guards it. It is read from the disk at the start, and corrected by Inspect and Scrub.
type ledger struct {
	sizes map[string]int64 // by hash
	pins  map[string]bool  // likewise; the file need not be here

	bytes, pinnedBytes int64
}

// set records the size of a file; 0 means that it is gone, or empty.
func (l *ledger) set(hash string, size int64) {
	grown := size - l.sizes[hash]
	if l.bytes += grown; l.pins[hash] {
		l.pinnedBytes += grown
	}
	if l.sizes[hash] = size; size == 0 {
		delete(l.sizes, hash)
	}
}

func (l *ledger) pin(hash string) {
	if !l.pins[hash] {
		l.pins[hash] = true
		l.pinnedBytes += l.sizes[hash]
	}
}

func (l *ledger) unpin(hash string) {
	if l.pins[hash] {
		delete(l.pins, hash)
		l.pinnedBytes -= l.sizes[hash]
	}
}

// recount lists the whole files, and corrects the ledger. The store stays usable while they are listed.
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
	if s.sizes == nil { // the store is being opened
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

// measureLocked records the size that a file has now.
func (s *Store) measureLocked(hash string) {
	if info, err := os.Stat(s.path("files", hash)); err == nil {
		s.set(hash, info.Size())
	} else if errors.Is(err, fs.ErrNotExist) {
		s.set(hash, 0)
	}
}

// Count returns the number of whole files that are not empty.
func (s *Store) Count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.sizes)
}

// deleteLocked deletes a file, which may be gone already.
func (s *Store) deleteLocked(sub, name string) error {
	if err := os.Remove(s.path(sub, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if sub == "files" {
		s.set(name, 0)
	}
	return nil
}
