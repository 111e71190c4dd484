package blobstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// This file transfers single files, such as checkpoints and models, as streams. A transfer takes a few MiB of memory
// regardless of the file's size, and needs no disk space on the worker.

// Content opens a file's bytes for reading. It is called again for each attempt to send the file.
type Content func() (io.ReadCloser, error)

// Generated returns a Content whose bytes are produced by calling write in a goroutine. Closing the reader waits for
// that call to return.
func Generated(write func(io.Writer) error) Content {
	return func() (io.ReadCloser, error) {
		r, w := io.Pipe()
		g := &generated{PipeReader: r}
		g.writing.Go(func() { w.CloseWithError(write(w)) })
		return g, nil
	}
}

type generated struct {
	*io.PipeReader
	writing sync.WaitGroup
}

func (g *generated) Close() error {
	defer g.writing.Wait()
	return g.PipeReader.Close()
}

// Describe reads the content, and returns its hash and length.
func (c Content) Describe() (File, error) {
	r, err := c()
	if err != nil {
		return File{}, err
	}
	defer r.Close()
	return Describe(func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return err
	})
}

// Describe returns the hash and length of the bytes that the write callback produces.
func Describe(write func(io.Writer) error) (File, error) {
	h := digest.New()
	err := write(h)
	return File{h.Sum().SHA256, h.Size()}, err
}

// Output returns an upload that consists of a single checkpoint or model, without a file list.
func Output(f File, content Content) *Upload {
	return &Upload{Files: 1, Bytes: f.Size, files: []File{f}, content: content, output: true}
}

// Receive returns a reader that concatenates the byte slices returned by next, until next returns an error such as
// io.EOF.
func Receive(next func() ([]byte, error)) io.Reader { return &received{next: next} }

type received struct {
	next func() ([]byte, error)
	left []byte
}

func (r *received) Read(p []byte) (n int, err error) {
	for len(r.left) == 0 {
		if r.left, err = r.next(); err != nil {
			return 0, err
		}
	}
	n = copy(p, r.left)
	r.left = r.left[n:]
	return n, nil
}

// Read streams a file from the remote machine, and calls the callback with a reader of the file's content. It returns
// ErrAbsent if the machine does not have the file. If the content does not match the hash, the reader fails with
// ErrDiffers.
func (s Source) Read(ctx context.Context, f File, use func(io.Reader) error) error {
	return s.fetch(ctx, []*pb.FilePart{f.Part()}, func(next func() (*pb.FileChunk, error)) error {
		first, err := next()
		if err == io.EOF {
			return ErrAbsent
		}
		if err != nil {
			return err
		}
		r := &received{left: first.GetData(), next: func() ([]byte, error) {
			c, err := next()
			return c.GetData(), err
		}}
		return use(f.Verify(r))
	})
}

// Put stores a file from a reader, unless the store already has an intact copy.
func (s *Store) Put(ctx context.Context, f File, r io.Reader) error {
	if missing, err := s.expect(ctx, []File{f}); len(missing) == 0 || err != nil {
		return err
	}
	s.restart(f) // Discard any bytes from an earlier transfer, which may have come from a damaged copy.
	defer s.sums.received(f)
	defer s.release([]File{f})
	return errors.Join(s.writeAll(ctx, f, r), s.syncNames())
}

// writeAll copies a file from a reader into the store, one chunk at a time. Space for the file must already be
// reserved.
func (s *Store) writeAll(ctx context.Context, f File, r io.Reader) error {
	buffer := make([]byte, min(f.Size, chunkBytes))
	for offset := int64(0); ; offset += chunkBytes {
		progress.Advance(ctx)
		data := buffer[:min(f.Size-offset, chunkBytes)]
		if err := readChunk(r, f, offset, data); err != nil {
			return err
		}
		if err := s.write(ctx, f, offset, data); err != nil || offset+chunkBytes >= f.Size {
			return err
		}
	}
}

// readChunk fills data with the next bytes from the reader. The file and the current offset are used only in the error
// message.
func readChunk(r io.Reader, f File, offset int64, data []byte) error {
	_, err := io.ReadFull(r, data)
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return fmt.Errorf("the transfer stopped after %d of %d bytes: %w", offset, f.Size, err)
	}
	return nil
}
