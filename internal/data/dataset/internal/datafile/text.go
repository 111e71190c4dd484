package datafile

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math/bits"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// Text returns a reader of the file's text, converted to UTF-8. encoding is the job's setting, which describes the
// training file. For any other file, it applies only if the file's own encoding cannot be detected.
func (s *File) Text(ctx context.Context, encoding string, training bool) (*textfile.Text, error) {
	if err := filekind.CheckText(s.Name, s.Head()); err != nil {
		return nil, s.Errorf("%v", err)
	}
	if encoding != "" && !training {
		raw, err := s.Reader(ctx)
		if err != nil {
			return nil, err
		}
		if encoding, err = textfile.OwnEncoding(raw, encoding); err != nil {
			return nil, s.Unreadable(err)
		}
	}
	t, err := textfile.NewText(func() (*bufio.Reader, error) { return s.Reader(ctx) }, encoding)
	var e *Error
	if err != nil && !errors.As(err, &e) {
		err = s.Unreadable(err)
	}
	if err == nil {
		s.Decoded = t
	}
	return t, err
}

// TextRun is the approximate size, in bytes, of the chunks in which a long text is tokenized.
const TextRun = 1 << 16

// NotText returns the error for a chunk of text that contains invalid UTF-8. line is the number of the line on which
// the chunk begins.
func NotText(src *File, run []byte, line int) error {
	for {
		before, rest, more := bytes.Cut(run, []byte("\n"))
		if !utf8.Valid(before) || !more {
			return src.NotUTF8(line, "", string(before))
		}
		run = rest
		line++
	}
}

// Characters reads the next n characters of r, or up to the end of r, and passes them to f in pieces. A piece may end
// in the middle of a character. f receives the piece's bytes and the number of characters that begin in it.
func Characters(r *bufio.Reader, n int64, f func(b []byte, begun int64) error) error {
	for {
		if _, err := r.Peek(1); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		b, _ := r.Peek(r.Buffered()) // Peek cannot fail, because these bytes are already buffered.
		size, begun := firstCharacters(b, n)
		if err := f(b[:size], begun); err != nil {
			return err
		}
		n -= begun
		if _, err := r.Discard(size); err != nil || size < len(b) {
			return err
		}
	}
}

// firstCharacters returns the size in bytes of the first n characters of b, or len(b) if b has fewer. The second result
// is the number of characters that begin in those bytes.
func firstCharacters(b []byte, n int64) (size int, begun int64) {
	for ; size+8 <= len(b) && begun+8 <= n; size += 8 {
		word := binary.LittleEndian.Uint64(b[size:])
		// Count the bytes that are not UTF-8 continuation bytes (10xxxxxx), eight at a time.
		begun += int64(8 - bits.OnesCount64(word&^(word<<1)&0x8080808080808080))
	}
	for ; size < len(b); size++ {
		if utf8.RuneStart(b[size]) {
			if begun == n {
				break
			}
			begun++
		}
	}
	return size, begun
}

// Runs reads the next n characters of r, and passes them to f in chunks of roughly TextRun bytes. A chunk ends after a
// space or a newline if possible.
func Runs(r *bufio.Reader, n int64, f func(run []byte) error) error {
	run := make([]byte, 0, 3*TextRun)
	err := Characters(r, n, func(b []byte, _ int64) error {
		run = append(run, b...)
		end := bytes.LastIndexAny(run, " \n") + 1
		if end == 0 {
			// There is no white space, so cut before the last character, which may be incomplete.
			end = bytes.LastIndexFunc(run, func(rune) bool { return true })
		}
		if len(run) < TextRun || end < TextRun/2 && len(run) < 2*TextRun {
			return nil
		}
		if err := f(run[:end]); err != nil {
			return err
		}
		run = append(run[:0], run[end:]...)
		return nil
	})
	if err != nil || len(run) == 0 {
		return err
	}
	return f(run)
}
