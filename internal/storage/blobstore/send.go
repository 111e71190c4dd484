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

// Upload is data of this machine that a job needs elsewhere.
type Upload struct {
	// ID is the data root of the job on the cluster.
	ID string
	// Files and Bytes are the numbers of files and of their bytes.
	Files int
	Bytes int64
	// AtOnce makes Send announce all files together. A leader of release 0.8 checks the room only for those of one
	// announcement, and would evict the earlier ones.
	AtOnce bool

	content Content // of the list, or of the only file of an Output
	output  bool
	files   []File            // every content once, and then the list
	paths   map[string]string // hash -> a file with that content
}

// Pack reads files of this machine for a job with this data root. It calls progress with the
// number of bytes that it has read and that of all.
func Pack(ctx context.Context, root string, paths []string, progress func(done, all int64)) (*Upload, error) {
	return PackPlaced(ctx, root, paths, nil, progress)
}

// PackPlaced is Pack with further files: placed maps their paths in the list to those on this machine.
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
			return nil, errors.New("files with such names cannot be sent: " + at)
		}
		files[at] = path
	}
	return packFiles(ctx, top, files, progress)
}

// packFiles reads files of this machine, which the list has at the paths that are the keys.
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

// Send sends a coordinator what it lacks of the upload. It calls progress with the number of
// bytes that are there and that of all. worked reports whether it sent anything before an
// error; another call continues.
func (p *Upload) Send(ctx context.Context, to grpc.ClientConnInterface, progress func(done, all int64)) (worked bool, err error) {
	chunk := MaxAnnounced
	if p.AtOnce {
		chunk = max(chunk, len(p.files))
	}

	before, all := int64(0), sizeOf(p.files)
	for files := range slices.Chunk(p.files, chunk) {
		sent, err := p.sendSome(ctx, to, files, func(done int64) { progress(before+done, all) })
		if worked = worked || sent; err != nil {
			return worked, err
		}
		before += sizeOf(files)
	}
	return worked, nil
}

// SendList is Send for the list alone.
func (p *Upload) SendList(ctx context.Context, to grpc.ClientConnInterface) (worked bool, err error) {
	return p.sendSome(ctx, to, p.files[len(p.files)-1:], func(int64) {})
}

func sizeOf(files []File) (bytes int64) {
	for _, f := range files {
		bytes += f.Size
	}
	return bytes
}

// sendSome is Send for the files of one announcement.
func (p *Upload) sendSome(ctx context.Context, to grpc.ClientConnInterface, files []File, progress func(done int64)) (worked bool, err error) {
	worked, continued, err := p.attempt(ctx, to, files, progress)
	// The beginning of a file may have come from a damaged copy. The coordinator has dropped it now.
	for ; continued > 0 && status.Code(err) == codes.Aborted; continued-- {
		_, _, err = p.attempt(ctx, to, files, progress)
	}
	return worked, err
}

// attempt is one try of sendSome. It also returns the number of files whose beginning the coordinator had.
func (p *Upload) attempt(ctx context.Context, to grpc.ClientConnInterface, files []File, progress func(done int64)) (worked bool, continued int, err error) {
	all := sizeOf(files)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	quiet := time.AfterFunc(idleTimeout+ReadTime(all), func() { // the coordinator verifies what it has
		cancel(status.Error(codes.Unavailable, "the coordinator has stopped taking data"))
	})
	defer quiet.Stop()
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
	err = p.sendAll(ctx, to, missing.GetFiles(), quiet, func(bytes int) {
		worked, done = true, done+int64(bytes)
		progress(done)
	})
	return worked, continued, cause(ctx, err)
}

// sendAll sends the rest of some files. After each chunk it resets quiet, and calls sent.
func (p *Upload) sendAll(ctx context.Context, to grpc.ClientConnInterface, missing []*pb.FilePart, quiet *time.Timer, sent func(bytes int)) error {
	stream, err := pb.NewFilesClient(to).Send(ctx)
	if err != nil {
		return err
	}
	defer advancing(ctx)()
	timeout, link := idleTimeout, slowlink.NewMeter()
	for _, m := range missing {
		err := p.sendOne(m, link, func(c *pb.FileChunk) error {
			if err := stream.Send(c); err != nil {
				return err
			}
			timeout = max(timeout, storeTime(c)) // the coordinator takes nothing meanwhile
			quiet.Reset(timeout + link.Backlog())
			sent(len(c.GetData()))
			return nil
		})
		if errors.Is(err, io.EOF) { // the coordinator's own error comes from CloseAndRecv
			break
		}
		if err != nil {
			return err
		}
	}
	_, err = stream.CloseAndRecv()
	return err
}

// advancing reports progress to ctx until stop is called. A sender cannot see its buffers drain, which takes minutes
// on a slow link. The transfer's own deadline and the keepalive of its connection supervise it meanwhile.
func advancing(ctx context.Context) (stop func()) {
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

// sendOne sends the rest of a file.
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
		return fmt.Errorf("%s changed while it was sent; send it again: %w", path, err)
	}
	return err
}

// cause returns why ctx ended if it has, otherwise err.
func cause(ctx context.Context, err error) error {
	if why := context.Cause(ctx); err != nil && why != nil {
		return why
	}
	return err
}
