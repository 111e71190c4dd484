package text

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// all is a character count larger than any text, and is used to mean "no limit".
const all = 1 << 62

// scanner reads the files of a split.
type scanner struct {
	e *core.Env
	core.Split
	encoding string
	tokens   core.Tokens
}

// Scan reads the text of a split, which is a file, a folder or a glob pattern, and calls f with one chunk (run) at a
// time. A chunk never spans two files. If it contains white space, it ends at white space, so that no word is cut in
// two.
//
// s.Part selects a range of characters, which are counted across all files together.
func Scan(ctx context.Context, e *core.Env, s core.Split, encoding string, t core.Tokens, f func(file, run string) error) error {
	files, err := e.TableFiles(ctx, s.Path, s.Files.Path)
	if err != nil {
		return err
	}
	texts := scanner{e, s, encoding, t}

	needed, p := int64(all), s.Part
	whole := p.Skip == 0 && p.Take == 0 && p.Fraction == 0 && p.Validation.Fraction == 0
	switch { // Count no more characters than are needed to determine the range.
	case whole:
		needed = 1
	case p.Take > 0 && p.Take < all-p.Skip:
		needed = p.Skip + p.Take
	}
	var n int64
	counts := make([]int64, len(files))
	for i, file := range files {
		if file.Name != s.Files.Path && filekind.Holds(file.Name, filekind.Records|filekind.Delimited) && !filekind.Holds(s.Files.Path, filekind.Records|filekind.Delimited) {
			return &core.Error{Path: s.Path, File: s.Files.Path, Msg: fmt.Sprintf("cannot read %s as plain text, because it holds "+
				"structured records. Select the files with a pattern that ends in their extension, such as *%s",
				file.Name, filekind.Extension(file.Name))}
		}
		if counts[i], err = texts.count(ctx, file.Name, needed-n); err != nil {
			return err
		}
		n += counts[i]
	}

	lo, hi := p.Range(n)
	if hi <= lo {
		return &core.Error{Path: s.Path, File: s.Files.Path, Msg: fmt.Sprintf("no text is left for this split (%d characters were read); check the settings skip, take and fraction", n)}
	}
	for i, file := range files {
		switch {
		case whole:
			err = texts.read(ctx, file.Name, 0, all, f)
		case hi > 0 && lo < counts[i]:
			err = texts.read(ctx, file.Name, max(lo, 0), hi, f)
		}
		if err != nil {
			return err
		}
		lo, hi = lo-counts[i], hi-counts[i]
	}
	return nil
}

// open opens a file, and returns it together with a reader of its decoded text. The reader normalizes line endings and
// Unicode (NFC), except under encoder.FirstSplitter, the oldest version of the tokenization rules.
func (s scanner) open(ctx context.Context, name string) (*datafile.File, *bufio.Reader, error) {
	src, err := s.e.Open(s.Path, name)
	if err != nil {
		return nil, nil, err
	}

	text, err := src.Text(ctx, s.encoding, s.Fitted)
	switch {
	case err != nil:
		_ = src.Close() // Ignore the error: the file was only read.
		return nil, nil, err
	case s.tokens.Version == encoder.FirstSplitter:
		return src, text.Reader, nil
	}
	return src, bufio.NewReaderSize(unicode15.NFC.Reader(textfile.Lines(text)), datafile.TextRun), nil
}

// count counts the characters of a file, up to a limit.
func (s scanner) count(ctx context.Context, name string, limit int64) (n int64, err error) {
	src, r, err := s.open(ctx, name)
	if err != nil {
		return 0, err
	}
	defer src.Close() // Ignore the error: the file is only read.

	if err := datafile.Characters(r, limit, func(_ []byte, begun int64) error { n += begun; return nil }); err != nil {
		return 0, src.Unreadable(err)
	}
	return n, nil
}

// read calls f with chunks of a file's text, from character lo up to but not including character hi.
func (s scanner) read(ctx context.Context, name string, lo, hi int64, f func(file, run string) error) error {
	src, r, err := s.open(ctx, name)
	if err != nil {
		return err
	}
	defer src.Close() // Ignore the error: the file is only read.

	line := 1
	if err := datafile.Characters(r, lo, func(b []byte, _ int64) error { line += bytes.Count(b, []byte("\n")); return nil }); err != nil {
		return src.Unreadable(err)
	}
	if s.Seen != nil {
		defer func() { s.Seen.Encoding = src.Decoded.Encoding() }()
	}

	var refused error
	err = datafile.Runs(r, hi-lo, func(run []byte) error {
		if utf8.Valid(run) {
			refused = f(name, string(run))
		} else {
			refused = datafile.NotText(src, run, line)
		}
		line += bytes.Count(run, []byte("\n"))
		return refused
	})
	if err != nil && refused == nil {
		return src.Unreadable(err)
	}
	return err
}
