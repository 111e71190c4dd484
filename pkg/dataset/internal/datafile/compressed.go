package datafile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/format/compressed"
)

// Uncompressed returns a file name in lower case, without the extension of its compression.
func Uncompressed(name string) string {
	name = unicode15.ToLower(name)
	for _, extension := range []string{".gz", ".zst", ".zstd"} {
		name = strings.TrimSuffix(name, extension)
	}
	return name
}

// headSize is the number of bytes that tell the kind of a file.
const headSize = 512

func (s *File) rawHead() []byte {
	if s.Prefix != nil {
		return s.Prefix[:min(len(s.Prefix), headSize)]
	}
	head := make([]byte, headSize)
	n, _ := s.OS.ReadAt(head, 0) // what cannot be read is reported later
	return head[:n]
}

// Head returns how the unpacked file begins, as far as it can be read.
func (s *File) Head() string {
	if s.Compression == "" {
		return string(s.rawHead())
	}
	r, err := compressed.NewReader(s.Compression, io.NewSectionReader(s.OS, 0, s.Size), s.Size)
	if err != nil {
		return ""
	}
	head, _ := io.ReadAll(io.LimitReader(r, headSize))
	return string(head)
}

// ReaderAt returns the unpacked bytes and their number. A compressed file is unpacked to a
// temporary file, which Close removes.
func (s *File) ReaderAt(ctx context.Context) (io.ReaderAt, int64, error) {
	if s.Compression == "" {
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
