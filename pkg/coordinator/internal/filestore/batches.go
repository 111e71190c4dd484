package filestore

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// batchLease precedes the id of a job in the leases of its batches, so that they do not displace those of its checkpoints.
const batchLease = "batches:"

// AppendBatches stores a shard of a fed job, replicates it, and then records it in Raft.
func (s *Store) AppendBatches(ctx context.Context, op *cluster.AppendFeed, content io.Reader) error {
	if s.conf.Limit < 0 {
		return fmt.Errorf("%w: coordinator %s accepts no uploads (flag --sent-data)", cluster.ErrPhase, s.conf.ID)
	}

	f := blobstore.File(op.Shard.Blob)
	if err := s.outputs.pin(batchLease+op.Job, f, []blobstore.File{f}); err != nil {
		return err
	}
	if err := s.putSent(ctx, f, content); err != nil {
		return err
	}
	if err := s.replicateToVoters(ctx, &pb.ReplicateRequest{JobId: batchLease + op.Job, File: f.Part()}); err != nil {
		return err
	}

	_, err := s.conf.Propose(op)
	return err
}

// putSent stores a file. It reads the content even if the file is here, because knowing a hash gives no right to a file.
func (s *Store) putSent(ctx context.Context, f blobstore.File, content io.Reader) error {
	rest := &io.LimitedReader{R: content, N: f.Size}
	err := s.Blobs.Put(ctx, f, rest)
	if errors.Is(err, blobstore.ErrFull) {
		return fmt.Errorf("%w. %s", err, s.whatToDelete())
	}
	if err != nil || rest.N == 0 {
		return err
	}

	hash, err := datacache.Hash(ctx, rest)
	if err == nil && hash != f.SHA256 {
		return blobstore.ErrDiffers
	}
	return err
}

// ReadBatch writes some lanes of a step, as batchfile.CopyLanes does. The error is cluster.ErrPhase if the job lacks the
// batch, and cluster.ErrInvalid if its client has sent something else. Any other error is worth another attempt.
func (s *Store) ReadBatch(ctx context.Context, to io.Writer, j *cluster.Job, step int64, firsts []uint32) error {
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
	damage := batchfile.CopyLanes(to, file, index, firsts, j.Lanes)
	if !errors.Is(damage, batchfile.ErrDamaged) {
		return damage
	}

	intact, err := s.Blobs.OpenFile(context.WithoutCancel(ctx), f) // drops a damaged copy, also if the worker has hung up
	if err != nil {
		return damage
	}
	defer intact.Close()
	if errors.Is(batchfile.CopyLanes(io.Discard, intact, index, firsts, j.Lanes), batchfile.ErrDamaged) {
		return fmt.Errorf("%w: the job's client has sent a shard that does not hold batches", cluster.ErrInvalid)
	}
	return damage
}
