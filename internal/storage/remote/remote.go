// Package remote copies the data of jobs from web servers and S3 to this machine, and writes
// files to S3.
//
// An address is a path that begins with https://, http:// or s3://. Its copy lies in a folder
// at the same path, so https://host/digits/train.csv becomes https/host/digits/train.csv there.
// A copy has the time and size of its source. As long as these are the same, nothing is copied
// again. What has arrived of a file before a transfer broke is kept, and the next one continues
// there. Transient failures are retried. The credentials in a URL appear neither in errors nor in
// the path of its copy. Before a copy is made, old ones are evicted as package cachebudget does by default.
package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/internal/storage/tempcache"
)

// ErrAbsent means that nothing is at an address.
var ErrAbsent = errors.New("there is nothing at this address")

const (
	// idleTimeout bounds the time in which a server sends nothing.
	idleTimeout = 30 * time.Second
	// maxDownloads is the number of files that are copied at the same time.
	maxDownloads = 8
	// lockPoll is the pause after another process was found at work.
	lockPoll = 200 * time.Millisecond
	// partSuffix ends the name of a copy that is not complete.
	partSuffix = ".part"
)

// Copies is a folder with copies of remote files.
type Copies struct {
	Dir string
	// Update is called from time to time with the bytes copied so far, and with all that are
	// known to come. It may be called by several goroutines at once.
	Update func(done, all int64)

	done, all atomic.Int64
	limit     int64 // replaces the default budget in tests
}

// DefaultDir returns the folder for the copies of this user. It is a temporary one if the user has no writable home.
func DefaultDir() (string, error) {
	cache, err := os.UserCacheDir()
	if dir := filepath.Join(cache, "lockstep", "data"); err == nil && tempcache.Writable(dir) {
		return dir, nil
	}
	return tempcache.Dir("data")
}

// object is a file on a server.
type object struct {
	address string
	size    int64     // -1 if the server does not say
	changed time.Time // in seconds; zero if the server does not say
}

// server reads the files of a web server or of S3.
type server interface {
	// find returns the file at an address, or those below it.
	find(ctx context.Context, address string) ([]object, error)
	// open returns the content of a file from a byte on, or from the beginning: it says which.
	open(ctx context.Context, o object, from int64) (r io.ReadCloser, begin int64, err error)
}

// lock waits until no other process copies to the folder.
func (c *Copies) lock(ctx context.Context) (io.Closer, error) {
	if err := os.MkdirAll(c.Dir, 0o755); err != nil {
		return nil, err
	}
	for {
		lock, err := filelock.TryLock(filepath.Join(c.Dir, "lock"))
		if !errors.Is(err, filelock.ErrLocked) {
			return lock, err
		}
		select {
		case <-time.After(lockPoll):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Get copies the file at an address, or the files below it, unless the copies are as new as
// their sources. Copies of files that are no longer there are removed. It returns the path of
// the copy.
func (c *Copies) Get(ctx context.Context, address string) (_ string, err error) {
	locked, err := c.lock(ctx)
	if err != nil {
		return "", fmt.Errorf("folder for copies of remote files: %w", err)
	}
	defer func() { err = errors.Join(err, locked.Close()) }()
	place, err := c.Place(address)
	if err != nil {
		return "", err
	}
	s, err := serverOf(ctx, address)
	if err != nil {
		return "", errorAt(address, err)
	}
	files, err := s.find(ctx, address)
	if err != nil {
		return "", errorAt(address, err)
	}
	c.markUsed(place)
	there, err := c.update(ctx, s, files)
	if c.markUsed(place); err != nil {
		return "", err
	}
	return place, filepath.WalkDir(place, func(file string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !there[file] {
			err = os.Remove(file)
		}
		return err
	})
}

// update copies those of some files that have changed, and returns the paths of all copies.
func (c *Copies) update(ctx context.Context, s server, files []object) (there map[string]bool, err error) {
	there = map[string]bool{}
	var copies []func(context.Context) error
	var size int64
	for _, o := range files {
		file, err := c.Place(o.address)
		if err != nil {
			return nil, err
		}
		there[file] = true
		if have, err := os.Stat(file); err == nil && have.Size() == o.size && have.ModTime().Equal(o.changed) && !o.changed.IsZero() {
			continue
		}
		size += max(o.size, 0)
		copies = append(copies, func(ctx context.Context) error {
			return errorAt(o.address, persist(ctx, func() error { return c.copy(ctx, s, o, file) }))
		})
	}
	if c.all.Add(size); len(copies) > 0 {
		c.makeRoom(size)
	}
	work, ctx := errgroup.WithContext(ctx)
	work.SetLimit(maxDownloads)
	for _, run := range copies {
		work.Go(func() error { return run(ctx) })
	}
	return there, work.Wait()
}

// copy brings one file. Until it is complete, it has another name.
func (c *Copies) copy(ctx context.Context, s server, o object, file string) (err error) {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	part := file + partSuffix
	var have int64
	// A part belongs to the source that has its time.
	if info, err := os.Stat(part); err == nil && info.ModTime().Equal(o.changed) && info.Size() < o.size {
		have = info.Size()
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	quiet := time.AfterFunc(idleTimeout, func() { cancel(fmt.Errorf("the server sent nothing for %s", idleTimeout)) })
	defer quiet.Stop()
	r, begin, err := s.open(ctx, o, have)
	if err != nil {
		return errors.Join(context.Cause(ctx), err)
	}
	defer r.Close()
	f, err := os.OpenFile(part, os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Truncate(begin), seek(f, begin)); err != nil {
		return errors.Join(err, f.Close())
	}
	c.done.Add(begin)
	arrived, err := io.Copy(f, &progressReader{r: r, read: func(n int) {
		quiet.Reset(idleTimeout)
		progress.Advance(ctx)
		done := c.done.Add(int64(n))
		if c.Update != nil {
			c.Update(done, max(done, c.all.Load()))
		}
	}})
	defer func() {
		if err != nil { // the next try counts again
			c.done.Add(-begin - arrived)
		}
	}()
	if err != nil && context.Cause(ctx) != nil {
		err = context.Cause(ctx)
	}
	if err != nil && !errors.As(err, new(*fs.PathError)) { // the connection failed, not the disk
		err = transient{error: err}
	}
	if err = errors.Join(err, f.Close(), os.Chtimes(part, time.Time{}, o.changed)); err != nil {
		return err
	}
	if size := begin + arrived; o.size >= 0 && size != o.size {
		return transient{error: fmt.Errorf("%d bytes arrived, not %d: %w", size, o.size, io.ErrUnexpectedEOF)}
	}
	return atomicfile.Rename(part, file)
}

func seek(f *os.File, to int64) error {
	_, err := f.Seek(to, io.SeekStart)
	return err
}

// progressReader tells how much is read.
type progressReader struct {
	r    io.Reader
	read func(n int)
}

// Read implements io.Reader.
func (m *progressReader) Read(p []byte) (int, error) {
	n, err := m.r.Read(p)
	m.read(n)
	return n, err
}

func serverOf(ctx context.Context, address string) (server, error) {
	if isS3(address) {
		return newBucket(ctx, address)
	}
	return web{}, nil
}
