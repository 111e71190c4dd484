package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The worker as a client of the coordinators' blob stores.

// commitTimeout bounds the wait for a quorum, besides the time that the size of the file needs.
const commitTimeout = time.Minute

// coordinators returns the addresses of the coordinators, the leader's first.
func (w *worker) coordinators() []string {
	all := slices.Clone(*cmp.Or(w.learned.Load(), &w.config.Coordinators))
	if leader := w.leader.Load(); leader != nil {
		all = slices.Insert(slices.DeleteFunc(all, func(a string) bool { return a == *leader }), 0, *leader)
	}
	return all
}

// learn takes note of the coordinators that the leader has named, and returns those to call from now on.
func (w *worker) learn(members []string) []string {
	if w.config.Learn != nil {
		members = w.config.Learn(members)
	}
	w.learned.Store(&members)
	return members
}

// connectTimeout makes a call to a machine that is frozen or powered off fail soon, so that the next
// one is tried. gRPC's default is 20 s.
func connectTimeout() grpc.DialOption {
	return grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: welcomeTimeout, Backoff: backoff.DefaultConfig})
}

// atCoordinators calls do with one coordinator after the other, until it returns nil.
func (w *worker) atCoordinators(do func(blobstore.Source) error) error {
	options := append([]grpc.DialOption{
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: max(welcomeTimeout, time.Duration(w.ttl.Load()))}),
		connectTimeout(),
	}, w.dial...)
	var first error
	for _, address := range w.coordinators() {
		conn, err := grpc.NewClient(address, options...)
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

// output is a file to send to the coordinators.
type output struct {
	blobstore.File
	content blobstore.Content
}

// store returns once a quorum of the coordinators has a checkpoint, or with a nil cursor a model.
func (w *worker) store(ctx context.Context, job string, at *pb.Cursor, f blobstore.File, content blobstore.Content) error {
	return w.commit(ctx, &pb.CommitRequest{JobId: job, File: f.Part(), Cursor: at}, output{f, content})
}

// commit sends what a coordinator lacks of some files, and then the request.
func (w *worker) commit(ctx context.Context, request *pb.CommitRequest, files ...output) error {
	return w.atCoordinators(func(to blobstore.Source) error {
		storage := pb.NewStorageClient(to.Conn)
		for _, f := range files {
			_, err := blobstore.Output(f.File, f.content).Send(ctx, to.Conn, func(int64, int64) { progress.Advance(ctx) })
			if status.Code(err) == codes.ResourceExhausted {
				ctx, cancel := context.WithTimeout(ctx, commitTimeout)
				defer cancel()
				_, _ = storage.MakeRoom(ctx, &pb.CommitRequest{JobId: request.JobId, File: f.Part(), Cursor: request.Cursor}) // for the next attempt
			}
			if err != nil {
				return err
			}
		}
		ctx, cancel := context.WithTimeout(ctx, commitTimeout+10*blobstore.ReadTime(request.File.Size))
		defer cancel()
		_, err := storage.Commit(ctx, request)
		if code := status.Code(err); request.Cursor != nil && (code == codes.NotFound || code == codes.FailedPrecondition) {
			return nil // the job has no use for this checkpoint
		}
		return err
	})
}

// storeCheckpoint is the send of a replicator.
func (w *worker) storeCheckpoint(ctx context.Context, job string, u upload) error {
	if u.state == nil {
		file, err := os.Open(u.entry.Path) // now, because newer checkpoints may soon replace it
		if err != nil {
			return err
		}
		defer file.Close()
		return w.store(ctx, job, at(u.entry).cursor(), blobstore.File{SHA256: u.entry.SHA256, Size: u.entry.Bytes},
			func() (io.ReadCloser, error) { return io.NopCloser(io.NewSectionReader(file, 0, u.entry.Bytes)), nil })
	}
	content := blobstore.Generated(func(to io.Writer) error {
		_, _, err := checkpoint.Encode(to, u.state)
		return err
	})
	f, err := content.Describe()
	if err != nil {
		return err
	}
	return w.store(ctx, job, at(checkpoint.Entry{Cursor: u.state.Cursor}).cursor(), f, content)
}

// load calls use with a file of the coordinators, and again with another copy if that fails.
func (w *worker) load(ctx context.Context, f blobstore.File, use func(io.Reader) error) error {
	return w.atCoordinators(func(from blobstore.Source) error { return from.Read(ctx, f, use) })
}

// replicating runs the replicators while run runs, and then drains them.
func (w *worker) replicating(run func() error) error {
	ctx, cancel := context.WithCancel(context.Background())
	var running, draining sync.WaitGroup
	all := []*replicator{w.stores}
	if w.bucket != nil {
		all = append(all, w.copies)
		running.Go(func() { w.bucket.try(ctx, w.config.ID) })
	}
	for _, r := range all {
		running.Go(func() { r.run(ctx) })
	}
	err := run()
	for _, r := range all {
		if r != w.stores || w.config.CheckpointDir == "" { // otherwise that directory outlives the coordinators
			draining.Go(r.drain)
		}
	}
	draining.Wait()
	cancel()
	running.Wait()
	return err
}

// openStores opens the blob store for uploads, and makes the replicators.
func (w *worker) openStores() (err error) {
	c := w.config
	if w.sent, err = blobstore.NewStore(w.disk.sent(), c.SentData, nil); err != nil {
		return err
	}
	w.sent.Faults = c.Faults
	w.sent.OnDamage = func(f blobstore.File) {
		c.Log.Error("dropped a damaged file, which will be fetched again; check the disk", zap.String("sha256", f.SHA256))
	}
	w.stores = newReplicator(w.storeCheckpoint, "the coordinators", w.outbox, c.Log)
	if c.CopyCheckpoints != "" {
		w.bucket = &bucket{remote.Folder(c.CopyCheckpoints), c.CopyCheckpoints, w.outbox, c.Log}
		w.copies = newReplicator(w.bucket.send, c.CopyCheckpoints, w.outbox, c.Log)
	}
	if err := w.openShardCache(); err != nil {
		return err
	}
	w.shareBudget()
	return nil
}
