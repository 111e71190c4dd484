package filestore

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// batchLease precedes the id of a job in the leases of its batches, so that they do not displace those of its checkpoints.
const batchLease = "batches:"

// StoreBatches stores a shard of a fed job, and replicates it. The caller then records it in Raft.
// If f has no hash, crc is the CRC-32C of the content.
func (s *Store) StoreBatches(ctx context.Context, job string, f blobstore.File, crc uint32, content io.Reader) (_ cluster.Blob, err error) {
	if s.conf.Limit < 0 {
		return cluster.Blob{}, fmt.Errorf("%w: coordinator %s accepts no uploads (flag --sent-data)", cluster.ErrPhase, s.conf.ID)
	}

	if f.SHA256 == "" {
		f, err = s.putUnnamed(ctx, batchLease+job, f.Size, crc, content)
	} else if err = s.outputs.pin(batchLease+job, f, []blobstore.File{f}); err == nil {
		err = s.putSent(ctx, f, content)
	}
	if errors.Is(err, blobstore.ErrFull) {
		err = fmt.Errorf("%w. %s", err, s.whatToDelete())
	}
	if err != nil {
		return cluster.Blob{}, err
	}
	return cluster.Blob(f), s.replicateToVoters(ctx, &pb.ReplicateRequest{JobId: batchLease + job, File: f.Part()})
}

// putUnnamed stores a file whose hash is not known yet, and pins it.
func (s *Store) putUnnamed(ctx context.Context, lease string, size int64, crc uint32, content io.Reader) (blobstore.File, error) {
	f, release, err := s.Blobs.PutUnnamed(ctx, size, crc, content)
	defer release()
	if err != nil {
		return f, err
	}
	return f, s.outputs.pin(lease, f, []blobstore.File{f})
}

// putSent stores a file. It reads the content even if the file is here, because knowing a hash gives no right to a file.
func (s *Store) putSent(ctx context.Context, f blobstore.File, content io.Reader) error {
	rest := &io.LimitedReader{R: content, N: f.Size}
	err := s.Blobs.Put(ctx, f, rest)
	if err != nil || rest.N == 0 {
		return err
	}

	sum, err := digest.New().Read(ctx, rest, rest.N)
	if err == nil && sum.SHA256 != f.SHA256 {
		return blobstore.ErrDiffers
	}
	return err
}

// ReadBatch writes some lanes of a step, as batchfile.CopyLanes does. The error is cluster.ErrPhase if the job lacks the
// batch, and cluster.ErrInvalid if its client has sent something else. Any other error is worth another attempt.
func (s *Store) ReadBatch(ctx context.Context, to io.Writer, j *cluster.Job, step int64, lanes batchfile.Lanes) error {
	shard := j.Feed.Shard(step)
	if shard == nil {
		return fmt.Errorf("%w: the coordinators no longer have the batch", cluster.ErrPhase)
	}

	f := blobstore.File(shard.Blob)
	if !s.Blobs.HasFile(f) {
		if err := s.outputs.copy(ctx, j, shard.Blob); err != nil {
			return err
		}
	}
	file, err := s.Blobs.OpenUnverified(f)
	if err != nil {
		return err
	}
	defer file.Close() // it was only read

	index := int(step - shard.First)
	damage := batchfile.CopyLanes(to, file, index, lanes)
	if !errors.Is(damage, batchfile.ErrDamaged) {
		return damage
	}

	intact, err := s.Blobs.OpenFile(context.WithoutCancel(ctx), f) // drops a damaged copy, also if the worker has hung up
	if err != nil {
		return damage
	}
	defer intact.Close()
	if errors.Is(batchfile.CopyLanes(io.Discard, intact, index, lanes), batchfile.ErrDamaged) {
		return fmt.Errorf("%w: the job's client has sent a shard that does not hold batches", cluster.ErrInvalid)
	}
	return damage
}
