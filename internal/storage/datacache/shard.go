package datacache

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// Source gets shards by name. It is safe for concurrent use.
type Source interface {
	// Open waits until a shard is there and verified. It stays readable until it is closed.
	Open(ctx context.Context, name string) (File, error)
	// Prefetch names shards that will be opened soon, in that order. It does not block.
	Prefetch(names []string)
}

// File is an open shard.
type File interface {
	io.ReaderAt
	io.Closer
}

// ErrChecksum means that the bytes of a shard do not have its name as their SHA-256. Make it again.
var ErrChecksum = errors.New("wrong checksum")

// ShardPath returns the file of a shard. It is never changed, but may be evicted at any time.
func (d Dir) ShardPath(name string) string { return d.path(name + shardSuffix) }

// Open implements Source. It removes a shard that is damaged.
func (d Dir) Open(ctx context.Context, name string) (File, error) {
	f, err := d.OpenUnverified(name)
	if err != nil {
		return nil, err
	}
	return d.Verified(ctx, name, f)
}

// OpenUnverified opens a shard, and marks it as used. Call Verified before it is read.
func (d Dir) OpenUnverified(name string) (*os.File, error) { return d.open(name + shardSuffix) }

// Verified returns the open file of a shard if that is intact. Otherwise it closes the file, and removes a damaged one.
func (d Dir) Verified(ctx context.Context, name string, f *os.File) (File, error) {
	var sum digest.Sum
	info, err := f.Stat()
	if err == nil {
		sum, err = digest.Index(d).Check(name, info.Size()).Read(ctx, io.NewSectionReader(f, 0, info.Size()), info.Size())
	}
	if err == nil && sum.SHA256 == name {
		return f, nil
	}

	_ = f.Close() // opened for reading only
	if err == nil {
		err = errors.Join(fmt.Errorf("%s: %w", f.Name(), ErrChecksum), os.Remove(f.Name()))
	}
	return nil, err
}

// Prefetch implements Source. A directory has nothing to fetch.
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

// DropDamaged reads shards, and reports whether it has removed a damaged one.
func (d Dir) DropDamaged(ctx context.Context, names []string) (dropped bool) {
	for _, name := range names {
		f, err := d.Open(ctx, name)
		if err == nil {
			_ = f.Close() // opened for reading only
		}
		dropped = dropped || errors.Is(err, ErrChecksum)
	}
	return dropped
}

// ShardWriter hashes a shard while it adds it to a cache. Discard it in the end.
type ShardWriter struct {
	hash *digest.Hasher
	file *Temp // nil if it could not be created
	err  error // why the cache will not get the shard
}

// NewShard starts a shard. Call MakeRoom first.
func (d Dir) NewShard() *ShardWriter {
	file, err := d.Create()
	return &ShardWriter{hash: digest.New(), file: file, err: err}
}

// Write never fails, because the name of a shard is needed even if the cache is full. Commit returns the error.
func (w *ShardWriter) Write(p []byte) (int, error) {
	if w.err == nil {
		_, w.err = w.file.Write(p)
	}
	return w.hash.Write(p)
}

// Name returns the checksum of what was written.
func (w *ShardWriter) Name() string { return w.hash.Sum().SHA256 }

// Commit adds the shard. An intact file of its name stays, because a blob store may have a hard link to it.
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
