package filestore

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// sender determines which stored files the calling user may use without uploading them. An uploaded file may be used
// only by administrators and by the users who have sent it.
//
// The result holds the user's name, and the file lists of the user's own jobs and searches and of all named datasets.
// For administrators and workers it is the zero value, which means no restriction.
func (s *Store) sender(ctx context.Context) blobstore.Sender {
	who := s.conf.User(ctx)
	if who.Role >= secure.Admin || who.Role == secure.Worker { // Without TLS, this is true for every caller.
		return blobstore.Sender{}
	}
	state := s.state()
	var lists []string
	for _, j := range state.Recent() {
		if j.Owner == who.Name && blobstore.IsID(j.DataRoot) {
			lists = append(lists, j.DataRoot)
		}
	}
	for _, h := range state.Searches() {
		if h.Owner == who.Name {
			lists = append(lists, h.Uploads...)
		}
	}
	for _, d := range state.DataSets() {
		for _, v := range d.Versions {
			lists = append(lists, v.Root)
		}
	}
	slices.Sort(lists)
	return blobstore.Sender{Name: who.Name, Lists: slices.Compact(lists)}
}

// errNotSent is returned if a user refers to stored files that only other users have uploaded. It makes the client
// upload the files, as if the cluster did not have them.
var errNotSent = intake.Missing(errors.New("the job refers to files that you have not uploaded; upload them, or use a named dataset"))

// ErrDamaged is returned if the store has dropped damaged files of an upload. It makes the client upload the files
// again.
var ErrDamaged = intake.Missing(errors.New("some uploaded files were damaged on the coordinator's disk; upload them again"))

// Evicted converts a "file does not exist" error, which means that a full store has evicted part of an upload, into an
// error that makes the client upload the files again. It returns other errors unchanged.
func Evicted(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return intake.Missing(errors.New("the cluster has deleted some of the uploaded files to free disk space; upload them again, or raise the coordinators' --sent-data"))
	}
	return err
}

// sendersTimeout is how long to wait for another coordinator to report whether a user has uploaded certain files to it.
const sendersTimeout = 10 * time.Second

// FetchOwn copies the upload with the given id to this node, and checks that the calling user may use all of its files.
func (s *Store) FetchOwn(ctx context.Context, root string) error {
	if err := s.FetchToPrepare(ctx, root, s.CopyTimeout); errors.Is(err, blobstore.ErrAbsent) {
		return intake.Missing(err)
	} else if err != nil {
		return Evicted(err)
	}
	who := s.sender(ctx)
	if who.Name == "" || slices.Contains(who.Lists, root) {
		return nil
	}
	files, err := s.Blobs.Files(root)
	if err != nil {
		return Evicted(err)
	}
	return s.checkSent(ctx, who, files...)
}

// CheckOwnList returns an error unless the calling user has uploaded the file list with the given id, or may use it
// without uploading it.
func (s *Store) CheckOwnList(ctx context.Context, id string) error {
	list, err := blobstore.ListFile(id)
	if err != nil {
		return err
	}
	return s.checkSent(ctx, s.sender(ctx), list)
}

// checkSent returns errNotSent unless the user has uploaded each of the files to some coordinator, or may use it
// without uploading it.
func (s *Store) checkSent(ctx context.Context, who blobstore.Sender, files ...blobstore.File) error {
	if who.Name == "" {
		return nil
	}
	for some := range slices.Chunk(s.Blobs.NotSentBy(who.Name, files, who.Lists), blobstore.MaxAnnounced) {
		if !s.sentElsewhere(ctx, who.Name, some) {
			return errNotSent
		}
	}
	return nil
}

// sentElsewhere reports whether the user has uploaded each of the given files to one of the other coordinators.
func (s *Store) sentElsewhere(ctx context.Context, user string, files []blobstore.File) bool {
	unsent, sources := blobstore.Parts(files), s.sources(nil)
	for i := 0; i < len(sources) && len(unsent) > 0; i++ {
		ask, cancel := context.WithTimeout(ctx, sendersTimeout)
		if answer, err := pb.NewSendersClient(sources[i].Conn).NotSentBy(ask, &pb.NotSentByRequest{User: user, Files: unsent}); err == nil {
			unsent = answer.Files
		}
		cancel()
	}
	return len(unsent) == 0
}

// Expand returns the description of an upload with its files listed inline. If the description refers to a separately
// uploaded file list, Expand checks that the caller may use that list, and reads it. The description may be nil.
func (s *Store) Expand(ctx context.Context, u *pb.Upload) (*pb.Upload, error) {
	if u.GetList() == nil {
		return u, nil
	}
	if err := s.checkSent(ctx, s.sender(ctx), blobstore.FileOf(u.List)); err != nil {
		return nil, err
	}

	u, err := s.Blobs.Expand(ctx, u, s.sources(nil))
	if errors.Is(err, blobstore.ErrAbsent) {
		return nil, intake.Missing(err)
	}
	return u, Evicted(err)
}

// PutList stores the file list of an upload, and returns the list's id. Relative paths in the list are relative to
// root.
func (s *Store) PutList(ctx context.Context, root string, u *pb.Upload) (string, error) {
	u, err := s.Expand(ctx, u)
	if err != nil {
		return "", err
	}
	return s.Blobs.PutList(ctx, root, intake.Entries(u))
}

// senders implements the gRPC service Senders, through which coordinators ask each other which files a user has
// uploaded.
type senders struct {
	pb.UnimplementedSendersServer
	*node
}

// NotSentBy returns those of the requested files that the user has not uploaded to this coordinator.
func (s *senders) NotSentBy(_ context.Context, r *pb.NotSentByRequest) (*pb.NotSentByResponse, error) {
	return &pb.NotSentByResponse{Files: blobstore.Parts(s.Blobs.NotSentBy(r.User, blobstore.FilesOf(r.Files), nil))}, nil
}
