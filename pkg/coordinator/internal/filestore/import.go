package filestore

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

// PathIn returns the path at which the coordinator with the given data directory stores a file.
func PathIn(dataDir, hash string) string {
	return filepath.Join(dataDir, "sent", "files", filepath.Base(hash))
}

// Import adds files from the data directory of another coordinator to this store, and verifies them. They are then
// kept until a job refers to them, or for leaseTime.
func (s *Store) Import(ctx context.Context, dataDir string, blobs []cluster.Blob) error {
	var files []blobstore.File
	for _, b := range blobs {
		if err := s.outputs.pinUnreferenced(blobstore.File(b)); err != nil {
			return err
		}
		files = append(files, blobstore.File(b))
	}
	return s.Blobs.AdoptAll(ctx, files, func(hash string) string { return PathIn(dataDir, hash) })
}

// ImportCheckpoint is like Import, for the checkpoint at path, which another job continues. Workers accept only the
// checkpoints of their own job, so it stores and returns a copy that has the given digest of that job.
func (s *Store) ImportCheckpoint(ctx context.Context, path string, size int64, job string) (cluster.Blob, error) {
	file, err := os.Open(path)
	if err != nil {
		return cluster.Blob{}, err
	}
	defer file.Close() // Ignore the error: the file was only read.

	content, hash, err := checkpoint.Relabel(io.NewSectionReader(file, 0, size), job)
	copied := blobstore.File{SHA256: hash, Size: size}
	if err == nil {
		err = s.outputs.pinUnreferenced(copied)
	}
	if err == nil {
		err = s.Blobs.Put(ctx, copied, content)
	}
	return cluster.Blob(copied), err
}

// DisposableIn returns the paths in a stopped coordinator's data directory that hold uploads, shards and partial files.
// It leaves out the pinned files, and those whose hashes are in keep.
func DisposableIn(dataDir string, keep map[string]bool) (paths []string) {
	store := filepath.Join(dataDir, "sent")
	for _, dir := range []string{filepath.Join(store, "files"), filepath.Join(store, "parts"), filepath.Join(store, "trees"), filepath.Join(dataDir, "prepared")} {
		entries, _ := os.ReadDir(dir) // Ignore the error: what cannot be listed is kept.
		for _, e := range entries {
			if _, err := os.Lstat(filepath.Join(store, "pins", e.Name())); os.IsNotExist(err) && !keep[e.Name()] {
				paths = append(paths, filepath.Join(dir, e.Name()))
			}
		}
	}
	return paths
}

// pinUnreferenced pins a file whose job does not exist yet.
func (o *outputs) pinUnreferenced(f blobstore.File) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.leases[lease{hash: f.SHA256}] = leased{since: time.Now()}
	return o.Blobs.Pin(f)
}

// BeforeCollect sets a function that is called about once a second, before the store deletes the files that no job
// needs any more. If the function fails, nothing is deleted. BeforeCollect must be called before Run.
func (s *Store) BeforeCollect(f func() error) { s.outputs.beforeCollect = f }
