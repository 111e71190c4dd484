package blobstore

import (
	"os"
	"slices"
)

// evictOldestLocked evicts the least recently used files until it has freed the requested number of bytes, or until
// nothing is left to evict. A large store caches the eviction order between calls. Otherwise it would have to list all
// of its files each time an upload reserves space.
func (s *Store) evictOldestLocked(short int64, parts []storedFile, keep map[string]bool) error {
	short, err := s.evictListedLocked(short, keep, s.usedSince)
	if short <= 0 || err != nil {
		return err
	}

	s.oldest = append(s.unpinnedLocked(), parts...)
	slices.SortFunc(s.oldest, func(a, b storedFile) int { return a.used.Compare(b.used) })
	_, err = s.evictListedLocked(short, keep, func(storedFile) bool { return false })

	// Keep only the older half of the eviction candidates for later calls. Files that were skipped because they are in
	// use may soon become evictable, and should then be evicted before the newest files.
	s.oldest = s.oldest[:len(s.oldest)/2]
	if len(s.oldest) < MaxAnnounced {
		s.oldest = nil
	}
	return err
}

// evictListedLocked evicts files in the cached order (Store.oldest), skipping protected and outdated entries. It
// returns how many bytes remain to be freed.
func (s *Store) evictListedLocked(short int64, keep map[string]bool, outdated func(storedFile) bool) (int64, error) {
	for ; short > 0 && len(s.oldest) > 0; s.oldest = s.oldest[1:] {
		k := s.oldest[0]
		if keep[k.name] || s.pins[k.name] || outdated(k) {
			continue
		}
		if err := s.deleteLocked(k.sub, k.name); err != nil {
			return short, err
		}
		short -= k.size + k.pending
	}
	return short, nil
}

// usedSince reports whether a file may have been used or deleted since it was listed.
func (s *Store) usedSince(k storedFile) bool {
	info, err := os.Stat(s.path(k.sub, k.name))
	return err != nil || k.sub == "parts" || !info.ModTime().Equal(k.used)
}
