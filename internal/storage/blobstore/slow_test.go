package blobstore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// chunks is a stream with some parts of files.
type chunks struct {
	grpc.ServerStream
	left []*pb.FileChunk
}

func (c *chunks) Recv() (*pb.FileChunk, error) {
	if len(c.left) == 0 {
		return nil, io.EOF
	}
	next := c.left[0]
	c.left = c.left[1:]
	return next, nil
}

func (*chunks) Context() context.Context { return context.Background() }

func (*chunks) SendAndClose(*pb.SendResponse) error { return nil }

// busy is a coordinator that has all bytes of the files, but takes a pause to check them.
type busy struct {
	grpc.ClientStream
	pause time.Duration
}

func (busy) Invoke(_ context.Context, _ string, request, answer any, _ ...grpc.CallOption) error {
	for _, f := range request.(*pb.MissingRequest).GetFiles() {
		f.Have = f.Size
		answer.(*pb.MissingResponse).Files = append(answer.(*pb.MissingResponse).Files, f)
	}
	return nil
}

func (b busy) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return waiting{b, ctx}, nil
}

type waiting struct {
	busy
	ctx context.Context
}

func (waiting) SendMsg(any) error { return nil }
func (waiting) CloseSend() error  { return nil }

func (w waiting) RecvMsg(any) error {
	select {
	case <-time.After(w.pause):
		return nil
	case <-w.ctx.Done():
		return w.ctx.Err()
	}
}

// Neither side takes the other one for dead while a large file is checked on a slow disk.
func TestLargeFilesAreChecked(t *testing.T) {
	p := pack(t, map[string]string{"t.csv": "1234"})
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t, 0)
		if _, err := s.expect(t.Context(), p.files[:1]); err != nil {
			t.Fatal(err)
		}
		s.hash = func(ctx context.Context, path string) (digest.Sum, error) {
			time.Sleep(10 * idleTimeout)
			return hashFile(ctx, path)
		}
		raw, err := hex.DecodeString(p.files[0].SHA256)
		if err != nil {
			t.Fatal(err)
		}
		sent := &chunks{left: []*pb.FileChunk{{Sha256: raw, Size: 4, Data: []byte("1234")}}}
		if err := (&Server{Store: s, Accepts: true}).Send(sent); err != nil || !s.HasFile(p.files[0]) {
			t.Errorf("receive: %v", err)
		}
		large := &Upload{files: []File{{SHA256: p.files[0].SHA256, Size: 50 << 30}}, paths: p.paths}
		if _, err := large.Send(t.Context(), busy{pause: 10 * idleTimeout}, func(int64, int64) {}); err != nil {
			t.Errorf("send: %v", err)
		}
		if _, err := p.Send(t.Context(), busy{pause: 10 * idleTimeout}, func(int64, int64) {}); err == nil {
			t.Error("waits for ever for the check of a small file")
		}
	})
}

// sendInHalves sends files in two chunks each to a store whose disk takes a pause for each file.
func sendInHalves(t *testing.T, pause time.Duration, contents ...string) (took time.Duration, err error) {
	s, sent := newStore(t, 0), &chunks{}
	s.hash = func(ctx context.Context, path string) (digest.Sum, error) {
		time.Sleep(pause)
		return hashFile(ctx, path)
	}
	for _, content := range contents {
		sum, size := sha256.Sum256([]byte(content)), int64(len(content))
		if _, err := s.expect(t.Context(), []File{{SHA256: hex.EncodeToString(sum[:]), Size: size}}); err != nil {
			t.Fatal(err)
		}
		sent.left = append(sent.left, &pb.FileChunk{Sha256: sum[:], Size: size, Data: []byte(content[:size/2])},
			&pb.FileChunk{Sha256: sum[:], Size: size, Offset: size / 2, Data: []byte(content[size/2:])})
	}
	began := time.Now()
	err = (&Server{Store: s, Accepts: true}).Send(sent)
	took = time.Since(began)
	time.Sleep(3 * pause) // until the disk has finished
	return took, err
}

// The first chunks of a transfer are small on any link.
func TestSmallFilesInChunksShareTheWaitsOfTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if took, err := sendInHalves(t, time.Second, "1234", "5678", "9012"); err != nil || took != time.Second {
			t.Errorf("%v after %s", err, took)
		}
	})
}

func TestHangingDiskEndsAnUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var contents []string
		for i := range maxSyncs + 1 {
			contents = append(contents, fmt.Sprint("file ", i))
		}
		if took, err := sendInHalves(t, time.Hour, contents...); status.Code(err) != codes.Unavailable || took != idleTimeout {
			t.Errorf("%v after %s", err, took)
		}
	})
}
