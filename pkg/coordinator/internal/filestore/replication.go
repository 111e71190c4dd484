package filestore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// replicateTimeout limits one attempt to replicate files. A transfer that stalls is aborted earlier. The next attempt
// resumes where the previous one stopped.
const replicateTimeout = 6 * time.Hour

// storage implements the gRPC service Storage, which replicates files and records them in Raft. Its handlers Commit and
// MakeRoom run only on the leader.
type storage struct {
	pb.UnimplementedStorageServer
	*Store
}

// Commit makes a checkpoint or model durable: it replicates the file to a quorum, and then records it in Raft.
func (s *storage) Commit(ctx context.Context, r *pb.CommitRequest) (*pb.CommitResponse, error) {
	j, err := s.job(r.JobId)
	if err != nil || j.Phase != cluster.Succeeded {
		j, err = s.state().ByKey(r.JobId)
	}
	if err != nil {
		return nil, s.conf.Status(err)
	}
	op := stored(j, blobstore.FileOf(r.File), fromParts(r.Parts))
	op.Optimizer = r.Optimizer
	if r.Cursor != nil {
		op.Cursor = &cluster.Cursor{Epoch: r.Cursor.Epoch, Step: r.Cursor.Step}
	}
	err = op.Wanted(j)
	if err == nil && op.Parts != nil && j.Phase == cluster.Succeeded && !slices.Equal(*op.Parts, j.ModelParts) {
		err = s.verifyParts(ctx, op)
	}
	if err == nil && op.Cursor != nil {
		err = s.commitCheckpoint(ctx, j, op)
	} else if err == nil {
		err = s.commitBlob(ctx, op)
	}
	return &pb.CommitResponse{}, s.conf.Status(err)
}

// verifyParts checks a model that is stored in parts: pretrained base files, and a delta with the remaining tensors.
// Joined together, the parts must have the model's expected hash.
//
// Parts that are restored from a backup replace any complete copy of the model, which the leader may have fetched from
// a worker during the restore. Without this check, wrong parts could replace an intact model.
func (s *Store) verifyParts(ctx context.Context, op *cluster.Stored) error {
	if err := s.outputs.fetch(ctx, op.Job, blobstore.File(op.Blob), blobstore.FilesOf(toParts(*op.Parts))...); err != nil {
		return err
	}
	model, err := s.joinModel(&cluster.Job{Model: op.Blob, ModelParts: *op.Parts})
	if err == nil {
		defer model.Close()
		_, err = io.Copy(io.Discard, model)
	}
	if err != nil {
		return fmt.Errorf("%w: cannot assemble the job's final model from the pieces that a worker uploaded: %v", cluster.ErrInvalid, err)
	}
	return nil
}

// MakeRoom frees disk space for a job's new checkpoint or model. It first deletes trials that have lost their
// hyperparameter search. It then evicts the job's own older checkpoints, but only if that makes the new file fit.
func (s *storage) MakeRoom(_ context.Context, r *pb.CommitRequest) (*pb.CommitResponse, error) {
	j, err := s.state().ByKey(r.JobId)
	if err != nil {
		return nil, s.conf.Status(err)
	}
	s.outputs.collect()
	short := s.freeRoom(r.GetFile().GetSize())
	var evicted []cluster.Blob
	for _, b := range j.Expendable(r.Cursor == nil) {
		if short > 0 {
			evicted, short = append(evicted, b), short-b.Size
		}
	}
	for _, b := range evicted {
		if short <= 0 && err == nil {
			_, err = s.conf.Propose(&cluster.Lost{Job: j.ID, Blob: b, Evicted: true})
		}
	}
	return &pb.CommitResponse{}, s.conf.Status(err)
}

// Replicate copies the requested files from the other coordinators to this node. If r.RoomBytes is set, it only checks
// that this node has that much free space.
func (s *storage) Replicate(ctx context.Context, r *pb.ReplicateRequest) (_ *pb.ReplicateResponse, err error) {
	ctx = s.copies.counting(ctx)
	switch {
	case r.RoomBytes > 0:
		err = s.checkRoom(ctx, r)
	case r.DataRoot != "":
		if err = s.Fetch(ctx, r.DataRoot, 0); err == nil {
			s.copies.note(r.DataRoot, nil)
		}
	default:
		err = s.outputs.fetch(ctx, r.JobId, blobstore.FileOf(r.File), blobstore.FilesOf(r.Parts)...)
	}
	if errors.Is(err, blobstore.ErrAbsent) {
		return nil, status.Error(codes.NotFound, err.Error())
	}
	return &pb.ReplicateResponse{}, s.conf.Status(err)
}

// stored returns the Raft operation that records f as a file of the job j. parts is empty unless f is stored as several
// files.
func stored(j *cluster.Job, f blobstore.File, parts []cluster.Blob) *cluster.Stored {
	op := &cluster.Stored{Job: j.ID, Key: j.Key, Blob: cluster.Blob(f)}
	if len(parts) > 0 {
		op.Parts = &parts
	}
	return op
}

// commitBlob replicates a file, and then records it in Raft.
func (s *Store) commitBlob(ctx context.Context, op *cluster.Stored) error {
	r := &pb.ReplicateRequest{JobId: op.Job, File: blobstore.File(op.Blob).Part()}
	if op.Parts != nil {
		r.Parts = toParts(*op.Parts)
	}
	if err := s.replicateToVoters(ctx, r); err != nil {
		return err
	}
	_, err := s.conf.Propose(op)
	return err
}

// replicateToVoters replicates files to a quorum of the current voters. It starts over if the set of voters changes in
// the meantime.
func (s *Store) replicateToVoters(ctx context.Context, r *pb.ReplicateRequest) error {
	for group := s.conf.Group.Voters(); ; group = s.conf.Group.Voters() {
		if err := s.replicate(ctx, group, r); err != nil {
			return err
		}
		// If the voters have changed, the nodes that have the files may no longer be a quorum.
		if maps.Equal(group, s.conf.Group.Voters()) {
			return nil
		}
	}
}

// ReplicateUpload returns once a quorum of the coordinators has all files of the upload with the given id. It does
// nothing if the argument is not the id of an upload.
func (s *Store) ReplicateUpload(ctx context.Context, root string) error {
	if !blobstore.IsID(root) {
		return nil
	}
	return s.replicateList(ctx, root)
}

// replicateList returns once a quorum has all files in the file list with the given id. This node must already have
// them.
func (s *Store) replicateList(ctx context.Context, id string) error {
	group := s.conf.Group.Voters()
	if len(group) == 1 {
		return nil
	}
	return s.replicate(ctx, group, &pb.ReplicateRequest{DataRoot: id})
}

// replicate returns once a quorum of the group has received, verified and synced the requested files. The remaining
// members copy them later in the background. The error has the code DataLoss if no member succeeded, and a quorum
// reported that it could not find the files on any machine.
func (s *Store) replicate(ctx context.Context, group raftnode.Peers, r *pb.ReplicateRequest) error {
	_, err := s.findQuorum(ctx, group, r)
	return err
}

// findQuorum is like replicate, but also returns the ids of the members that have fulfilled the request.
func (s *Store) findQuorum(ctx context.Context, group raftnode.Peers, r *pb.ReplicateRequest) (quorum []string, _ error) {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithTimeout(ctx, replicateTimeout)
	defer cancel()
	type answer struct {
		id  string
		err error
	}
	answers := make(chan answer, len(group))
	for id, address := range group {
		calls.Go(func() { answers <- answer{id, s.replicateAt(ctx, id, address, r)} })
	}
	var problems []string
	code, absent := codes.Unavailable, 0
	for range group {
		a := <-answers
		switch status.Code(a.err) {
		case codes.OK:
			quorum = append(quorum, a.id)
			if len(quorum) > len(group)/2 {
				return quorum, nil
			}
			continue
		case codes.NotFound:
			absent++
		case codes.ResourceExhausted:
			code = codes.ResourceExhausted
		}
		problems = append(problems, a.id+": "+status.Convert(a.err).Message())
	}
	if len(quorum) == 0 && absent > len(group)/2 {
		code = codes.DataLoss
	}
	slices.Sort(problems)
	// Add advice on how to free disk space. This node may not have given that advice earlier, because it may have had
	// just enough space itself.
	if code == codes.ResourceExhausted {
		problems[len(problems)-1] += ". " + s.whatToDelete()
	}
	what := "stored the files"
	if r.RoomBytes > 0 {
		what = "enough disk space"
	}
	return nil, status.Errorf(code, "only %d of %d coordinators have %s, which is not a quorum: %s", len(quorum), len(group), what, strings.Join(problems, "; "))
}

func (s *Store) replicateAt(ctx context.Context, id, address string, r *pb.ReplicateRequest) error {
	if id == s.conf.ID {
		// If the request is for the shards that StoreShards has just stored on this node, there is nothing to fetch.
		if r.DataRoot != "" && !blobstore.IsID(r.DataRoot) && s.Blobs.Has(r.DataRoot) {
			return nil
		}
		_, err := (&storage{Store: s}).Replicate(ctx, r)
		return err
	}
	conn, err := s.conf.Dial(address)
	if err == nil {
		_, err = pb.NewStorageClient(conn).Replicate(ctx, r)
	}
	return err
}

func toParts(blobs []cluster.Blob) (parts []*pb.FilePart) {
	for _, b := range blobs {
		parts = append(parts, blobstore.File(b).Part())
	}
	return parts
}

func fromParts(parts []*pb.FilePart) (blobs []cluster.Blob) {
	for _, p := range parts {
		blobs = append(blobs, cluster.Blob(blobstore.FileOf(p)))
	}
	return blobs
}
