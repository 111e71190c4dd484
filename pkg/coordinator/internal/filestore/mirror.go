package filestore

import (
	"context"
	"errors"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxMirrored limits the mirror's memory use. It bounds both the number of expected files and the number of received
// files that have not been passed on yet.
const maxMirrored = 1 << 20

// mirror replicates an upload while it is still in progress. As soon as a file has arrived, it asks the other
// coordinators to copy that file. If this coordinator fails, the client then needs to send only the remaining files.
//
// Mirroring is only an optimization: ReplicateUpload later copies whatever the mirror has missed.
type mirror struct {
	pb.UnimplementedMirrorServer
	*node
	wake chan struct{} // wake signals to the method run that uploaded files have arrived.

	mu sync.Mutex // guards what follows
	// awaited holds the files that users are about to upload. Checkpoints and models are not mirrored.
	awaited map[blobstore.File]bool
	// arrived holds the files that the other coordinators should copy, keyed by the user who sent them.
	arrived map[string][]blobstore.File
	queued  int // queued is the total number of files that the other coordinators have yet to be asked to copy.
	pauses  int
	running map[*pb.MirrorRequest]context.CancelFunc
}

func newMirror(n *node) *mirror {
	return &mirror{node: n, wake: make(chan struct{}, 1), arrived: map[string][]blobstore.File{}, running: map[*pb.MirrorRequest]context.CancelFunc{}}
}

// await registers the files that a user is about to upload, so that they are mirrored when they arrive.
func (m *mirror) await(files []*pb.FilePart) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.awaited) == 0 || len(m.awaited) > maxMirrored {
		m.awaited = map[blobstore.File]bool{}
	}
	for _, f := range files {
		m.awaited[blobstore.FileOf(f)] = true
	}
}

// received implements the callback blobstore.Server.Received. If f is part of a user's upload, it queues f for
// mirroring.
func (m *mirror) received(user string, f blobstore.File) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.awaited[f] && m.queued < maxMirrored {
		m.arrived[user] = append(m.arrived[user], f)
		m.queued++
		select {
		case m.wake <- struct{}{}:
		default:
		}
	}
	delete(m.awaited, f)
}

// run asks the other coordinators to copy newly arrived files, until ctx ends.
func (m *mirror) run(ctx context.Context) {
	for {
		select {
		case <-m.wake:
		case <-ctx.Done():
		}
		// Wait a moment, so that the files that follow are passed on in the same request.
		if ctxtime.Sleep(ctx, copyEvery) != nil {
			return
		}

		m.mu.Lock()
		arrived := m.arrived
		m.arrived, m.queued = map[string][]blobstore.File{}, 0
		m.mu.Unlock()

		var calls sync.WaitGroup
		for _, peer := range m.sources(nil) {
			calls.Go(func() { m.passOn(ctx, peer, arrived) })
		}
		calls.Wait()
	}
}

func (m *mirror) passOn(ctx context.Context, peer blobstore.Source, arrived map[string][]blobstore.File) {
	ctx, cancel := context.WithTimeout(ctx, replicateTimeout)
	defer cancel()
	for user, files := range arrived {
		for some := range slices.Chunk(files, blobstore.MaxAnnounced) {
			if _, err := pb.NewMirrorClient(peer.Conn).Copy(ctx, &pb.MirrorRequest{User: user, Files: blobstore.Parts(some)}); err != nil {
				m.log.Debug("cannot pass on the files of an upload", zap.String("to", peer.Address), zap.Error(err))
				return
			}
		}
	}
}

// Copy fetches files that a user has sent to another coordinator.
func (m *mirror) Copy(ctx context.Context, r *pb.MirrorRequest) (*pb.MirrorResponse, error) {
	if m.conf.Limit < 0 { // A negative limit means that this node accepts no uploads.
		return &pb.MirrorResponse{}, nil
	}
	err := m.fetch(ctx, r)
	for errors.Is(err, context.Canceled) && ctxtime.Sleep(ctx, copyEvery) == nil {
		err = m.fetch(ctx, r)
	}

	for _, f := range r.Files {
		err = errors.Join(err, m.Blobs.NoteSender(r.User, blobstore.FileOf(f)))
	}
	return &pb.MirrorResponse{}, m.conf.Status(err)
}

// fetch makes one attempt to copy the requested files. It returns context.Canceled if mirroring is paused before or
// during the attempt.
func (m *mirror) fetch(ctx context.Context, r *pb.MirrorRequest) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	m.mu.Lock()
	paused := m.pauses > 0
	m.running[r] = cancel
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.running, r)
	}()

	if paused {
		return context.Canceled
	}
	return m.Blobs.FetchFiles(ctx, slices.DeleteFunc(blobstore.FilesOf(r.Files), m.Blobs.HasFile), m.sources(nil))
}

// pause suspends mirroring to this node until resume is called. It is used while this node fetches a whole upload, so
// that no file is transferred twice.
func (m *mirror) pause() (resume func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pauses++
	for _, cancel := range m.running {
		cancel()
	}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.pauses--
	}
}
