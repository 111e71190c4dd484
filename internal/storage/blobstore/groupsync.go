package blobstore

import (
	"os"
	"sync"

	"golang.org/x/sync/errgroup"
)

// groupSync is a group commit: the files that are written during one sync share the next.
type groupSync struct {
	syncing sync.Mutex // is held while a group is synced

	mu   sync.Mutex // guards next and its files
	next *syncGroup
}

type syncGroup struct {
	files []*os.File
	once  sync.Once
	errs  []error // by file
}

// wait returns once a call of flush that had the file has ended.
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

// syncAll makes some files of one directory durable, and returns the error of each. They may belong to several transfers.
func syncAll(files []*os.File) []error {
	if len(files) > maxSyncs && maySyncTogether(files[0]) {
		if errs, ok := syncTogether(files); ok {
			return errs
		}
	}

	for _, f := range files { // so that one commit of the file system's journal covers all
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
	_ = g.Wait() // the errors are in errs
	return errs
}
