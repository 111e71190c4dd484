package datafile

import (
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// A zstd file may unpack to smallFile bytes, or to maxRatio times its size, which is the most
// that gzip can reach. maxWindow is that of zstd --long.
const (
	smallFile = 256 << 20
	maxRatio  = 1032
	maxWindow = 128 << 20
)

var errTooLarge = fmt.Errorf("unpacks to more than %d times its size; unpack it first if that is right", maxRatio)

// compressionOf names the compression of a file that begins with head, or returns "".
func compressionOf(head string) string {
	switch {
	case strings.HasPrefix(head, "\x1f\x8b"):
		return "gzip"
	case head == "\x28\xb5\x2f\xfd", len(head) == 4 && head[0]&0xf0 == 0x50 && head[1:] == "\x2a\x4d\x18": // pzstd begins with a skippable frame
		return "zstd"
	}
	return ""
}

// Uncompressed returns a file name in lower case, without the extension of its compression.
func Uncompressed(name string) string {
	name = unicode15.ToLower(name)
	for _, extension := range []string{".gz", ".zst", ".zstd"} {
		name = strings.TrimSuffix(name, extension)
	}
	return name
}

func (s *File) decompress(raw io.Reader) (io.Reader, error) {
	raw = bufio.NewReaderSize(raw, 1<<16)
	if s.Compression == "gzip" {
		return gzip.NewReader(raw)
	}
	limit := max(smallFile, maxRatio*s.Size)
	var frame zstd.Header
	if frame.Decode(s.rawHead()) == nil && frame.FrameContentSize > uint64(limit) {
		return nil, errTooLarge
	}
	z, err := zstd.NewReader(raw, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow)) // starts no goroutine
	return &limitedReader{z, limit}, err
}

// limitedReader fails after too many bytes.
type limitedReader struct {
	r    io.Reader
	left int64
}

func (l *limitedReader) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	if l.left -= int64(n); l.left < 0 {
		return 0, errTooLarge
	}
	return n, err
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
	r, err := s.decompress(io.NewSectionReader(s.OS, 0, s.Size))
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
