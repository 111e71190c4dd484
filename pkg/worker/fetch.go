package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// fetch implements [world.fetch]. It downloads the training state of another worker.
func (p *peers) fetch(ctx context.Context, source *pb.Member, want *pb.FetchStateRequest, whole bool, through func(io.Reader) io.Reader, use func(io.Reader) error) error {
	return p.receive(ctx, source, want, func(from io.Reader) error {
		if whole {
			return p.disk.Spool(want.GetJobId(), through(from), use)
		}
		return use(through(from))
	})
}

// receive requests a training state from another worker, and passes a reader that streams the state to the callback.
func (p *peers) receive(ctx context.Context, source *pb.Member, want *pb.FetchStateRequest, use func(io.Reader) error) error {
	conn, err := p.endpoint.NewClient(source)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := p.timeout()
	late := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("the other worker sent nothing for %s", timeout)) })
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

// chunkReader presents the chunks in which a training state arrives as one io.Reader.
type chunkReader struct {
	next            func() (*pb.StateChunk, error)
	left            []byte
	received, total int64
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.left) == 0 {
		chunk, err := r.next()
		if errors.Is(err, io.EOF) {
			return 0, io.EOF // If the stream ended too early, the checkpoint decoder will detect that.
		}
		if err != nil {
			return 0, fmt.Errorf("the transfer stopped after %d of about %d bytes: %w", r.received, r.total, err)
		}
		r.left, r.total = chunk.Data, cmp.Or(r.total, chunk.TotalBytes)
		r.received += int64(len(chunk.Data))
	}
	n := copy(p, r.left)
	r.left = r.left[n:]
	return n, nil
}
