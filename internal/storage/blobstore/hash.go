package blobstore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"runtime"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// Hashes returns the hex SHA-256 of some files by their paths, for pathscope.WithHashes. progress is as in Pack.
func Hashes(ctx context.Context, paths []string, progress func(done, all int64)) (map[string]string, error) {
	files, err := hashFiles(ctx, paths, progress)
	if err != nil {
		return nil, err
	}
	sums := make(map[string]string, len(files))
	for i, f := range files {
		sums[paths[i]] = f.SHA256
	}
	return sums, nil
}

// hashFiles returns the hash and length of some files. It reads as many at once as there are
// cores, and none of pathscope.StatedHashes. The receiver verifies those as all others, so a wrong hash ends Send with the status Aborted.
func hashFiles(ctx context.Context, paths []string, progress func(done, all int64)) ([]File, error) {
	stated := pathscope.StatedHashes(ctx)
	files, all := make([]File, len(paths)), int64(0)
	for i, path := range paths {
		info, err := os.Stat(path)
		if err = errors.Join(err, context.Cause(ctx)); err != nil {
			return nil, err
		}
		if sum := stated[path]; isHash(sum) {
			files[i] = File{sum, info.Size()}
		} else {
			all += info.Size()
		}
	}
	var mu sync.Mutex // guards done, and keeps the calls of progress in order
	done := int64(0)
	g, reading := errgroup.WithContext(ctx)
	g.SetLimit(runtime.GOMAXPROCS(0))
	for i, path := range paths {
		if reading.Err() != nil || files[i].SHA256 != "" {
			continue
		}
		g.Go(func() (err error) {
			files[i].SHA256, files[i].Size, err = hashFile(reading, path, func(n int) {
				mu.Lock()
				defer mu.Unlock()
				done += int64(n)
				progress(done, max(done, all)) // a file may grow meanwhile
			})
			return err
		})
	}
	return files, cmp.Or(g.Wait(), context.Cause(ctx)) // it may end between two files
}

// hashFile returns the SHA-256 and the length of a file. It calls read with the number of bytes
// of each part.
func hashFile(ctx context.Context, path string, read func(n int)) (sum string, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return "", 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", 0, err
	}

	h, buffer := sha256.New(), make([]byte, min(info.Size()+512, readBytes))
	for {
		n, err := f.Read(buffer)
		h.Write(buffer[:n])
		size += int64(n)
		read(n)
		switch {
		case errors.Is(err, io.EOF):
			return hex.EncodeToString(h.Sum(nil)), size, nil
		case err != nil || ctx.Err() != nil:
			return "", 0, errors.Join(err, context.Cause(ctx))
		}
	}
}
