// Package compressed recognizes gzip and zstd files by their first bytes, and decompresses them in bounded memory.
//
// A stream is read once, on the calling goroutine. A zstd file needs the memory of its window, at most 128 MiB, and fails if
// it unpacks to far more than its size. The readers of datasets and the search for their splits share these rules.
package compressed

import (
	"bufio"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"
)

// A zstd file may unpack to smallFile bytes, or to maxRatio times its size, which is the most
// that gzip can reach. maxWindow is that of zstd --long.
const (
	smallFile = 256 << 20
	maxRatio  = 1032
	maxWindow = 128 << 20
)

// ErrTooLarge and ErrWindow mean that a file exceeds a limit, and need not be damaged: show the message after its name.
var (
	ErrTooLarge = fmt.Errorf("unpacks to more than %d times its size; unpack it first if that is right", maxRatio)
	ErrWindow   = fmt.Errorf("needs a zstd window of more than %d MiB; compress it with --long=27 or less", maxWindow>>20)
)

// KindOf returns the compression of a file: "gzip", "zstd" or "".
func KindOf(file io.ReaderAt) (string, error) {
	var magic [4]byte
	n, err := file.ReadAt(magic[:], 0)
	if err != nil && err != io.EOF {
		return "", err
	}

	switch head := string(magic[:n]); {
	case strings.HasPrefix(head, "\x1f\x8b"):
		return "gzip", nil
	case head == "\x28\xb5\x2f\xfd", len(head) == 4 && head[0]&0xf0 == 0x50 && head[1:] == "\x2a\x4d\x18": // pzstd begins with a skippable frame
		return "zstd", nil
	}
	return "", nil
}

// NewReader decompresses a file of size bytes whose kind is "gzip" or "zstd". The reader need not be closed.
func NewReader(kind string, file io.Reader, size int64) (io.Reader, error) {
	raw := bufio.NewReaderSize(file, 1<<16)
	if kind == "gzip" {
		return gzip.NewReader(raw)
	}

	limit := max(smallFile, maxRatio*size)
	head, _ := raw.Peek(zstd.HeaderMaxSize) // what cannot be read is reported later
	var frame zstd.Header
	if frame.Decode(head) == nil && frame.FrameContentSize > uint64(limit) {
		return nil, ErrTooLarge
	}
	z, err := zstd.NewReader(raw, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow)) // starts no goroutine
	return &limitedReader{z, limit}, err
}

// limitedReader enforces the limits of a zstd file.
type limitedReader struct {
	r    io.Reader
	left int64
}

func (l *limitedReader) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	if l.left -= int64(n); l.left < 0 {
		return 0, ErrTooLarge
	}
	if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		err = ErrWindow
	}
	return n, err
}
