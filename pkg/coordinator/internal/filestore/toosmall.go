package filestore

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A job fits if a quorum of the coordinators has space for it. However, the leader prepares the job, and so needs the
// files itself. If the leader lacks the space that a quorum has, it hands the leadership to a member of that quorum.

// ErrAskAgain means that this node lacked disk space, but has since handed over the leadership or gained that space.
// The caller should repeat its request at whichever node leads then.
var ErrAskAgain = status.Error(codes.Unavailable, "the leader had too little disk space, but another coordinator is taking over "+
	"or space has been freed. Try again in a moment")

// roomTimeout is how long a leader that is short of space waits for the other coordinators to report theirs.
const roomTimeout = 10 * time.Second

// findSuccessor returns a member of a quorum that can fulfill the request without this node. It returns "" if there is
// no such quorum, or if this node is not the leader.
func (s *Store) findSuccessor(ctx context.Context, r *pb.ReplicateRequest) string {
	group := s.conf.Group.Voters()
	if !s.leads() || len(group) == 1 {
		return ""
	}
	quorum, err := s.findQuorum(ctx, group, r)
	if err != nil || slices.Contains(quorum, s.conf.ID) {
		return ""
	}
	return quorum[0]
}

// handOverForSpace transfers the leadership if a quorum without this node has space for the given number of bytes, and
// this node still lacks it. It reports whether there is such a quorum, in which case the caller should return
// ErrAskAgain. The files in the given file lists do not count as space that could be freed.
//
// The quorum must also have space for the other uploads in progress. Followers reserve that space up to a second after
// the leader, or never if the upload has no submission, and until then they report it as free. Without this margin, a
// full cluster of equal coordinators would change its leader, and the new leader would promise that space a second
// time. A follower that has reserved it counts it twice, which errs on the safe side by at most this node's capacity.
func (s *Store) handOverForSpace(bytes int64, lists ...string) bool {
	if bytes <= 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), roomTimeout)
	defer cancel()

	_, others := s.Blobs.Admitted(nil)
	for _, id := range lists {
		// Ignore the error: a job whose data root is a folder has no file list, and so no reservation.
		if list, err := s.Blobs.FetchList(ctx, id, nil, 0); err == nil {
			own, _ := s.Blobs.Admitted(list)
			others -= own
		}
	}
	successor := s.findSuccessor(ctx, &pb.ReplicateRequest{RoomBytes: bytes + max(others, 0), HeldLists: lists})
	if successor == "" {
		return false
	}

	// Full followers answer only after a second. If a job has ended meanwhile, this node has gained the same space as
	// they have, and a change of leader would only interrupt the cluster.
	if s.checkRoom(ctx, &pb.ReplicateRequest{RoomBytes: bytes, HeldLists: lists}) != nil {
		s.conf.HandOver(successor)
	}
	return true
}

// shortage is the error of [Store.CheckUploadRoom] if this node itself lacks the space for an upload.
type shortage struct {
	error
	id   string // id identifies the upload's file list.
	need int64  // need is the number of bytes that must be free, beyond those that are already reserved for uploads.
}

func (e *shortage) Unwrap() error { return e.error }

// HandOverIfShort handles an error returned by [Store.CheckUploadRoom]. If this node lacks space that a quorum has, it
// transfers the leadership and returns ErrAskAgain. Otherwise it returns the error unchanged.
//
// Call it after [Store.AdmitUpload] has returned. A follower takes a second to report that it has no space, and other
// uploads would have to wait that long for their turn.
func (s *Store) HandOverIfShort(err error) error {
	// Another request may have caused the transfer meanwhile. The new leader must then decide on this upload too.
	if short, ok := errors.AsType[*shortage](err); ok && (s.handOverForSpace(short.need, short.id) || !s.leads()) {
		return ErrAskAgain
	}
	return err
}

// FetchToPrepare is like [Store.Fetch], for the files of a job that the leader is about to prepare. It returns
// ErrAskAgain if they fit on a quorum, but not on this node.
func (s *Store) FetchToPrepare(ctx context.Context, root string, timeout time.Duration) error {
	err := s.Fetch(ctx, root, timeout)
	if !errors.Is(err, blobstore.ErrFull) {
		return err
	}
	if successor := s.findSuccessor(ctx, &pb.ReplicateRequest{DataRoot: root}); successor != "" {
		s.conf.HandOver(successor)
		return ErrAskAgain
	}
	if !s.leads() { // Another request has caused the transfer meanwhile.
		return ErrAskAgain
	}
	return err
}
