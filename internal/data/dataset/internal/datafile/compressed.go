package datafile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
)

func (s *File) rawHead() []byte {
	if s.Prefix != nil {
		return s.Prefix[:min(len(s.Prefix), filekind.HeadBytes)]
	}
	head := make([]byte, filekind.HeadBytes)
	n, _ := s.OS.ReadAt(head, 0) // Ignore the error: it is reported later, when the file is read.
	return head[:n]
}

// IsPacked reports whether the file is compressed, for example with gzip.
func (s *File) IsPacked() bool { return s.packing.Unpack != nil }

// Is reports whether the first bytes of the decompressed file match the file type c.
func (s *File) Is(c filekind.Class) bool { return filekind.Sniff(s.Head(), c|filekind.Tar).Is(c) }

// Head returns the first bytes of the decompressed file. If reading fails, it returns as many bytes as it could read.
func (s *File) Head() string {
	if !s.IsPacked() {
		return string(s.rawHead())
	}
	r, err := s.packing.Unpack(io.NewSectionReader(s.OS, 0, s.Size), s.Size)
	if err != nil {
		return ""
	}
	head, _ := io.ReadAll(io.LimitReader(r, filekind.HeadBytes))
	return string(head)
}

// ReaderAt gives random access to the decompressed content, and returns its size. A compressed file is first
// decompressed to a temporary file, which Close removes.
func (s *File) ReaderAt(ctx context.Context) (io.ReaderAt, int64, error) {
	if !s.IsPacked() {
		return contextReaderAt{ctx, s.OS}, s.Size, nil
	}
	r, err := s.Reader(ctx)
	if err != nil {
		return nil, 0, err
	}
	if s.unpacked, err = os.CreateTemp("", "lockstep-*.unpacked"); err != nil {
		return nil, 0, fmt.Errorf("unpack %s: %w", s.Name, err)
	}
	size, err := io.Copy(s.unpacked, r)
	if failed := (*os.PathError)(nil); errors.As(err, &failed) {
		return nil, 0, fmt.Errorf("unpack %s: %w", s.Name, err)
	} else if err != nil {
		return nil, 0, s.Unreadable(err)
	}
	return contextReaderAt{ctx, s.unpacked}, size, nil
}

type contextReaderAt struct {
	ctx context.Context
	r   io.ReaderAt
}

func (c contextReaderAt) ReadAt(p []byte, offset int64) (int, error) {
	n, err := io.ReadFull(WithContext(c.ctx, io.NewSectionReader(c.r, offset, int64(len(p)))), p)
	if err == io.ErrUnexpectedEOF {
		err = io.EOF
	}
	return n, err
}
