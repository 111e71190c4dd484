package filekind

import (
	"bufio"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// These constants limit the decompression of zstd files. The output may be as large as maxRatio times the compressed
// size, and an output of up to smallFile bytes is always allowed. maxRatio is the highest ratio that gzip can reach.
// maxWindow is the window size of zstd --long.
const (
	smallFile = 256 << 20
	maxRatio  = 1032
	maxWindow = 128 << 20
)

// ErrTooLarge and ErrWindow mean that a compressed file exceeds a limit, although it may be intact. Show the message
// after the file's name.
var (
	ErrTooLarge = fmt.Errorf("the file unpacks to more than %d times its size, which is over the safety limit; if you trust the file, unpack it yourself first", maxRatio)
	ErrWindow   = fmt.Errorf("the file needs a zstd window of more than %d MiB; compress it again with zstd --long=27 or less", maxWindow>>20)
)

func gunzip(file io.Reader, _ int64) (io.Reader, error) {
	return gzip.NewReader(bufio.NewReaderSize(file, 1<<16))
}

func unzstd(file io.Reader, size int64) (io.Reader, error) {
	raw := bufio.NewReaderSize(file, 1<<16)
	limit := max(smallFile, maxRatio*size)
	head, _ := raw.Peek(zstd.HeaderMaxSize) // A read error surfaces again during decompression.
	var frame zstd.Header
	if frame.Decode(head) == nil && frame.FrameContentSize > uint64(limit) {
		return nil, ErrTooLarge
	}
	// With a concurrency of 1, the decoder starts no goroutine.
	z, err := zstd.NewReader(raw, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	return &limitedReader{z, limit}, err
}

// limitedReader limits the decompressed size of a zstd file, and translates the decoder's window size errors into
// ErrWindow.
type limitedReader struct {
	r    io.Reader
	left int64
}

func (l *limitedReader) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	l.left -= int64(n)
	if l.left < 0 {
		return 0, ErrTooLarge
	}
	if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		err = ErrWindow
	}
	return n, err
}
