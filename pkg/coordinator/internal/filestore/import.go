package filestore

import (
	"context"
	"path/filepath"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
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
