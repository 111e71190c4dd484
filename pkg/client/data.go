package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Progress is a callback that reports the progress of an upload. Its first argument is the phase: "reading" while local
// files are read, and "sending" while they are uploaded. The other two arguments are the number of bytes processed so
// far, and the total number of bytes.
type Progress func(doing string, done, all int64)

// of returns a callback that reports progress for the given phase. If p is nil, the callback does nothing.
func (p Progress) of(doing string) func(done, all int64) {
	return func(done, all int64) {
		if p != nil {
			p(doing, done, all)
		}
	}
}

// SendData uploads the local files at paths to the cluster, skipping any that the cluster already has. It returns a
// data root, the identifier under which a job finds the files; set SubmitRequest.DataRoot to it. The argument root is
// the local directory that the job's relative paths start from. The progress callback may be nil.
//
// If the transfer is interrupted, it continues at the next coordinator with the files that are still incomplete. If the
// cluster lacks the disk space for the files, they are rejected before they are sent. The cluster keeps the files at
// least until all jobs that use them have ended.
//
// When SendData returns, the files may be on only one coordinator. [Client.Submit] copies them to a quorum before it
// prepares the job's data. If that coordinator fails before then, Submit returns an [Error] with DataMissing set, and
// you must call SendData and Submit again.
func (c *Client) SendData(ctx context.Context, root string, paths []string, progress Progress) (dataRoot string, err error) {
	return c.SendFiles(ctx, root, paths, nil, progress)
}

// SendFiles is like [Client.SendData], but also uploads the job's pretrained models. The argument models lists their
// files, as returned by prepare.ModelFiles.
func (c *Client) SendFiles(ctx context.Context, root string, paths []string, models map[string]string, progress Progress) (dataRoot string, err error) {
	progress = announcementIn(ctx).alsoTo(progress)
	for reread := false; ; reread = true {
		p, err := blobstore.PackPlaced(ctx, root, paths, models, progress.of("reading"))
		if err != nil {
			return "", err
		}

		if c.hasResult(ctx, p.ID) {
			return p.ID, nil
		}

		err = c.send(ctx, p, progress, c.reconnectTimeout)
		if refusal, ok := errors.AsType[*Error](err); !ok || refusal.Code != codes.Aborted || reread {
			return p.ID, err
		}
		ctx = digest.Reread(ctx) // A file did not match its cached hash, so hash all files again and retry once.
	}
}

// MaySubmit returns an error if the cluster would reject the job in r because of the user's role or quotas, regardless
// of the job's data. Call it before starting a large upload. The request must include the job file.
func (c *Client) MaySubmit(ctx context.Context, r *pb.SubmitRequest) error {
	job := &pb.SubmitRequest{JobYaml: r.JobYaml, FileName: r.FileName, Overrides: r.Overrides, AttachKey: r.AttachKey}
	_, err := c.announce(ctx, &pb.AnnounceRequest{Job: job})
	if hasCode(err, codes.InvalidArgument) { // Leave an invalid job for Submit to report, because its error has more detail.
		return nil
	}
	return err
}

// minChecked is the smallest upload, in bytes, for which the client first asks whether the cluster has enough disk
// space. Sending a smaller upload costs no more than asking.
const minChecked = 1 << 20

// minCheckedFiles is a threshold on the number of files in an upload. From this number on, the client checks the
// cluster's disk space even if the upload is small, because so many files may exhaust the inodes.
const minCheckedFiles = 256

// checkRoom returns an error if the cluster does not have enough disk space for an upload. It ignores other reasons for
// rejecting the upload, which the later calls will report.
func (c *Client) checkRoom(ctx context.Context, p *blobstore.Upload, limit time.Duration) error {
	if p.Bytes < minChecked && p.Files < minCheckedFiles {
		return nil
	}

	request := p.RoomRequest(ctx)
	if a := announcementIn(ctx); a != nil {
		r := a.request
		request.JobYaml, request.FileName, request.Overrides = r.JobYaml, r.FileName, r.Overrides
		request.RequestId, request.AttachKey = r.RequestId, r.AttachKey
		request.ValidateOnly, request.Detach = r.ValidateOnly, true
	}
	// A table needs additional disk space once it is preprocessed, but estimating that requires reading the table. So
	// first ask without the estimate, and repeat the check only if space is scarce. Uploads of very many files skip
	// this first check, because for them a successful check already evicts other files.
	if p.Files < blobstore.MaxAnnounced {
		scarce, err := c.askForRoom(ctx, p, request, limit)
		if !scarce || blobstore.TableBytes(ctx) == 0 {
			return err
		}
	}
	request.TableBytes = blobstore.TableBytes(ctx)
	_, err := c.askForRoom(ctx, p, request, limit)
	return err
}

// askForRoom asks the cluster whether it has enough disk space for an upload, and returns an error if it does not. The
// result scarce is true if space is tight or insufficient. If the upload is a table, the caller should then ask again,
// with an estimate of its size after preprocessing.
func (c *Client) askForRoom(ctx context.Context, p *blobstore.Upload, request *pb.SubmitRequest, limit time.Duration) (scarce bool, err error) {
	err = c.retryFor(ctx, limit, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		worked, err := p.SendList(ctx, conn)
		if err == nil {
			var answer *pb.CheckRoomResponse
			answer, err = pb.NewUploadsClient(conn).CheckRoom(ctx, request)
			scarce = err == nil && !answer.Ample || status.Code(err) == codes.ResourceExhausted
		}
		if status.Code(err) == codes.ResourceExhausted || err != nil && unavailable(err) {
			return worked, err
		}
		return worked, nil
	})
	return scarce, err
}

// send uploads the files of p that the cluster does not have yet. It waits at most for limit during an outage.
func (c *Client) send(ctx context.Context, p *blobstore.Upload, progress Progress, limit time.Duration) error {
	if err := c.checkRoom(ctx, p, limit); err != nil {
		return err
	}

	// An upload goes to the coordinator that the client is connected to. If that coordinator's disk is full, another
	// one may have space. If all of them refuse, the first refusal is returned.
	var refusal error
	for range c.conns {
		full, err := c.sendToOne(ctx, p, progress, limit)
		// If OutOfRange persists, the coordinator keeps evicting the partly sent files. The space of an upload without an
		// announcement is reserved only where it was checked, so that reservation is lost if that coordinator fails.
		if hasCode(err, codes.OutOfRange) {
			if err := c.checkRoom(ctx, p, limit); err != nil {
				return err
			}
			full, err = c.sendToOne(ctx, p, progress, limit)
		}
		if full == nil || err == nil {
			return err
		}
		refusal = cmp.Or(refusal, err)
		c.next(slices.Index(c.conns, full))
	}
	return refusal
}

// sendToOne uploads the files of p to the current coordinator, or to the next one that is available. If that
// coordinator has no space for the files, its connection is returned along with the error.
func (c *Client) sendToOne(ctx context.Context, p *blobstore.Upload, progress Progress, limit time.Duration) (full *grpc.ClientConn, err error) {
	again := 0
	err = c.retryFor(ctx, limit, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		worked, err := p.Send(ctx, conn, progress.of("sending"))
		// OutOfRange usually means that a concurrent upload has restarted the same file, so try again.
		for ; status.Code(err) == codes.OutOfRange && again < maxResends; again++ {
			worked, err = p.Send(ctx, conn, progress.of("sending"))
		}
		if status.Code(err) == codes.ResourceExhausted {
			full = conn
		}
		if s, answered := status.FromError(err); err != nil && answered {
			err = status.Errorf(s.Code(), "coordinator at %s: %s", conn.Target(), s.Message())
		}
		return worked, err
	})
	return full, err
}
