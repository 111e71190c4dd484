// Package logtail keeps the end of a node's log in memory, so that an administrator can read it from another machine.
//
// A [Buffer] receives a copy of every log entry, and drops the oldest lines once it holds 64 KiB. A coordinator serves
// its own buffer. A worker sends its buffer piece by piece with its heartbeats, and the leader collects the pieces in
// another buffer, which is still there when the worker is lost.
package logtail

import (
	"bytes"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// Size is the maximum number of bytes that a Buffer keeps, which is enough for a few hundred lines.
const Size = 64 << 10

// Buffer holds the last [Size] bytes of a log. The zero value is empty, and is safe for concurrent use.
type Buffer struct {
	mu      sync.Mutex // guards the fields below
	text    []byte
	dropped int64 // the number of bytes that were written before text
}

// Write appends to the log, and drops its oldest lines if necessary. It never fails.
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text = append(b.text, p...)
	kept := Last(b.text, Size)
	b.dropped += int64(len(b.text) - len(kept))
	b.text = kept
	return len(p), nil
}

// From returns up to limit bytes of the log, and the offset at which to continue. Offsets count all bytes that were
// ever written. If the bytes at the offset have been dropped, the result begins with the oldest line that is left.
func (b *Buffer) From(offset int64, limit int) (text []byte, next int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	offset = max(offset, b.dropped)
	text = b.text[offset-b.dropped:]
	text = bytes.Clone(text[:min(len(text), limit)])
	return text, offset + int64(len(text))
}

// String returns all that is left of the log, as valid UTF-8.
func (b *Buffer) String() string {
	text, _ := b.From(0, Size)
	return string(bytes.ToValidUTF8(text, []byte("?")))
}

// Last returns at most n bytes from the end of a text. The result starts at the beginning of a line, unless the last
// line alone is too long.
func Last(text []byte, n int) []byte {
	if len(text) <= n {
		return text
	}
	if _, lines, _ := bytes.Cut(text[len(text)-n-1:], []byte("\n")); len(lines) > 0 {
		return lines
	}
	return text[len(text)-n:]
}

// Tee returns a logger that writes both to log and to b. Whatever the level and the format of log, b gets the entries
// of level info and above, as text with times in UTC.
func (b *Buffer) Tee(log *zap.Logger) *zap.Logger {
	conf := zap.NewProductionEncoderConfig()
	conf.EncodeDuration = zapcore.StringDurationEncoder
	conf.EncodeTime = func(t time.Time, out zapcore.PrimitiveArrayEncoder) {
		out.AppendString(t.UTC().Format("2006-01-02 15:04:05.000Z"))
	}
	own := zapcore.NewCore(zapcore.NewConsoleEncoder(conf), zapcore.AddSync(b), zap.InfoLevel)
	return log.WithOptions(zap.WrapCore(func(c zapcore.Core) zapcore.Core { return zapcore.NewTee(c, own) }))
}
