package submissions

import (
	"cmp"
	"context"
	"errors"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// uploadsServer implements the Uploads service. Its handlers run only on the leader.
type uploadsServer struct {
	pb.UnimplementedUploadsServer
	*Service
}

// CheckRoom reserves disk space for an upload, and rejects the upload if it does not fit.
func (s *uploadsServer) CheckRoom(ctx context.Context, r *pb.SubmitRequest) (_ *pb.CheckRoomResponse, err error) {
	defer func() { s.noteRefusal(ctx, r, err) }()
	id, err := s.ownList(ctx, r)
	if err != nil {
		return nil, jobcheck.Refusal(err)
	}
	return s.admitUpload(ctx, r, id, r.Detach)
}

// admitUpload reserves disk space for the upload whose file list has the given id. If announced is true, meaning that
// the client sends heartbeats during the upload, admitUpload also stores a submission so that the job is listed.
func (s *Service) admitUpload(ctx context.Context, r *pb.SubmitRequest, id string, announced bool) (_ *pb.CheckRoomResponse, err error) {
	m := s.Leading()
	announced = announced && m != nil
	if announced {
		// Abandoned uploads of the same job may be holding the disk space that this upload needs.
		m.dropPredecessorsOf(ctx, r)
	}

	if s.Siblings != nil {
		files, _ := s.Files.Blobs.Files(id) // Ignore the error, because the check below reports it.
		s.Siblings.ShareBases(ctx, files)
	}

	answer := &pb.CheckRoomResponse{}
	var refusal error
	err = s.Files.AdmitUpload(ctx, id, func() error {
		refusal = s.Files.CheckUploadRoom(ctx, id, func(some, whole *blobstore.List) int64 { return s.Intake.ShardBytes(ctx, r, some, whole) })
		if refusal != nil {
			return refusal
		}

		// Some clients read their tables to estimate the size of the prepared data. They can skip that if the response
		// reports ample disk space. Compute Ample only for these clients: they send a job file and a stored file list,
		// and have no estimate yet.
		mayCount := r.Upload == nil && len(r.JobYaml) > 0 && r.TableBytes == 0
		answer.Ample = mayCount && s.Files.HasAmpleRoom(ctx, id)
		if announced {
			_, err = m.putUploading(ctx, r, id)
		}
		return err
	})
	if refusal != nil {
		return nil, jobcheck.Refusal(s.Files.HandOverIfShort(refusal))
	}
	if err != nil {
		return nil, s.Status(err)
	}
	return answer, nil
}

// ownList returns the id of the file list that describes the calling user's upload. If the request contains the list
// itself, ownList stores it first.
func (s *Service) ownList(ctx context.Context, r *pb.SubmitRequest) (string, error) {
	if r.Upload != nil {
		return s.Files.PutList(ctx, cmp.Or(r.Upload.Root, "/"), r.Upload)
	}
	return r.DataRoot, s.Files.CheckOwnList(ctx, r.DataRoot)
}

// AdmitOnFollower is a gRPC interceptor for CheckRoom requests that a follower forwards. Once the leader has accepted
// the request, the follower reserves disk space for the upload too.
//
// This is needed only for uploads without a submission in the replicated state. Their files go to this follower, and no
// other node sees them arrive.
func (s *Service) AdmitOnFollower(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	answer, err := handler(ctx, req)
	if r, ok := req.(*pb.SubmitRequest); ok && err == nil && info.FullMethod == pb.Uploads_CheckRoom_FullMethodName && s.Leading() == nil {
		if id, err := s.ownList(ctx, r); err == nil && !(r.Detach && s.State.Clone().Writes(LogVersion)) {
			s.Files.Blobs.Admit(id)
		}
	}
	return answer, err
}

// Describe inspects the calling user's uploaded files, and returns the dataset splits that it finds in them.
func (s *uploadsServer) Describe(ctx context.Context, r *pb.DescribeUploadRequest) (*pb.DescribeUploadResponse, error) {
	if r.Upload.GetRoot() != "" {
		return nil, jobcheck.Refusal(errors.New("upload.root must be empty: give each file's path as it should appear in the job file"))
	}
	id, err := s.Files.PutList(ctx, "/", r.Upload)
	if err == nil {
		err = s.Files.FetchOwn(ctx, id)
	}
	if err != nil {
		return nil, jobcheck.Refusal(err)
	}
	tree, err := s.Files.Blobs.Open(ctx, id)
	if err != nil {
		return nil, jobcheck.Refusal(filestore.Evicted(err))
	}
	defer tree.Close() // Ignore the error: any leftover files are removed when the coordinator next starts.

	var d *intake.Downloader
	if s.Checker.DownloadModels {
		if ctx, d, err = intake.NewDownloader(ctx, s.Files.Blobs, s.Log.With(zap.String("user", auth.UserOf(ctx).Name))); err != nil {
			return nil, s.Status(err)
		}
		defer d.Close()
	}

	r.Upload = nil // Do not pass the file list to the child process, because it may have millions of entries.
	defer s.Files.Preparing()()
	found, err := s.Intake.Describe(ctx, intake.Request{Describe: r, Files: intake.Files{Tree: tree.Dir(), List: tree.List},
		Cache: s.Checker.Cache, Threads: s.Checker.Threads})
	// Without its model, the same request could get a different answer, such as a corpus instead of texts with classes.
	if d != nil && d.Fault() != nil {
		return nil, jobcheck.Refusal(d.Fault())
	}
	if err != nil && s.Files.Blobs.VerifyList(ctx, id) {
		return nil, jobcheck.Refusal(filestore.ErrDamaged)
	}
	if err != nil {
		return nil, jobcheck.Refusal(errors.New(tree.Local(err.Error())))
	}
	return found, nil
}
