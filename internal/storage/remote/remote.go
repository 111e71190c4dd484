// Package remote downloads the data of jobs from web servers and S3, and uploads files to S3.
//
// An address is a URL that begins with https://, http:// or s3://. Its local copy is stored under a matching path in a
// cache directory, so https://host/digits/train.csv becomes https/host/digits/train.csv. A copy has the same
// modification time and size as its source, and is downloaded again only if either changes.
//
// An interrupted download resumes where it stopped, and transient failures are retried. Credentials in a URL never
// appear in errors or in the path of the copy. Before a download, old copies are evicted under the default limits of
// package cachebudget.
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

// ErrAbsent means that no file exists at a URL.
var ErrAbsent = errors.New("there is no file at this URL")

const (
	// idleTimeout is how long a server may send nothing before a request fails.
	idleTimeout = 30 * time.Second
	// maxDownloads is the maximum number of concurrent downloads.
	maxDownloads = 8
	// lockPoll is the interval between attempts to lock the download directory while another process holds it.
	lockPoll = 200 * time.Millisecond
	// partSuffix is appended to a file's name while its download is incomplete.
	partSuffix = ".part"
)

// Copies is a directory that caches downloaded files.
type Copies struct {
	Dir string
	// Update, if not nil, is called periodically with the number of bytes downloaded and the total known so far. It may
	// be called by several goroutines at once.
	Update func(done, all int64)

	done, all atomic.Int64
	limit     int64 // limit overrides the default cache size in tests.
}

// DefaultDir returns the current user's directory for downloads. If the user has no writable home directory, it returns
// a temporary one.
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
	size    int64     // size is in bytes, or -1 if the server does not report it.
	changed time.Time // changed is the modification time in whole seconds, or zero if the server does not report it.
}

// server reads the files of a web server or of S3.
type server interface {
	// find returns the file at a URL or, if the URL is a directory, all files below it.
	find(ctx context.Context, address string) ([]object, error)
	// open returns a reader of a file's content. The reader starts at the requested offset, or at 0 if the download
	// cannot be resumed. The result begin is the actual starting offset.
	open(ctx context.Context, o object, from int64) (r io.ReadCloser, begin int64, err error)
}

// lock acquires the directory's lock, waiting until no other process is downloading into it.
func (c *Copies) lock(ctx context.Context) (io.Closer, error) {
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return nil, err
	}
	// Downloads may have needed the user's credentials, so close a directory that an earlier release left open to others.
	// Ignore the error, because not every file system supports modes.
	_ = os.Chmod(c.Dir, 0o700)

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

// Get downloads the file at a URL, or all files below it, and returns the local path. It skips files whose copies are
// up to date, and deletes the copies of files that no longer exist on the server.
func (c *Copies) Get(ctx context.Context, address string) (_ string, err error) {
	locked, err := c.lock(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot create the folder for downloaded files: %w", err)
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
	c.markUsed(place)
	if err != nil {
		return "", err
	}
	return place, filepath.WalkDir(place, func(file string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !there[file] {
			err = os.Remove(file)
		}
		return err
	})
}

// update downloads the files whose local copies are missing or outdated. It returns the set of local paths of all the
// given files.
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
			return errorAt(o.address, withRetries(ctx, func() error { return c.copy(ctx, s, o, file) }))
		})
	}
	c.all.Add(size)
	if len(copies) > 0 {
		c.makeRoom(size)
	}
	work, ctx := errgroup.WithContext(ctx)
	work.SetLimit(maxDownloads)
	for _, run := range copies {
		work.Go(func() error { return run(ctx) })
	}
	return there, work.Wait()
}

// copy downloads one file. It writes to a temporary name, and renames the file once it is complete.
func (c *Copies) copy(ctx context.Context, s server, o object, file string) (err error) {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	part := file + partSuffix
	var have int64
	// Resume a partial download only if its modification time matches the source's, which shows that it is the same
	// version.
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
	f, err := os.OpenFile(part, os.O_CREATE|os.O_WRONLY, 0o600)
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
		if err != nil { // Undo the progress count, because the next attempt counts these bytes again.
			c.done.Add(-begin - arrived)
		}
	}()
	if err != nil && context.Cause(ctx) != nil {
		err = context.Cause(ctx)
	}
	// The connection failed rather than the local disk, so a retry may succeed.
	if err != nil && !errors.As(err, new(*fs.PathError)) {
		err = transient{error: err}
	}
	if err = errors.Join(err, f.Close(), os.Chtimes(part, time.Time{}, o.changed)); err != nil {
		return err
	}
	if size := begin + arrived; o.size >= 0 && size != o.size {
		return transient{error: fmt.Errorf("the download has %d bytes, but the server announced %d: %w", size, o.size, io.ErrUnexpectedEOF)}
	}
	return atomicfile.Rename(part, file)
}

func seek(f *os.File, to int64) error {
	_, err := f.Seek(to, io.SeekStart)
	return err
}

// progressReader calls a function with the number of bytes that each Read returns.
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
