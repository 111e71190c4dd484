package filestore

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// batchLease is the prefix of the leases that protect a job's uploaded batches from deletion until they are committed.
// The job's id follows it. Each id may hold only maxLeases leases, so without the prefix, batches would displace the
// leases of the job's checkpoints.
const batchLease = "batches:"

// StoreBatches stores a file of training batches that a job's client has sent, and replicates it to a quorum. The
// caller must then record the file in Raft. If f has no hash, the content is verified against crc, its CRC-32C.
func (s *Store) StoreBatches(ctx context.Context, job string, f blobstore.File, crc uint32, content io.Reader) (_ cluster.Blob, err error) {
	if s.conf.Limit < 0 {
		return cluster.Blob{}, fmt.Errorf("%w: coordinator %s accepts no uploads; its operator can allow them with --sent-data", cluster.ErrPhase, s.conf.ID)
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

// putUnnamed stores a file whose hash is not known in advance, and protects the file from eviction.
func (s *Store) putUnnamed(ctx context.Context, lease string, size int64, crc uint32, content io.Reader) (blobstore.File, error) {
	f, release, err := s.Blobs.PutUnnamed(ctx, size, crc, content)
	defer release()
	if err != nil {
		return f, err
	}
	return f, s.outputs.pin(lease, f, []blobstore.File{f})
}

// putSent stores a file that a user has sent. It reads and verifies the content even if the store already has the file,
// because knowing a file's hash must not be enough to gain access to the file.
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

// ReadBatch writes the given lanes (fixed slices) of one step's batch, in the format of batchfile.CopyLanes.
//
// It returns cluster.ErrPhase if the batch is no longer buffered, and cluster.ErrInvalid if the client has sent a
// malformed file. After any other error, the caller should retry.
func (s *Store) ReadBatch(ctx context.Context, to io.Writer, j *cluster.Job, step int64, lanes batchfile.Lanes) error {
	shard := j.Feed.Shard(step)
	if shard == nil {
		return fmt.Errorf("%w: a worker asked for a training batch from the client's data loader, but the coordinators no longer have it",
			cluster.ErrPhase)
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
	defer file.Close() // Ignore the error, because the file was only read.

	index := int(step - shard.First)
	damage := batchfile.CopyLanes(to, file, index, lanes)
	if !errors.Is(damage, batchfile.ErrDamaged) {
		return damage
	}

	// The batch is damaged. Verify the whole file to find out whether the disk or the client is at fault. OpenFile
	// deletes a damaged copy, which must happen even if the worker has disconnected.
	intact, err := s.Blobs.OpenFile(context.WithoutCancel(ctx), f)
	if err != nil {
		return damage
	}
	defer intact.Close()
	if errors.Is(batchfile.CopyLanes(io.Discard, intact, index, lanes), batchfile.ErrDamaged) {
		return fmt.Errorf("%w: the job's client has uploaded a file that does not hold valid batches", cluster.ErrInvalid)
	}
	return damage
}
