package blobstore

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/perf/slowlink"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// chunkBytes is the maximum size of the chunks in which files are sent.
	chunkBytes = slowlink.MaxChunk
	// idleTimeout is how long either side of a transfer may send nothing.
	idleTimeout = time.Minute
	// minDiskSpeed is the lowest speed, in bytes per second, at which a machine is assumed to verify files. Timeouts
	// are derived from it.
	minDiskSpeed = 20 << 20
	// maxSyncs is the number of files that are synced concurrently, so that their disk latencies overlap.
	maxSyncs = 32
	// maxPending and maxPendingBytes limit the number and total size of the small files in one transfer that are
	// waiting to be synced.
	maxPending      = 512
	maxPendingBytes = 32 * chunkBytes
)

// ReadTime returns how long a slow machine may take to verify a number of bytes.
func ReadTime(bytes int64) time.Duration { return time.Duration(bytes/minDiskSpeed) * time.Second }

// Server serves the files of a store.
type Server struct {
	pb.UnimplementedFilesServer
	Store *Store
	// Prepared, if not empty, is a cache of prepared datasets whose shards are served too.
	Prepared datacache.Dir
	// Accepts enables uploads. It is true on coordinators and false on workers.
	Accepts bool
	// Sender, if not nil, returns the user who is making an RPC.
	Sender func(context.Context) Sender
	// Received, if not nil, is called when an uploaded file has arrived completely. It must not block.
	Received func(user string, f File)
}

// Sender identifies a user who may only use files that they have uploaded themselves. The zero value stands for a
// caller who may use all files.
type Sender struct {
	Name string
	// Lists holds the ids of file lists whose files the user may use without uploading them.
	Lists []string
}

func (s *Server) sender(ctx context.Context) Sender {
	if s.Sender == nil {
		return Sender{}
	}
	return s.Sender(ctx)
}

// Missing reserves space for files, and returns the ones that the caller has to send. These are the files that the
// store lacks or that this user has not sent before.
func (s *Server) Missing(ctx context.Context, r *pb.MissingRequest) (*pb.MissingResponse, error) {
	if !s.Accepts {
		return nil, status.Error(codes.Unimplemented, "this address belongs to a worker, which accepts no uploads; upload the files to a coordinator")
	}
	if s.Store.noUploads && !r.GetOutput() {
		return nil, toStatus(s.Store.noUploadsError())
	}
	files := FilesOf(r.GetFiles())
	// Unless the sender has promised to send files again on request, verify the stored copies now. If damage were found
	// only later, the sender's own copy might be gone.
	if !r.GetResends() {
		if err := s.Store.verify(ctx, files...); err != nil {
			return nil, toStatus(err)
		}
	}
	missing, err := s.Store.expectMissing(files)
	if err != nil {
		return nil, toStatus(err)
	}
	if who := s.sender(ctx); who.Name != "" {
		return &pb.MissingResponse{Files: s.Store.partsFor(who, files)}, nil
	}

	if r.GetOutput() {
		missing = slices.DeleteFunc(missing, s.Store.takeOffer)
	}
	return &pb.MissingResponse{Files: s.Store.parts(missing)}, nil
}

// partsFor returns the files that a user still has to send, each with the offset at which to resume.
func (s *Store) partsFor(who Sender, files []File) (parts []*pb.FilePart) {
	usable := map[File]bool{}
	for _, f := range files {
		if s.HasFile(f) {
			usable[f] = true
		}
	}
	for _, f := range s.NotSentBy(who.Name, slices.Collect(maps.Keys(usable)), who.Lists) {
		delete(usable, f)
	}
	for _, f := range files {
		part := f.Part()
		part.Have = s.proofs.have(proofKey{who.Name, f})
		if s.sentBy(who.Name, f) {
			part.Have = f.Size
		}
		if !s.HasFile(f) {
			part.Have = min(part.Have, s.arrived(f))
		} else if usable[f] {
			continue
		}
		parts = append(parts, part)
	}
	return parts
}

// Send stores the files that a user sends.
func (s *Server) Send(stream pb.Files_SendServer) error {
	if !s.Accepts {
		return status.Error(codes.Unimplemented, "this address belongs to a worker, which accepts no uploads; upload the files to a coordinator")
	}
	// Allow time for a full chunk on a slow link, because not all clients adapt their chunk size.
	timeout := idleTimeout + slowlink.Time(chunkBytes)
	// idleTimer limits the wait for the sender, and diskTimer limits the wait for the disk. The sender
	// cannot distinguish a hung disk from a slow link, so its own timeout would fire much later.
	idleTimer, diskTimer, ended := time.NewTimer(timeout), time.NewTimer(idleTimeout), make(chan error, 1)
	defer idleTimer.Stop()
	defer diskTimer.Stop()
	go func() { // This goroutine exits when the stream ends, which happens at the latest when Send returns.
		ended <- s.Store.receive(stream.Context(), s.sender(stream.Context()).Name, func() (*pb.FileChunk, error) {
			diskTimer.Stop()
			idleTimer.Reset(timeout)
			c, err := stream.Recv()
			idleTimer.Stop()
			// Start the timer even at the end of the stream, because small files may still be waiting for the disk.
			diskTimer.Reset(storeTime(c))
			return c, err
		}, s.Received)
	}()
	select {
	case <-idleTimer.C:
		return status.Errorf(codes.DeadlineExceeded, "the upload stalled: the coordinator received nothing for %s", timeout)
	case <-diskTimer.C:
		return status.Error(codes.Unavailable, "the upload stalled, because the coordinator has stopped accepting data: check its disk")
	case <-stream.Context().Done():
		return status.FromContextError(stream.Context().Err()).Err()
	case err := <-ended:
		if err != nil {
			return toStatus(err)
		}
		return stream.SendAndClose(&pb.SendResponse{})
	}
}

// isLast reports whether a chunk completes its file.
func isLast(c *pb.FileChunk) bool { return c.GetOffset()+int64(len(c.GetData())) == c.GetSize() }

// storeTime returns how long a receiver may take to store a chunk. The last chunk of a file gets extra time, because
// the receiver then verifies the whole file.
func storeTime(c *pb.FileChunk) time.Duration {
	if isLast(c) {
		return idleTimeout + ReadTime(c.GetSize())
	}
	return idleTimeout
}

// receive stores the chunks that next returns, until the stream ends. If user is not empty, it records that user as the
// sender of the files. It calls received, if not nil, for each completed file.
//
// If the disk fills up, receive deletes the files that this transfer has completed, because other data such as the Raft
// log needs the space.
func (s *Store) receive(ctx context.Context, user string, next func() (*pb.FileChunk, error), received func(string, File)) (err error) {
	var whole []File
	// large is the most recently seen file that is big enough to be hashed incrementally. Remembering it ensures that
	// the cleanup of its hash state is deferred once per file, not once per chunk.
	var large File
	small, healthy := errgroup.WithContext(ctx)
	small.SetLimit(maxPending)
	memory := semaphore.NewWeighted(maxPendingBytes)
	for err == nil && healthy.Err() == nil {
		var c *pb.FileChunk
		if c, err = next(); err != nil {
			break
		}
		f := File{hex.EncodeToString(c.GetSha256()), c.GetSize()}
		if f.Size >= minChecksummed && f != large {
			large = f
			defer s.sums.received(f)
		}
		write := func() error {
			err := s.writeFor(ctx, user, f, c)
			if err == nil && isLast(c) && received != nil {
				received(user, f)
			}
			return err
		}
		// Write small files concurrently, so that they can share one sync.
		if isLast(c) && f.Size <= chunkBytes {
			size := min(int64(len(c.GetData())), chunkBytes)
			// Acquire fails only if its context ends, and this context never does.
			_ = memory.Acquire(context.WithoutCancel(ctx), size)
			small.Go(func() error {
				defer memory.Release(size)
				return write()
			})
		} else {
			err = write()
		}
		if isLast(c) && isHash(f.SHA256) {
			whole = append(whole, f)
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	err = cmp.Or(small.Wait(), err, ctx.Err(), s.syncNames())
	if errors.Is(err, ErrFull) {
		return errors.Join(err, s.remove(whole))
	}
	return err
}

func (s *Store) writeFor(ctx context.Context, user string, f File, c *pb.FileChunk) error {
	err := s.write(ctx, f, c.GetOffset(), c.GetData())
	if errors.Is(err, ErrDiffers) {
		s.proofs.forget(proofKey{user, f})
	}
	if err != nil || user == "" {
		return err
	}
	return s.prove(proofKey{user, f}, c.GetOffset(), c.GetData())
}

// Fetch streams the requested files that the store has. The last bytes of a damaged file are withheld, so that the
// receiver never sees it as complete. If the request sets Follow, Fetch also forwards files that are still arriving,
// and leaves the verification to the receiver.
func (s *Server) Fetch(r *pb.FetchRequest, stream pb.Files_FetchServer) error {
	link := slowlink.NewMeter()
	for _, p := range r.GetFiles() {
		if r.GetFollow() {
			if err := s.Store.forward(p, stream); err != nil {
				return toStatus(err)
			}
			continue
		}
		file, err := s.read(stream.Context(), FileOf(p))
		if err == nil {
			err = errors.Join(sendFile(file, FileOf(p), p, link, stream.Send), file.Close())
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrDiffers) {
			return toStatus(err)
		}
	}
	return nil
}

// read opens a file of the store, or else a shard of the prepared datasets.
func (s *Server) read(ctx context.Context, f File) (io.ReadCloser, error) {
	file, err := s.Store.Read(f)
	if !errors.Is(err, fs.ErrNotExist) {
		return file, err
	}
	shard, err := s.Prepared.Open(ctx, f.SHA256)
	if err != nil { // A damaged shard has just been deleted, so it counts as missing too.
		return nil, fs.ErrNotExist
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(shard, 0, f.Size), shard}, nil
}

// skip advances a reader by n bytes.
func skip(r io.Reader, n int64) (err error) {
	if s, ok := r.(io.Seeker); ok {
		_, err = s.Seek(n, io.SeekCurrent)
	} else if _, err = io.CopyN(io.Discard, r, n); err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return err
}

// sendFile sends a file starting at byte offset p.Have. It adapts the chunk size to the speed of the link.
func sendFile(file io.Reader, f File, p *pb.FilePart, link *slowlink.Meter, send func(*pb.FileChunk) error) error {
	if err := skip(file, max(p.GetHave(), 0)); err != nil {
		return err
	}
	for offset := max(p.GetHave(), 0); ; {
		// Allocate a new buffer each time, because gRPC may still use it after Send returns.
		data := make([]byte, min(link.Chunk(), max(f.Size-offset, 0)))
		if err := readChunk(file, f, offset, data); err != nil {
			return err
		}
		if err := send(&pb.FileChunk{Sha256: p.GetSha256(), Size: f.Size, Offset: offset, Data: data}); err != nil {
			return err
		}
		link.Add(len(data))
		offset += int64(len(data))
		if offset >= f.Size {
			return nil
		}
	}
}

// FilesOf is the inverse of Parts.
func FilesOf(parts []*pb.FilePart) []File {
	files := make([]File, len(parts))
	for i, p := range parts {
		files[i] = FileOf(p)
	}
	return files
}

// Parts converts the hashes and sizes of files to protobuf messages.
func Parts(files []File) []*pb.FilePart {
	out := make([]*pb.FilePart, len(files))
	for i, f := range files {
		out[i] = f.Part()
	}
	return out
}

// parts converts files to protobuf messages that include how many bytes of each file have already arrived.
func (s *Store) parts(files []File) []*pb.FilePart {
	out := Parts(files)
	for i, f := range files {
		out[i].Have = min(s.arrived(f), f.Size)
	}
	return out
}

func toStatus(err error) error {
	switch {
	case errors.Is(err, ErrFull):
		return status.Error(codes.ResourceExhausted, err.Error())
	case errors.Is(err, ErrDiffers):
		return status.Error(codes.Aborted, err.Error())
	case errors.Is(err, ErrInvalid):
		return status.Error(codes.InvalidArgument, err.Error())
	case errors.Is(err, errGap):
		return status.Error(codes.OutOfRange, err.Error())
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	return status.Error(codes.Internal, err.Error())
}
