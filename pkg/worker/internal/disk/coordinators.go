package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// coordinators is a client of the coordinators' blob stores.
type coordinators struct{ Cluster }

// commitTimeout is the base timeout for a quorum of the coordinators to store a file. More time is added in proportion
// to the file's size.
const commitTimeout = time.Minute

// inTurn calls the given function for one coordinator after another, until a call succeeds or returns fs.ErrNotExist.
// If all calls fail, inTurn returns the first error.
func (c coordinators) inTurn(do func(blobstore.Source) error) error {
	var first error
	for _, address := range c.Coordinators() {
		conn, err := c.Dial(&pb.Member{Address: address})
		if err == nil {
			err = do(blobstore.Source{Address: address, Conn: conn})
			conn.Close()
		}
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			return err
		}
		first = cmp.Or(first, fmt.Errorf("coordinator at %s: %s", address, status.Convert(err).Message()))
	}
	return first
}

// fullError reports that a coordinator has no space left for a file. It wraps blobstore.ErrFull.
type fullError struct{ address, message string }

func (e fullError) Error() string { return fmt.Sprintf("coordinator at %s: %s", e.address, e.message) }
func (fullError) Unwrap() error   { return blobstore.ErrFull }

// output is a file to send to the coordinators.
type output struct {
	blobstore.File
	content blobstore.Content
}

// store uploads a job's checkpoint or model, and returns once a quorum of the coordinators has it. The cursor is the
// training position of a checkpoint, and is nil for a model.
func (c coordinators) store(ctx context.Context, job string, at *pb.Cursor, f blobstore.File, content blobstore.Content) error {
	return c.commit(ctx, &pb.CommitRequest{JobId: job, File: f.Part(), Cursor: at}, output{f, content})
}

// commit stores files on a quorum of the coordinators. It picks one coordinator, uploads the files that it lacks, and
// sends it the CommitRequest. If that fails, it tries the next coordinator.
//
// commit returns blobstore.ErrFull only if so many coordinators are out of disk space that the rest cannot form a
// quorum.
func (c coordinators) commit(ctx context.Context, request *pb.CommitRequest, files ...output) error {
	var full []fullError
	err := c.inTurn(func(to blobstore.Source) error {
		storage := pb.NewStorageClient(to.Conn)
		for _, f := range files {
			_, err := blobstore.Output(f.File, f.content).Send(ctx, to.Conn, func(int64, int64) { progress.Advance(ctx) })
			if status.Code(err) == codes.ResourceExhausted {
				full = append(full, fullError{to.Address, status.Convert(err).Message()})
				ctx, cancel := context.WithTimeout(ctx, commitTimeout)
				defer cancel()
				// Ask the coordinator to free disk space, so that the next attempt may succeed.
				_, _ = storage.MakeRoom(ctx, &pb.CommitRequest{JobId: request.JobId, File: f.Part(), Cursor: request.Cursor})
			}
			if err != nil {
				return err
			}
		}
		ctx, cancel := context.WithTimeout(ctx, commitTimeout+10*blobstore.ReadTime(request.File.Size))
		defer cancel()
		_, err := storage.Commit(ctx, request)
		if code := status.Code(err); request.Cursor != nil && (code == codes.NotFound || code == codes.FailedPrecondition) {
			return nil // The job no longer needs this checkpoint, so the upload counts as done.
		}
		return err
	})

	if all := len(c.Coordinators()); err != nil && len(full) > 0 && all-len(full) <= all/2 {
		return full[0]
	}
	return err
}

// storeCheckpoint uploads a checkpoint to the coordinators, from its file or from memory. The background uploader
// outputs.Stores calls it for each queued checkpoint.
func (c coordinators) storeCheckpoint(ctx context.Context, job string, u Upload) error {
	if u.State == nil {
		// Open the file once and keep it open for all attempts, because it may be deleted as soon as a newer checkpoint
		// is written.
		file, err := atomicfile.Open(u.Entry.Path)
		if err != nil {
			return err
		}
		defer file.Close()
		return c.store(ctx, job, cursorOf(u.Entry.Cursor), blobstore.File{SHA256: u.Entry.SHA256, Size: u.Entry.Bytes},
			func() (io.ReadCloser, error) { return io.NopCloser(io.NewSectionReader(file, 0, u.Entry.Bytes)), nil })
	}
	content := blobstore.Generated(func(to io.Writer) error {
		_, _, err := checkpoint.Encode(to, u.State)
		return err
	})
	f, err := content.Describe()
	if err != nil {
		return err
	}
	return c.store(ctx, job, cursorOf(u.State.Cursor), f, content)
}

// load downloads file f from a coordinator and passes its content to the callback. If that fails, load tries again with
// the next coordinator's copy.
func (c coordinators) load(ctx context.Context, f blobstore.File, use func(io.Reader) error) error {
	return c.inTurn(func(from blobstore.Source) error { return from.Read(ctx, f, use) })
}

// remake makes a coordinator decode a lost shard of a job again. That takes as long as it must: the coordinator gives
// up if its work stalls, and the connection fails if the coordinator does.
func (c coordinators) remake(ctx context.Context, r *pb.RemakeRequest) error {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	waiting.Go(func() {
		for ctxtime.Sleep(ctx, time.Second) == nil {
			progress.Advance(ctx) // Keep the watchdog from mistaking this wait for a hang.
		}
	})

	return c.inTurn(func(to blobstore.Source) error {
		_, err := pb.NewKeptShardsClient(to.Conn).Remake(ctx, r)
		return err
	})
}

// checkStored asks the coordinators whether they still depend on this worker's copy of a file. It does so by sending a
// commit request without uploading the file. It returns nil if a quorum has the file or if the job no longer needs it.
//
// For the model of a job that the coordinators do not know, checkStored returns an error, so that the model is kept.
// The job may be in a backup that has not been restored yet.
func (c coordinators) checkStored(ctx context.Context, d unconfirmedFile) (err error) {
	f := blobstore.File{SHA256: d.file.SHA256, Size: d.file.Bytes}
	if f.SHA256 == "" {
		hashed, err := digest.OfPath(ctx, atomicfile.Open, d.file.Path, nil)
		if err != nil {
			return err
		}
		f.SHA256 = hashed.SHA256
	}
	request := &pb.CommitRequest{JobId: d.job, File: f.Part()}
	if !d.model {
		request.Cursor = cursorOf(d.file.Cursor)
	}
	var answer error
	err = c.inTurn(func(to blobstore.Source) error {
		ctx, cancel := context.WithTimeout(ctx, commitTimeout+10*blobstore.ReadTime(f.Size))
		defer cancel()
		_, answer = pb.NewStorageClient(to.Conn).Commit(ctx, request)
		if status.Code(answer) == codes.Unavailable {
			return answer
		}
		return nil
	})
	if s := status.Convert(answer); s.Code() == codes.FailedPrecondition && len(s.Details()) == 0 || s.Code() == codes.NotFound && !d.model {
		return nil
	}
	return cmp.Or(err, answer)
}
