package dataset

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
)

// textRun is the least number of bytes of text that are cut into tokens at a time.
const textRun = 1 << 16

// scan calls f with the text of a split, run after run; a run ends at white space
// if there is any in it, so that no word is cut. A part counts characters.
func (o *Text) scan(ctx context.Context, e *env, s split, t Tokens, f func(run string, src *source) error) error {
	src, err := e.open(s.path, s.files.Path)
	if err != nil {
		return err
	}
	defer src.Close()
	r, err := o.text(ctx, src, t, s.fitted)
	if err != nil {
		return err
	}
	n := int64(0)
	if err = characters(r, 1<<62, func(_ []byte, begun int64) error { n += begun; return nil }); err != nil {
		return src.unreadable(err)
	}
	lo, hi := s.part.cut(n)
	if hi <= lo {
		return src.bad("has no text for this set (%d characters); check skip, take and fraction", n)
	}
	if r, err = o.text(ctx, src, t, s.fitted); err != nil {
		return err
	}
	line := 1
	if err := characters(r, lo, func(b []byte, _ int64) error { line += bytes.Count(b, []byte("\n")); return nil }); err != nil {
		return src.unreadable(err)
	}
	if s.seen != nil {
		defer func() { s.seen.Encoding = src.decoded.Encoding() }()
	}
	return runs(r, hi-lo, func(run []byte) error {
		if !utf8.Valid(run) {
			return notText(src, run, line)
		}
		line += bytes.Count(run, []byte("\n"))
		return f(string(run), src)
	})
}

// text returns the characters of a file. The first rules take them as they are stored.
func (o *Text) text(ctx context.Context, src *source, t Tokens, training bool) (*bufio.Reader, error) {
	text, err := src.text(ctx, o.Encoding, training)
	switch {
	case err != nil:
		return nil, err
	case t.Version == encoder.FirstSplitter:
		return text.Reader, nil
	}
	return bufio.NewReaderSize(norm.NFC.Reader(textfile.Lines(text)), textRun), nil
}

// notText says what is wrong with a run, which begins on a line, of bytes that are not
// all UTF-8.
func notText(src *source, run []byte, line int) error {
	for {
		before, rest, more := bytes.Cut(run, []byte("\n"))
		if !utf8.Valid(before) || !more {
			return src.notUTF8(line, "", string(before))
		}
		run = rest
		line++
	}
}

// characters calls f with the next n characters of r, or all that there are, piece by
// piece: their bytes, and how many characters begin in them.
func characters(r *bufio.Reader, n int64, f func(b []byte, begun int64) error) error {
	for {
		if _, err := r.Peek(1); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		b, _ := r.Peek(r.Buffered()) // they are there
		size, begun := len(b), int64(0)
		for i, c := range b {
			if !utf8.RuneStart(c) {
				continue
			}
			if begun == n {
				size = i
				break
			}
			begun++
		}
		if err := f(b[:size], begun); err != nil {
			return err
		}
		n -= begun
		if _, err := r.Discard(size); err != nil || size < len(b) {
			return err
		}
	}
}

// runs calls f with the next n characters of r, run after run.
func runs(r *bufio.Reader, n int64, f func(run []byte) error) error {
	run := make([]byte, 0, 3*textRun)
	err := characters(r, n, func(b []byte, _ int64) error {
		run = append(run, b...)
		end := bytes.LastIndexAny(run, " \n") + 1
		if end == 0 {
			end = bytes.LastIndexFunc(run, func(rune) bool { return true }) // the last character may not be whole
		}
		if len(run) < textRun || end < textRun/2 && len(run) < 2*textRun {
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
