package coordinator

import (
	"cmp"
	"context"
	"errors"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// uploads implements the Uploads service. It runs on the leader.
type uploads struct {
	pb.UnimplementedUploadsServer
	c *Coordinator
}

// CheckRoom reserves the room of an upload, or refuses one that would not fit.
func (s *uploads) CheckRoom(ctx context.Context, r *pb.SubmitRequest) (_ *pb.CheckRoomResponse, err error) {
	defer func() { s.c.noteRefusal(ctx, r, err) }()
	id, err := s.c.ownList(ctx, r)
	if err != nil {
		return nil, jobcheck.Refusal(err)
	}
	return s.c.admitUpload(ctx, r, id, r.Detach)
}

// admitUpload is CheckRoom for the list with an id. If its client announces it, it gets a submission.
func (c *Coordinator) admitUpload(ctx context.Context, r *pb.SubmitRequest, id string, announced bool) (_ *pb.CheckRoomResponse, err error) {
	l := c.leading.Load()
	announced = announced && l != nil
	if announced {
		l.dropPredecessorsOf(ctx, r) // they may keep the room that it needs
	}

	answer := &pb.CheckRoomResponse{}
	err = c.files.AdmitUpload(ctx, id, func() error {
		if err := c.files.CheckUploadRoom(ctx, id, func(some, whole *blobstore.List) int64 { return c.intake.ShardBytes(ctx, r, some, whole) }); err != nil {
			return jobcheck.Refusal(err)
		}

		mayCount := r.Upload == nil && len(r.JobYaml) > 0 && r.TableBytes == 0 // other clients read no tables
		answer.Ample = mayCount && c.files.HasAmpleRoom(ctx, id)
		if announced {
			_, err = l.putUploading(ctx, r, id)
		}
		return err
	})
	if err != nil {
		return nil, c.toStatus(err)
	}
	return answer, nil
}

// ownList returns the id of the list of the caller's upload.
func (c *Coordinator) ownList(ctx context.Context, r *pb.SubmitRequest) (string, error) {
	if r.Upload != nil {
		return c.files.PutList(ctx, cmp.Or(r.Upload.Root, "/"), r.Upload)
	}
	return r.DataRoot, c.files.CheckOwnList(ctx, r.DataRoot)
}

// admitHere is an interceptor for a follower that takes the files of an upload without a submission: only it sees them arrive.
func (c *Coordinator) admitHere(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	answer, err := handler(ctx, req)
	if r, ok := req.(*pb.SubmitRequest); ok && err == nil && info.FullMethod == pb.Uploads_CheckRoom_FullMethodName && c.leading.Load() == nil {
		if id, err := c.ownList(ctx, r); err == nil && !(r.Detach && c.fsm.Clone().Writes(submissionsVersion)) {
			c.files.Blobs.Admit(id)
		}
	}
	return answer, err
}

// Describe finds the splits of the caller's upload.
func (s *uploads) Describe(ctx context.Context, r *pb.DescribeUploadRequest) (*pb.DescribeUploadResponse, error) {
	if r.Upload.GetRoot() != "" {
		return nil, jobcheck.Refusal(errors.New("upload.root must be empty: give the paths as the job should name them"))
	}
	id, err := s.c.files.PutList(ctx, "/", r.Upload)
	if err == nil {
		err = s.c.files.FetchOwn(ctx, id)
	}
	if err != nil {
		return nil, jobcheck.Refusal(err)
	}
	tree, err := s.c.files.Blobs.Open(ctx, id)
	if err != nil {
		return nil, jobcheck.Refusal(filestore.Evicted(err))
	}
	defer tree.Close() // the next start removes what is left

	r.Upload = nil // it may list millions of files
	defer s.c.files.Preparing()()
	found, err := s.c.intake.Describe(ctx, intake.Request{Describe: r, Files: intake.Files{Tree: tree.Dir(), List: tree.List},
		Cache: s.c.conf.preparedDir(), Threads: s.c.conf.Threads})
	if err != nil && s.c.files.Blobs.VerifyList(ctx, id) {
		return nil, jobcheck.Refusal(filestore.ErrDamaged)
	}
	if err != nil {
		return nil, jobcheck.Refusal(errors.New(tree.Local(err.Error())))
	}
	return found, nil
}
