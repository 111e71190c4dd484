package datacache

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// Source provides a dataset's shards by name. Implementations must be safe for concurrent use.
type Source interface {
	// Open waits until a shard is available and verified, and opens it. The shard stays readable until it is closed.
	Open(ctx context.Context, name string) (File, error)
	// Prefetch is a hint that the given shards will be opened soon, in that order. It does not block.
	Prefetch(names []string)
}

// File is an open shard.
type File interface {
	io.ReaderAt
	io.Closer
}

// ErrChecksum means that a shard's content does not match the SHA-256 in its name. Build the shard again.
var ErrChecksum = errors.New("the cached file is damaged: it has the wrong checksum")

// ShardPath returns the path of a shard's file. The file is never modified, but may be evicted at any time.
func (d Dir) ShardPath(name string) string { return d.path(name + shardSuffix) }

// Open implements Source. It removes a shard that is damaged.
func (d Dir) Open(ctx context.Context, name string) (File, error) {
	f, err := d.OpenUnverified(name)
	if err != nil {
		return nil, err
	}
	return d.Verified(ctx, name, f)
}

// OpenUnverified opens a shard without checking it, and marks it as recently used. Pass the file to Verified before
// reading it.
func (d Dir) OpenUnverified(name string) (*os.File, error) { return d.open(name + shardSuffix) }

// Verified checks that an open shard file has the SHA-256 given by the shard's name, and returns the file if it does.
// Otherwise it closes the file, and also deletes it if the checksum is wrong.
func (d Dir) Verified(ctx context.Context, name string, f *os.File) (File, error) {
	var sum digest.Sum
	info, err := f.Stat()
	if err == nil {
		sum, err = digest.Index(d).Check(name, info.Size()).Read(ctx, io.NewSectionReader(f, 0, info.Size()), info.Size())
	}
	if err == nil && sum.SHA256 == name {
		return f, nil
	}

	_ = f.Close() // Ignore the error: the file was only read.
	if err == nil {
		err = errors.Join(fmt.Errorf("%s: %w", f.Name(), ErrChecksum), os.Remove(f.Name()))
	}
	return nil, err
}

// Prefetch implements Source. It does nothing, because the shards are already local.
func (Dir) Prefetch([]string) {}

// HasShards reports whether the files of all shards exist. It does not read them.
func (d Dir) HasShards(names []string) bool {
	for _, name := range names {
		if _, err := os.Stat(d.ShardPath(name)); err != nil {
			return false
		}
	}
	return d != ""
}

// DropDamaged verifies the given shards and deletes the damaged ones. It reports whether it found any.
func (d Dir) DropDamaged(ctx context.Context, names []string) (dropped bool) {
	for _, name := range names {
		f, err := d.Open(ctx, name)
		if err == nil {
			_ = f.Close() // Ignore the error: the file was only read.
		}
		dropped = dropped || errors.Is(err, ErrChecksum)
	}
	return dropped
}

// ShardWriter writes a new shard to the cache, and computes its SHA-256 at the same time. Always call Discard when
// done, even after Commit.
type ShardWriter struct {
	hash *digest.Hasher
	file *Temp // file is the shard's temporary file, or nil if that could not be created.
	// err is the first error from creating or writing the file. If it is set, the shard is only hashed and not cached.
	err error
}

// NewShard returns a writer for a new shard. Call MakeRoom first.
func (d Dir) NewShard() *ShardWriter {
	file, err := d.Create()
	return &ShardWriter{hash: digest.New(), file: file, err: err}
}

// Write implements io.Writer. It never fails, because the caller needs the shard's hash even if the cache is full.
// Commit returns any write error.
func (w *ShardWriter) Write(p []byte) (int, error) {
	if w.err == nil {
		_, w.err = w.file.Write(p)
	}
	return w.hash.Write(p)
}

// Name returns the shard's name, which is the hex SHA-256 of the bytes written.
func (w *ShardWriter) Name() string { return w.hash.Sum().SHA256 }

// Commit adds the shard to the cache. If an intact copy already exists, Commit keeps that copy, because a blob store
// may have a hard link to it.
func (w *ShardWriter) Commit(ctx context.Context) error {
	if w.file == nil {
		return w.err
	}
	digest.Index(w.file.dir).Note(w.hash.Sum())

	if f, err := w.file.dir.Open(ctx, w.Name()); err == nil {
		return f.Close()
	}
	if w.err != nil {
		return w.err
	}
	return w.file.rename(w.Name() + shardSuffix)
}

// Discard removes the file, unless it was committed.
func (w *ShardWriter) Discard() {
	if w.file != nil {
		w.file.Discard()
	}
}
