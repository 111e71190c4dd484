package worker

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// fetch implements world.
func (p *peers) fetch(ctx context.Context, source *pb.Member, want *pb.FetchStateRequest, whole bool, through func(io.Reader) io.Reader, use func(io.Reader) error) error {
	return p.receive(ctx, source, want, func(from io.Reader) error {
		if whole {
			p.disk.budget.MakeRoom(p.disk.stateBytes(want.GetJobId()))
			return p.disk.spool(through(from), use)
		}
		return use(through(from))
	})
}

// stateBytes returns the size of the newest checkpoint of a job, or 0 if there is none.
func (d *disk) stateBytes(job string) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.jobLocked(job).newest.Bytes
}

// spool writes a checkpoint to a file, verifies it, and then calls use with that file. If the disk fails, use
// gets the checkpoint unverified. It is read only once, because a rank that passes it on cannot send it again.
func (d *disk) spool(from io.Reader, use func(io.Reader) error) error {
	file, err := os.Create(d.incoming())
	if err != nil {
		return use(from)
	}
	defer os.Remove(file.Name())
	defer file.Close() // nothing in it has to last
	return d.spoolTo(file, from, use)
}

func (d *disk) spoolTo(file io.ReadWriteSeeker, from io.Reader, use func(io.Reader) error) error {
	out := &spoolWriter{file: file}
	_, err := checkpoint.Verify(bufio.NewReaderSize(io.TeeReader(from, out), chunkBytes))
	content := io.Reader(file)
	if out.err != nil {
		d.log.Warn("could not write an incoming state to the disk; fetching it straight into memory", zap.Error(out.err))
		content = io.MultiReader(file, &out.unwritten, from)
	} else if err != nil {
		return err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return use(bufio.NewReader(content))
}

// spoolWriter keeps the bytes that its file does not take.
type spoolWriter struct {
	file      io.Writer
	err       error // of the first write that failed
	unwritten bytes.Buffer
}

func (w *spoolWriter) Write(p []byte) (n int, _ error) {
	if w.err == nil {
		n, w.err = w.file.Write(p)
	}
	w.unwritten.Write(p[n:])
	return n, w.err
}

// receive calls use with the state of another worker while it arrives.
func (p *peers) receive(ctx context.Context, source *pb.Member, want *pb.FetchStateRequest, use func(io.Reader) error) error {
	conn, err := p.endpoint.NewClient(source)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := p.timeout()
	late := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("received nothing for %s", timeout)) })
	defer late.Stop()
	stream, err := pb.NewPeerClient(conn).FetchState(ctx, want)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return use(&chunkReader{next: func() (*pb.StateChunk, error) {
		late.Reset(timeout)
		defer late.Stop()
		chunk, err := stream.Recv()
		progress.Advance(ctx)
		if err != nil && !errors.Is(err, io.EOF) {
			err = cmp.Or(context.Cause(ctx), err)
		}
		return chunk, err
	}})
}

// chunkReader reads the chunks of a state as one stream.
type chunkReader struct {
	next            func() (*pb.StateChunk, error)
	left            []byte
	received, total int64
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.left) == 0 {
		chunk, err := r.next()
		if errors.Is(err, io.EOF) {
			return 0, io.EOF // the decoder notices if that is too early
		}
		if err != nil {
			return 0, fmt.Errorf("after %d of about %d bytes: %w", r.received, r.total, err)
		}
		r.left, r.total = chunk.Data, cmp.Or(r.total, chunk.TotalBytes)
		r.received += int64(len(chunk.Data))
	}
	n := copy(p, r.left)
	r.left = r.left[n:]
	return n, nil
}
