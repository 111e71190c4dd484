package blobstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// shardScheme is the prefix of the id of a shard list. An id with this prefix is not a valid data root, so a job cannot
// refer to it directly.
const shardScheme = "shards:"

// PutShards adds the shards of a prepared dataset to the store, and returns the id of their list. Each name is a
// shard's SHA-256, and the path function returns the local file that holds the shard. That file must never change,
// because the store may hard-link it. The shards are protected from eviction until release is called. The list
// also names the given shards that workers keep.
func (s *Store) PutShards(ctx context.Context, names []string, path func(name string) string, kept ...KeptShard) (id string, release func(), err error) {
	l := &List{Root: "/", Kept: kept}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		info, err := os.Stat(path(name))
		if err != nil {
			return "", nil, err
		}
		l.Files = append(l.Files, Entry{"/" + name, File{name, info.Size()}})
	}
	files := l.files()
	text, id, err := l.encode()
	if err != nil {
		return "", nil, err
	}
	list, _ := ListFile(id) // This cannot fail, because encode has just produced the id.
	// Hold the list too, because a deleted job may have had an identical list that is now being removed.
	release = s.Hold(append(files, list)...)
	if err = s.AdoptAll(ctx, files, path); err == nil {
		err = s.Put(ctx, list, bytes.NewReader(text))
	}
	if err != nil {
		release()
		return "", nil, err
	}
	return shardScheme + strings.TrimPrefix(id, scheme), release, nil
}

// AdoptAll adds local files to the store if it lacks them. It hard-links each file where possible, which needs no disk
// space, and copies it otherwise. The caller must protect the files with Hold.
func (s *Store) AdoptAll(ctx context.Context, files []File, path func(name string) string) error {
	missing := s.Missing(files)
	if err := s.makeRoomForLinks(missing); err != nil {
		return err
	}

	var g errgroup.Group
	var done atomic.Int64
	g.SetLimit(maxSyncs)
	for _, f := range missing {
		g.Go(func() error {
			if ctx.Err() == nil && s.link(ctx, f, path(f.SHA256)) == nil {
				progress.Report(ctx, "storing shards", done.Add(1), int64(len(missing)))
			}
			return ctx.Err()
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return errors.Join(s.CopyAll(ctx, s.Missing(missing), path), s.syncNames())
}

// makeRoomForLinks evicts files until the given files fit into the store's limit. They will be hard-linked, so they
// need no additional disk space.
func (s *Store) makeRoomForLinks(files []File) error {
	var size int64
	for _, f := range files {
		size += f.Size
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if size == 0 || s.fitsLocked(size) {
		return nil
	}
	return s.evictLocked(0, size, s.keep())
}

// CopyAll copies local files into the store if it lacks them, and fails with ErrDiffers if one does not match its hash.
// The caller must protect the files with Hold.
func (s *Store) CopyAll(ctx context.Context, files []File, path func(name string) string) error {
	missing, err := s.expect(ctx, files)
	if err != nil {
		return err
	}
	defer s.release(missing)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxSyncs)
	for _, f := range missing {
		g.Go(func() error {
			file, err := atomicfile.Open(path(f.SHA256))
			if err != nil {
				return err
			}
			defer file.Close() // Ignore the error: the file was only read.
			defer progress.Advance(ctx)
			return s.Put(ctx, f, file)
		})
	}
	return g.Wait()
}

// link adds a local file to the store as a hard link, and verifies it. It fails if the file is on another file system.
func (s *Store) link(ctx context.Context, f File, path string) error {
	file, err := os.OpenFile(path, os.O_RDWR, 0) // Windows can only sync a file that is open for writing.
	if err != nil {
		return err
	}
	if err = errors.Join(file.Sync(), file.Close()); err == nil {
		s.mu.Lock()
		if err = os.Link(path, s.path("files", f.SHA256)); err == nil {
			s.set(f.SHA256, f.Size)
		}
		s.mu.Unlock()
	}
	if err == nil {
		err = s.verify(ctx, f)
	}
	if err != nil || !s.HasFile(f) {
		return cmp.Or(err, ErrDiffers)
	}
	defer s.lockFile(f)()
	// Remove any partial copy from an earlier transfer. If that fails, the copy is evicted later.
	_ = os.Remove(s.path("parts", f.SHA256))
	return nil
}

// Hold protects files from eviction until release is called. Files can be held before they arrive.
func (s *Store) Hold(files ...File) (release func()) {
	add := func(n int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, f := range files {
			s.held[f.SHA256] += n
			if s.held[f.SHA256] == 0 {
				delete(s.held, f.SHA256)
			}
		}
	}
	add(1)
	return sync.OnceFunc(func() { add(-1) })
}

// HoldList protects a file list and all files in it from eviction until release is called. It protects nothing if the
// store lacks the list.
func (s *Store) HoldList(id string) (release func()) { return s.Hold(s.withList(id)...) }

// Limit returns the store's size limit in bytes.
func (s *Store) Limit() int64 { return s.limit }

// OpenFile verifies a file, marks it as recently used, and opens it for random access. If the file is damaged, OpenFile
// deletes it and returns os.ErrNotExist.
func (s *Store) OpenFile(ctx context.Context, f File) (*os.File, error) {
	if err := s.verify(ctx, f); err != nil {
		return nil, err
	}
	if len(s.Missing([]File{f})) > 0 {
		return nil, os.ErrNotExist
	}
	return atomicfile.Open(s.path("files", f.SHA256))
}

// FetchShardList reads the shard list with the given id, and returns the file that stores it, and its
// content. If the store lacks the list, FetchShardList asks each machine for it once. It succeeds even if the disk is full.
func (s *Store) FetchShardList(ctx context.Context, id string, from []Source) (list File, l *List, err error) {
	if list, err = ListFile(id); err != nil {
		return list, nil, err
	}
	if l, err = s.list(id); err == nil {
		return list, l, nil
	}
	text, err := Download(ctx, list, from)
	if err != nil {
		return list, nil, err
	}
	l, err = decodeList(text)
	if err != nil {
		return list, nil, err
	}
	// Ignore the error: the list is stored only so that other machines can fetch it from here.
	_ = s.Put(ctx, list, bytes.NewReader(text))
	return list, l, nil
}

// Download returns the content of a file from the first machine that has it.
func Download(ctx context.Context, f File, from []Source) ([]byte, error) {
	var failed fetcher
	content := make([]byte, f.Size)
	for _, s := range from {
		err := s.Read(ctx, f, func(r io.Reader) error {
			_, err := io.ReadFull(r, content)
			return err
		})
		if err == nil || ctx.Err() != nil {
			return content, ctx.Err()
		}
		if !errors.Is(err, ErrAbsent) {
			failed.last = fmt.Errorf("%s: %w", s.Address, err)
		}
	}
	return nil, failed.absent()
}
