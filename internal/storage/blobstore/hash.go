package blobstore

import (
	"context"
	"os"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// HashFiles returns the SHA-256 and size of each local file. It uses cached digests where possible, and hashes the
// remaining files in parallel. It calls progress with the number of bytes hashed so far and the total to hash.
//
// A stale cached digest cannot corrupt an upload: the receiver hashes what arrives, and fails the Send RPC with the
// status Aborted.
func HashFiles(ctx context.Context, paths []string, progress func(done, all int64)) ([]File, error) {
	files, known := make([]File, len(paths)), make([]bool, len(paths))
	err := digest.Each(ctx, len(paths), 0, func(ctx context.Context, i int) error {
		info, err := os.Stat(paths[i])
		if err != nil {
			return err
		}
		d, ok := digest.Known(ctx, paths[i], info)
		files[i], known[i] = File{d.SHA256, info.Size()}, ok
		return nil
	})
	if err != nil {
		return nil, err
	}

	all := int64(0)
	for i, f := range files {
		if !known[i] {
			all += f.Size
		}
	}

	var mu sync.Mutex // guards done, and keeps the calls of progress in order
	done := int64(0)
	err = digest.Each(ctx, len(paths), 0, func(ctx context.Context, i int) error {
		if known[i] {
			return nil
		}
		d, err := digest.OfPath(ctx, os.Open, paths[i], func(n int) {
			mu.Lock()
			defer mu.Unlock()
			done += int64(n)
			progress(done, max(done, all)) // The total may be too low if a file grows while it is hashed.
		})
		files[i] = File{d.SHA256, d.Size}
		return err
	})
	return files, err
}

// hashFile reads and hashes the file at path, ignoring any cached digest.
func hashFile(ctx context.Context, path string) (digest.Sum, error) {
	d, err := digest.OfPath(digest.Reread(ctx), os.Open, path, nil)
	return d.Sum, err
}
