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

// sender returns the caller as the Files service needs to know them. Uploads are for their sender and for administrators.
func (s *Store) sender(ctx context.Context) blobstore.Sender {
	who := s.conf.User(ctx)
	if who.Role >= secure.Admin || who.Role == secure.Worker { // in plain mode, everybody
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

// errNotSent makes clients send the files, as if nobody had.
var errNotSent = intake.Missing(errors.New("the upload has files that you have not sent; send them, or use a named dataset"))

// ErrDamaged makes clients send the files of an upload that the store has dropped.
var ErrDamaged = intake.Missing(errors.New("files of the upload were damaged on the coordinator's disk; send them again"))

// Evicted turns the error of an upload that a full store has evicted since its arrival into one that makes clients
// send the files again. It returns other errors as they are.
func Evicted(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return intake.Missing(errors.New("the cluster has dropped files of the upload to make room for others; send them again, or raise --sent-data"))
	}
	return err
}

// sendersTimeout is how long another coordinator may take to look up who has sent files.
const sendersTimeout = 10 * time.Second

// FetchOwn gets the files of an upload that the caller names, and checks that they are the caller's.
func (s *Store) FetchOwn(ctx context.Context, root string) error {
	if err := s.Fetch(ctx, root, s.CopyTimeout); errors.Is(err, blobstore.ErrAbsent) {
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

// CheckOwnList returns an error unless the caller has sent the list with this id, or may use it anyway.
func (s *Store) CheckOwnList(ctx context.Context, id string) error {
	list, err := blobstore.ListFile(id)
	if err != nil {
		return err
	}
	return s.checkSent(ctx, s.sender(ctx), list)
}

// checkSent returns errNotSent unless a user may use some files.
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

// sentElsewhere reports whether a user has sent each of some files to another coordinator.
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

// Expand returns an upload with its files in the message. It may be nil.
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

// PutList stores the list of an upload whose relative paths start at root, and returns its id.
func (s *Store) PutList(ctx context.Context, root string, u *pb.Upload) (string, error) {
	u, err := s.Expand(ctx, u)
	if err != nil {
		return "", err
	}
	return s.Blobs.PutList(ctx, root, intake.Entries(u))
}

// senders implements the Senders service.
type senders struct {
	pb.UnimplementedSendersServer
	*node
}

// NotSentBy returns the files that a user has not sent to this coordinator.
func (s *senders) NotSentBy(_ context.Context, r *pb.NotSentByRequest) (*pb.NotSentByResponse, error) {
	return &pb.NotSentByResponse{Files: blobstore.Parts(s.Blobs.NotSentBy(r.User, blobstore.FilesOf(r.Files), nil))}, nil
}
