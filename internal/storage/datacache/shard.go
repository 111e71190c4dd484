package datacache

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"os"
	"runtime"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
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
	f, err := d.open(name + shardSuffix)
	if err != nil {
		return nil, err
	}
	sum, err := Hash(ctx, f)
	if err == nil && sum == name {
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

// Verify reads shards on all cores, and returns an error if one is missing or damaged.
func (d Dir) Verify(ctx context.Context, names []string) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(runtime.GOMAXPROCS(0))
	var begun atomic.Int64
	for _, name := range names {
		g.Go(func() error {
			progress.Report(ctx, "verifying the cached shards", begun.Add(1), int64(len(names)))
			f, err := d.Open(ctx, name)
			if err != nil {
				return err
			}
			return f.Close()
		})
	}
	return g.Wait()
}

// ShardWriter hashes a shard while it adds it to a cache. Discard it in the end.
type ShardWriter struct {
	hash hash.Hash
	crc  uint32
	size int64
	file *Temp // nil if it could not be created
	err  error // why the cache will not get the shard
}

// NewShard starts a shard. Call MakeRoom first.
func (d Dir) NewShard() *ShardWriter {
	file, err := d.Create()
	return &ShardWriter{hash: sha256.New(), file: file, err: err}
}

// Write never fails, because the name of a shard is needed even if the cache is full. Commit returns the error.
func (w *ShardWriter) Write(p []byte) (int, error) {
	if w.err == nil {
		_, w.err = w.file.Write(p)
	}
	w.crc = crc32.Update(w.crc, crc32.MakeTable(crc32.Castagnoli), p)
	w.size += int64(len(p))
	return w.hash.Write(p)
}

// Name returns the checksum of what was written.
func (w *ShardWriter) Name() string { return hex.EncodeToString(w.hash.Sum(nil)) }

// Commit adds the shard. An intact file of its name stays, because a blob store may have a hard link to it.
func (w *ShardWriter) Commit(ctx context.Context) error {
	if w.file == nil {
		return w.err
	}
	if note, ok := ctx.Value(checksumsKey{}).(func(pathscope.Checksum)); ok {
		note(pathscope.Checksum{SHA256: w.Name(), Size: w.size, CRC: w.crc})
	}

	if f, err := w.file.dir.Open(ctx, w.Name()); err == nil {
		return f.Close()
	}
	if w.err != nil {
		return w.err
	}
	return w.file.rename(w.Name() + shardSuffix)
}

type checksumsKey struct{}

// WithChecksums returns a context that collects the checksums of the shards that are committed in it, so that
// a blob store need not hash them again.
func WithChecksums(ctx context.Context) (_ context.Context, collected func() []pathscope.Checksum) {
	var mu sync.Mutex // guards all
	var all []pathscope.Checksum
	ctx = context.WithValue(ctx, checksumsKey{}, func(c pathscope.Checksum) {
		mu.Lock()
		defer mu.Unlock()
		all = append(all, c)
	})
	return ctx, func() []pathscope.Checksum {
		mu.Lock()
		defer mu.Unlock()
		return all
	}
}

// Discard removes the file, unless it was committed.
func (w *ShardWriter) Discard() {
	if w.file != nil {
		w.file.Discard()
	}
}

// Hash returns the hex SHA-256 of all that r gives. It reports progress, and stops when ctx ends.
func Hash(ctx context.Context, r io.Reader) (string, error) {
	size := int64(32 << 10)
	if limited, ok := r.(*io.LimitedReader); ok {
		size = min(size, max(limited.N, 1))
	}

	h, buffer := sha256.New(), make([]byte, size)
	for {
		if err := ctx.Err(); err != nil {
			return "", err
		}
		progress.Advance(ctx)
		n, err := io.CopyBuffer(h, io.LimitReader(r, 4<<20), buffer)
		if n == 0 || err != nil {
			return hex.EncodeToString(h.Sum(nil)), err
		}
	}
}
