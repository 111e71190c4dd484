package blobstore

import (
	"os"
	"sync"

	"golang.org/x/sync/errgroup"
)

// groupSync implements group commit for fsync. All files that are written while one sync is in progress are synced
// together by the next one.
type groupSync struct {
	syncing sync.Mutex // syncing is held while a group of files is being synced.

	mu   sync.Mutex // guards next and its files
	next *syncGroup
}

type syncGroup struct {
	files []*os.File
	once  sync.Once
	errs  []error // errs[i] is the result of syncing files[i].
}

// wait adds a file to the next group, blocks until that group has been synced, and returns the file's sync error. One
// of the group's callers runs flush for all of its files.
func (s *groupSync) wait(f *os.File, flush func([]*os.File) []error) error {
	s.mu.Lock()
	if s.next == nil {
		s.next = &syncGroup{}
	}
	g, index := s.next, len(s.next.files)
	g.files = append(g.files, f)
	s.mu.Unlock()

	g.once.Do(func() {
		s.syncing.Lock()
		defer s.syncing.Unlock()

		s.mu.Lock()
		s.next = nil
		s.mu.Unlock()
		g.errs = flush(g.files)
	})
	return g.errs[index]
}

// syncAll makes files durable, and returns one error for each. The files must be in the same directory, but may belong
// to different transfers.
func syncAll(files []*os.File) []error {
	if len(files) > maxSyncs && maySyncTogether(files[0]) {
		if errs, ok := syncTogether(files); ok {
			return errs
		}
	}

	// Start writing all files first, so that a single commit of the file system's journal covers them all.
	for _, f := range files {
		startWriteback(f, 0, chunkBytes)
	}
	errs := make([]error, len(files))
	var g errgroup.Group
	g.SetLimit(maxSyncs)
	for i, f := range files {
		g.Go(func() error {
			errs[i] = f.Sync()
			return nil
		})
	}
	_ = g.Wait() // The goroutines report their errors through errs.
	return errs
}
