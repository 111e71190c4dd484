package blobstore

import (
	"errors"
	"fmt"
	"os"
	"slices"
)

// maxInodeReserve caps the number of inodes that a store leaves free for other data. The store leaves 5% of all inodes
// or maxInodeReserve, whichever is less. A coordinator cannot start on a disk without free inodes.
const maxInodeReserve = 1 << 14

// CheckInodes returns ErrFull if, even after eviction, the file system would not have enough inodes for the files in a
// list and for the uploads already in progress. If hasSender is set, each file needs a second inode for the record of
// who sent it.
func (s *Store) CheckInodes(l *List, hasSender bool) error {
	files := l.files()
	s.mu.Lock()
	defer s.mu.Unlock()

	free, total := s.inodes(s.dir)
	need := int64(s.unstored(files))
	if hasSender {
		need *= 2
	}
	short := need + inodeReserve(total) - free
	if total <= 0 || short <= 0 {
		return nil
	}
	_, err := s.spareInodesLocked(files, short)
	return err
}

func inodeReserve(total int64) int64 { return min(total/20, maxInodeReserve) }

// freeInodesLocked evicts the least recently used files until the file system has enough inodes for the missing files
// of a transfer. It never evicts any of the transfer's own files. If it cannot free enough inodes, it evicts nothing
// and returns ErrFull.
func (s *Store) freeInodesLocked(files, missing []File) error {
	free, total := s.inodes(s.dir)
	// Each file may need a second inode for the record of who sent it.
	short := 2*int64(len(missing)) + inodeReserve(total) - free
	// Pinned files, which are checkpoints and models, may use the inodes that the store otherwise leaves free.
	if total <= 0 || short <= 0 || s.pins[missing[0].SHA256] {
		return nil
	}

	spare, err := s.spareInodesLocked(files, short)
	for _, k := range spare {
		err = errors.Join(err, s.deleteLocked(k.sub, k.name))
		_ = os.Remove(s.path("senders", k.name)) // Ignore the error: most files have no record of their senders.
	}
	return err
}

// spareInodesLocked returns the n least recently used files that can be evicted, never including any of the given
// files. It returns ErrFull if there are fewer than n.
func (s *Store) spareInodesLocked(files []File, n int64) ([]storedFile, error) {
	parts, err := s.partsLocked()
	if err != nil {
		return nil, err
	}
	keep := s.keep()
	for _, f := range files {
		keep[f.SHA256] = true
	}
	spare := slices.DeleteFunc(append(s.unpinnedLocked(), parts...), func(k storedFile) bool { return keep[k.name] || s.pins[k.name] })
	if int64(len(spare)) < n {
		return nil, fmt.Errorf("%w: the disk needs %d more free inodes to store %d files; pack small files into .tar files, or free inodes on the disk of %s",
			ErrFull, n-int64(len(spare)), len(files), s.Machine)
	}

	slices.SortFunc(spare, func(a, b storedFile) int { return a.used.Compare(b.used) })
	return spare[:n], nil
}
