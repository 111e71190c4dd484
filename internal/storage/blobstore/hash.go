package blobstore

import (
	"context"
	"errors"
	"os"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// HashFiles returns the hash and length of some files of this machine, as digest.Of knows or computes them, on all cores.
// progress is as in Pack. The receiver of an upload hashes what arrives, so a wrong hash ends Send with the status Aborted.
func HashFiles(ctx context.Context, paths []string, progress func(done, all int64)) ([]File, error) {
	sizes, all := make([]int64, len(paths)), int64(0)
	for i, path := range paths {
		info, err := os.Stat(path)
		if err = errors.Join(err, context.Cause(ctx)); err != nil {
			return nil, err
		}
		sizes[i] = info.Size()
		all += info.Size()
	}

	var mu sync.Mutex // guards done and all, and keeps the calls of progress in order
	done := int64(0)
	files := make([]File, len(paths))
	err := digest.Each(ctx, len(paths), 0, func(ctx context.Context, i int) error {
		unread := sizes[i]
		d, err := digest.OfPath(ctx, os.Open, paths[i], func(n int) {
			mu.Lock()
			defer mu.Unlock()
			unread -= int64(n)
			done += int64(n)
			progress(done, max(done, all)) // a file may grow meanwhile
		})
		files[i] = File{d.SHA256, d.Size}

		mu.Lock()
		defer mu.Unlock()
		all -= max(unread, 0)
		return err
	})
	return files, err
}

// hashFile hashes the file at a path, whatever is known of it.
func hashFile(ctx context.Context, path string) (digest.Sum, error) {
	d, err := digest.OfPath(digest.Reread(ctx), os.Open, path, nil)
	return d.Sum, err
}
