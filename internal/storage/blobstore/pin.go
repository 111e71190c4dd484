package blobstore

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// Pin protects a checkpoint or model from eviction until Unpin is called. Pins survive restarts, because a coordinator
// that has just started does not yet know which files its jobs need.
func (s *Store) Pin(f File) error {
	if err := f.check(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.HasFile(f) { // Update the recorded disk usage, in case an operator copied the file into the store manually.
		s.set(f.SHA256, f.Size)
	}
	if s.pins[f.SHA256] {
		return nil
	}
	s.restoreFoldersLocked()
	if err := errors.Join(os.WriteFile(s.path("pins", f.SHA256), nil, 0o600), atomicfile.SyncDir(s.path("pins", ""))); err != nil {
		return fmt.Errorf("%w: %w", ErrFull, err)
	}
	s.pin(f.SHA256)
	return nil
}

// Pinned returns the hashes of the pinned files.
func (s *Store) Pinned() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.pins))
}

// Keeps reports whether a file is pinned and has arrived completely. Unlike HasFile, it does not check the disk.
func (s *Store) Keeps(f File) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pins[f.SHA256] && s.sizes[f.SHA256] == f.Size
}

// Unpin removes the pins of files and deletes the files, unless an upload in use has the same content. It also deletes
// any partial copies left by interrupted transfers. Each call reads all file lists that are in use.
func (s *Store) Unpin(hashes ...string) (err error) {
	if len(hashes) == 0 {
		return nil
	}

	var files []File
	s.mu.Lock()
	for _, hash := range hashes {
		s.unpin(hash)
		files = append(files, File{SHA256: hash})
		if s.reserved[hash] == 0 {
			err = errors.Join(err, s.deleteLocked("parts", hash))
		}
	}
	s.mu.Unlock()

	err = errors.Join(err, s.remove(s.unadmitted(files)))
	for _, hash := range hashes {
		err = errors.Join(err, os.Remove(s.path("pins", hash)))
	}
	return err
}

func (s *Store) readPins() error {
	entries, err := os.ReadDir(s.path("pins", ""))
	for _, e := range entries {
		s.pin(e.Name())
	}
	return err
}
