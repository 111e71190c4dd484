package blobstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/perf/slowlink"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Upload is a set of local files that can be sent to a coordinator.
type Upload struct {
	// ID is the id of the upload's file list. It serves as the job's data root on the cluster.
	ID string
	// Files is the number of files, and Bytes is their total size.
	Files int
	Bytes int64

	// content opens the encoded file list. For an upload created by [Output], it opens the checkpoint or model instead.
	content Content
	output  bool
	files   []File            // files holds each distinct file once, followed by the file list itself.
	paths   map[string]string // paths maps a content hash to a local file with that content.
}

// Pack hashes local files, and returns an upload for a job with the given data root. It calls progress with the number
// of bytes hashed so far and the total to hash.
func Pack(ctx context.Context, root string, paths []string, progress func(done, all int64)) (*Upload, error) {
	return PackPlaced(ctx, root, paths, nil, progress)
}

// PackPlaced is like [Pack], but also adds files under paths that the caller chooses. The placed map goes from each
// path in the upload to the local path.
func PackPlaced(ctx context.Context, root string, paths []string, placed map[string]string, progress func(done, all int64)) (*Upload, error) {
	top, err := pathOf(root)
	if err != nil {
		return nil, err
	}
	files := make(map[string]string, len(paths))
	for _, path := range paths {
		at, err := pathOf(path)
		if err != nil {
			return nil, err
		}
		files[at] = path
	}
	for at, path := range placed {
		if !isPath(at) {
			return nil, errors.New(at + " cannot be uploaded, because its path is not valid on the cluster; rename it")
		}
		files[at] = path
	}
	return packFiles(ctx, top, files, progress)
}

// packFiles hashes local files and builds an upload from them. The files map goes from each path in the upload to the
// local path.
func packFiles(ctx context.Context, root string, files map[string]string, progress func(done, all int64)) (*Upload, error) {
	l := &List{Root: root}
	p := &Upload{Files: len(files), paths: map[string]string{}}
	places := slices.Sorted(maps.Keys(files))
	paths := make([]string, len(places))
	for i, at := range places {
		paths[i] = files[at]
	}
	hashed, err := HashFiles(ctx, paths, progress)
	if err != nil {
		return nil, err
	}
	for i, f := range hashed {
		l.Files = append(l.Files, Entry{places[i], f})
		p.Bytes += f.Size
		p.paths[f.SHA256] = paths[i]
	}
	var text []byte
	if text, p.ID, err = l.encode(); err != nil {
		return nil, err
	}
	p.content = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(text)), nil }
	list, err := ListFile(p.ID)
	p.files = append(l.files(), list)
	return p, err
}

// Send transfers the parts of the upload that the coordinator does not have yet. It calls progress with the number of
// bytes that the coordinator has and the total. After an error, worked reports whether any bytes were sent, and calling
// Send again resumes the transfer.
func (p *Upload) Send(ctx context.Context, to grpc.ClientConnInterface, progress func(done, all int64)) (worked bool, err error) {
	before, all := int64(0), sizeOf(p.files)
	for files := range slices.Chunk(p.files, MaxAnnounced) {
		sent, err := p.sendSome(ctx, to, files, func(done int64) { progress(before+done, all) })
		worked = worked || sent
		if err != nil {
			return worked, err
		}
		before += sizeOf(files)
	}
	return worked, nil
}

// SendList is like [Upload.Send], but sends only the file list and not the files in it.
func (p *Upload) SendList(ctx context.Context, to grpc.ClientConnInterface) (worked bool, err error) {
	return p.sendSome(ctx, to, p.files[len(p.files)-1:], func(int64) {})
}

func sizeOf(files []File) (bytes int64) {
	for _, f := range files {
		bytes += f.Size
	}
	return bytes
}

// sendSome reserves space on the coordinator for one group of files, and sends the bytes that are missing there.
func (p *Upload) sendSome(ctx context.Context, to grpc.ClientConnInterface, files []File, progress func(done int64)) (worked bool, err error) {
	worked, continued, err := p.attempt(ctx, to, files, progress)
	// A resumed file fails its hash check if its first bytes came from a damaged copy. The coordinator then discards
	// those bytes, so retry once for each resumed file.
	for ; continued > 0 && status.Code(err) == codes.Aborted; continued-- {
		_, _, err = p.attempt(ctx, to, files, progress)
	}
	return worked, err
}

// attempt asks the coordinator which bytes of the files it lacks, and sends them. It reports whether it sent anything,
// and how many files it resumed from a partial copy.
func (p *Upload) attempt(ctx context.Context, to grpc.ClientConnInterface, files []File, progress func(done int64)) (worked bool, continued int, err error) {
	all := sizeOf(files)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// Allow extra time for the coordinator to verify the files that it already has.
	idleTimer := time.AfterFunc(idleTimeout+ReadTime(all), func() {
		cancel(status.Error(codes.Unavailable, "the upload stalled, because the coordinator has stopped accepting data"))
	})
	defer idleTimer.Stop()
	_, resends := ctx.Value(jobKey{}).(uploadJob)
	missing, err := pb.NewFilesClient(to).Missing(ctx, &pb.MissingRequest{Files: Parts(files), Output: p.output, Resends: resends})
	if err != nil {
		return false, 0, cause(ctx, err)
	}
	done := all
	for _, m := range missing.GetFiles() {
		done -= m.GetSize() - m.GetHave()
		if m.GetHave() > 0 {
			continued++
		}
	}
	err = p.sendAll(ctx, to, missing.GetFiles(), idleTimer, func(bytes int) {
		worked, done = true, done+int64(bytes)
		progress(done)
	})
	return worked, continued, cause(ctx, err)
}

// sendAll streams the missing bytes of files to the coordinator. After each chunk it resets idleTimer, and
// calls sent with the chunk's size.
func (p *Upload) sendAll(ctx context.Context, to grpc.ClientConnInterface, missing []*pb.FilePart, idleTimer *time.Timer, sent func(bytes int)) error {
	stream, err := pb.NewFilesClient(to).Send(ctx)
	if err != nil {
		return err
	}
	defer reportProgressUntilStopped(ctx)()
	timeout, link := idleTimeout, slowlink.NewMeter()
	for _, m := range missing {
		err := p.sendOne(m, link, func(c *pb.FileChunk) error {
			if err := stream.Send(c); err != nil {
				return err
			}
			// The coordinator receives nothing while it verifies a completed file, so extend the timeout.
			timeout = max(timeout, storeTime(c))
			idleTimer.Reset(timeout + link.Backlog())
			sent(len(c.GetData()))
			return nil
		})
		if errors.Is(err, io.EOF) { // The coordinator has closed the stream. CloseAndRecv returns its actual error.
			break
		}
		if err != nil {
			return err
		}
	}
	_, err = stream.CloseAndRecv()
	return err
}

// reportProgressUntilStopped reports progress to ctx every second until stop is called, so that a slow upload is not
// mistaken for a hang. The sender cannot observe its network buffers draining, which can take minutes on a slow link. A
// real stall is still caught by the transfer's own timeout and by the connection's keepalive.
func reportProgressUntilStopped(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var reporting sync.WaitGroup
	reporting.Go(func() {
		for ctxtime.Sleep(ctx, time.Second) == nil {
			progress.Advance(ctx)
		}
	})
	return func() {
		cancel()
		reporting.Wait()
	}
}

// sendOne sends the bytes of one file that the receiver does not have yet.
func (p *Upload) sendOne(m *pb.FilePart, link *slowlink.Meter, send func(*pb.FileChunk) error) error {
	f := FileOf(m)
	path, ok := p.paths[f.SHA256]
	if !ok {
		r, err := p.content()
		if err != nil {
			return err
		}
		defer r.Close()
		return sendFile(r, f, m, link, send)
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	var sent error
	err = sendFile(file, f, m, link, func(c *pb.FileChunk) error {
		sent = send(c)
		return sent
	})
	if err != nil && sent == nil {
		return fmt.Errorf("%s changed while it was being uploaded; upload it again: %w", path, err)
	}
	return err
}

// cause replaces a non-nil err with the context's cancellation cause if the context has ended.
func cause(ctx context.Context, err error) error {
	if why := context.Cause(ctx); err != nil && why != nil {
		return why
	}
	return err
}
