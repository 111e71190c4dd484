package blobstore

import (
	"slices"
	"time"
)

// trimAge is how long a file must have been unused for Trim. No job names an upload before all of it has arrived.
const trimAge = 24 * time.Hour

// UseWholeDisk leaves only the disk as a limit, if its size is known. Call it before the first use, and Trim now and then.
func (s *Store) UseWholeDisk() {
	if _, total := s.Faults.DiskSpace(s.dir); total > 0 {
		s.limit = 1 << 60 // sums of two sizes do not overflow
	}
}

// Trim evicts files that nothing needs and that were not used for a day, the oldest first, while the store exceeds a size.
func (s *Store) Trim(size int64, now time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bytes <= size {
		return nil
	}

	all, keep := s.unpinnedLocked(), s.keep()
	slices.SortFunc(all, func(a, b storedFile) int { return a.used.Compare(b.used) })
	for _, k := range all {
		if s.bytes > size && !keep[k.name] && now.Sub(k.used) > trimAge {
			if err := s.deleteLocked(k.sub, k.name); err != nil {
				return err
			}
		}
	}
	return nil
}
