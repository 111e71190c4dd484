package tagged

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// untagged is the tag of a word that is excluded from the loss. It is PyTorch's default ignore_index.
const untagged = "-100"

// sentence is either a list of words, optionally with their tags, or a plain text.
type sentence struct {
	Words, Tags []string
	Text        string
}

// row is a sentence together with its location in a file.
type row struct {
	sentence
	src    *datafile.File
	table  *tablefile.Rows // nil if the file is not a table
	number int64
	line   int
	kept   []string
	names  []string // names lists the tag names from the file's metadata, if there are any.
	err    error    // err is the error from parsing the row, or nil.
}

// failure returns the row's error with its file and line added, or nil if the row is valid.
func (r *row) failure() error {
	if r.err == nil {
		return nil
	}
	if placed, ok := errors.AsType[*datafile.Error](r.err); ok {
		return (*core.Error)(placed)
	}
	return (*core.Error)(r.src.LineErrorf(r.line, "%v", r.err))
}

// read calls f with each sentence of a split. It includes invalid sentences, whose err field is set.
func (o *Tagged) read(ctx context.Context, e *core.Env, s core.Split, f func(*row) error) error {
	s, err := s.Assigned(func(plan *partition.Plan, all core.Split) error {
		return o.read(ctx, e, all, func(r *row) error {
			plan.Add(r.number, "")
			if plan.Content != nil {
				plan.Content.SetHash(r.number, stats.Fingerprint(strings.Join(r.Words, " ")))
			}
			return nil
		})
	})
	if err != nil {
		return err
	}
	number := int64(-1)
	return o.readAll(ctx, e, s, func(r *row) error {
		number++
		if !s.Part.Keep(number) {
			return nil
		}
		r.number = number
		if r.err == nil {
			r.err = o.nameTags(r)
		}
		return f(r)
	})
}

// nameTags replaces a row's numeric tags with their names. The names come from the file's metadata or from o.Tags. If
// neither has names, the numbers stay.
func (o *Tagged) nameTags(r *row) error {
	names := r.names
	if names == nil {
		names = o.Tags
	}
	for i, tag := range r.Tags {
		switch n, err := strconv.Atoi(tag); {
		case tag == "":
			return fmt.Errorf("the word %q has an empty tag; give each word one, such as O", wording.Clip(r.Words[i]))
		case err != nil || len(names) == 0 || tag == untagged || r.names == nil && slices.Contains(names, tag):
		case n == -1 && r.names != nil: // Hugging Face datasets use -1 for "no label".
			r.Tags[i] = untagged
		case n < 0 || n >= len(names):
			return fmt.Errorf("the tag %d is out of range: there are %d tag names, numbered from 0; correct the tag, or add its name to data.tags", n, len(names))
		default:
			r.Tags[i] = names[n]
		}
	}
	return nil
}

// IsCoNLL reports whether a file name has a CoNLL extension.
func IsCoNLL(name string) bool { return filekind.Holds(name, filekind.CoNLL) }

// readAll calls f with every sentence in a split's files. It detects whether they are tables, CoNLL files or plain
// texts.
func (o *Tagged) readAll(ctx context.Context, e *core.Env, s core.Split, f func(*row) error) error {
	src, err := e.Open(s.Path, s.Files.Path)
	if err != nil || filekind.Holds(s.Files.Path, filekind.Records|filekind.CSV) {
		if err == nil {
			_ = src.Close() // Ignore the error: the file was only opened.
		}
		// The path may be a folder or a glob pattern, which Open rejects but readTable accepts.
		return o.readTable(ctx, e, s, f)
	}
	defer src.Close()
	text, err := src.Text(ctx, o.Encoding, s.Fitted)
	if err != nil {
		return err
	}
	head, _ := text.Peek(text.Size()) // Ignore the error: a read error is reported when the file is read.
	switch {
	case !IsCoNLL(src.Name) && (textfile.IsJSON(head) && slices.Contains(head, '{') || o.isHeader(head, s.Unlabelled) && !looksLikeCoNLL(head)):
		return o.readTable(ctx, e, s, f)
	case len(s.Keep) > 0:
		return src.Errorf("the file is not a table, so it has no column %q to copy to the output", s.Keep[0])
	case s.Unlabelled && !IsCoNLL(src.Name) && !looksLikeCoNLL(head):
		return eachLine(src, text, func(line string, number int) error {
			if strings.TrimSpace(line) == "" {
				return nil
			}
			return f(&row{sentence: sentence{Text: line}, src: src, line: number})
		})
	}
	return o.readCoNLL(src, text, !s.Unlabelled, f)
}

// isHeader reports whether a file, given its first bytes, begins with a table header that has a column for the words.
// If orText is true, a "text" column counts too.
func (o *Tagged) isHeader(head []byte, orText bool) bool {
	line, _, _ := strings.Cut(string(head), "\n")
	names := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(",;\t\r\"", r) })
	return slices.ContainsFunc(o.wordColumns(orText), func(name string) bool { return slices.Contains(names, name) })
}

// maxLineBytes is the maximum length of an input line.
const maxLineBytes = 64 << 20

// eachLine calls f with each line of text and its line number. Lines may end in LF, CR LF or CR.
func eachLine(src *datafile.File, text io.Reader, f func(line string, number int) error) error {
	lines, number := bufio.NewScanner(text), 1
	lines.Buffer(nil, maxLineBytes)
	lines.Split(scanLine)
	for ; lines.Scan(); number++ {
		if !utf8.Valid(lines.Bytes()) {
			return src.NotUTF8(number, "", lines.Text())
		}
		if err := f(lines.Text(), number); err != nil {
			return err
		}
	}
	switch err := lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return src.LineErrorf(number, "the line is longer than %d MiB; split it", maxLineBytes>>20)
	case err != nil:
		return src.Unreadable(err)
	}
	return nil
}

func scanLine(data []byte, atEOF bool) (advance int, line []byte, err error) {
	if i := bytes.IndexAny(data, "\r\n"); i >= 0 && data[i] == '\r' && i+1 < len(data) && data[i+1] != '\n' {
		return i + 1, data[:i], nil
	}
	return bufio.ScanLines(data, atEOF)
}
