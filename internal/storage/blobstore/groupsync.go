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
	err   error
}

// wait returns once a call of flush that had the file has ended.
func (s *groupSync) wait(f *os.File, flush func([]*os.File) error) error {
	s.mu.Lock()
	if s.next == nil {
		s.next = &syncGroup{}
	}
	g := s.next
	g.files = append(g.files, f)
	s.mu.Unlock()

	g.once.Do(func() {
		s.syncing.Lock()
		defer s.syncing.Unlock()

		s.mu.Lock()
		s.next = nil
		s.mu.Unlock()
		g.err = flush(g.files)
	})
	return g.err
}

// syncAll makes some files of one directory durable.
func syncAll(files []*os.File) error {
	if len(files) > maxSyncs && maySyncTogether(files[0]) {
		return syncTogether(files)
	}

	for _, f := range files { // so that one commit of the file system's journal covers all
		startWriteback(f, 0, chunkBytes)
	}
	var g errgroup.Group
	g.SetLimit(maxSyncs)
	for _, f := range files {
		g.Go(f.Sync)
	}
	return g.Wait()
}
