package language

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/internal/input/offload"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/corpus"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
)

// maxRecordBytes bounds a record of a JSON file.
const maxRecordBytes = 64 << 20

// IsJSONLines reports whether format language reads a file as JSON, not as plain text or Parquet.
func IsJSONLines(name string) bool {
	return hasExtension(name, ".jsonl", ".ndjson", ".json")
}

// HasExamples reports whether a file is read as documents and conversations, not as plain text.
func (o *Language) HasExamples(name string) bool {
	return IsJSONLines(name) || hasExtension(name, ".parquet", ".pq", ".xlsx") || isCSV(name) && (o.Table || o.Prompt+o.Answer != "")
}

func hasExtension(name string, extensions ...string) bool {
	return slices.Contains(extensions, path.Ext(datafile.Uncompressed(name)))
}

// place is where a record is. JSON Lines, CSV and Excel have a line, Parquet a number, and a JSON array both.
type place struct {
	file     string
	line     int
	blank    int // the first empty line before it, or 0
	record   int64
	numbered bool
	table    *tablefile.Rows // that has the record, or nil
	bad      error           // why its row cannot be read, or nil
}

func (p place) errorf(field, format string, args ...any) *core.Error {
	return &core.Error{Path: field, File: p.file, Line: p.line, Record: p.record, HasRecord: p.numbered, Msg: fmt.Sprintf(format, args...)}
}

func (o *Language) keys(s core.Split) corpus.Keys {
	return corpus.Keys{Prompt: o.Prompt, Answer: o.Answer, PromptsOnly: s.Unlabelled, Rules: rules.Version(o.Rules)}
}

// example is a parsed record.
type example struct {
	corpus.Example
	at        place
	formatted bool // the result of corpus.Markup.Has
}

// examples calls f with the examples of a split, which is a file or a glob pattern, in order. It parses them on all threads.
func (o *Language) examples(ctx context.Context, e *core.Env, s core.Split, markup corpus.Markup, f func(*example) error) error {
	s, err := s.Assigned(func(plan *partition.Plan, all core.Split) error {
		n := all.Part.Skip
		return o.examples(ctx, e, all, corpus.Markup{}, func(*example) error {
			plan.Add(n, "")
			n++
			return nil
		})
	})
	if err != nil {
		return err
	}

	queue := offload.NewQueue(ctx, e.Threads)
	defer queue.Close()
	n, keys := int64(-1), o.keys(s)
	err = o.splitRecords(ctx, e, s, func(src *datafile.File, record []byte, at place) error {
		if n++; !s.Part.Keep(n) {
			return nil
		}
		err := checkRecord(src, record, at)
		if err != nil {
			return err
		}

		x, own := &example{at: at}, bytes.Clone(record)
		work := &offload.Local{TextBytes: len(own), Run: func() {
			x.Example, err = parse(src.Field, keys, own, x.at)
			x.formatted = err == nil && markup.Has(x.Example)
		}}
		return queue.Add(func([]offload.Result) error {
			if err != nil {
				return err
			}
			return f(x)
		}, offload.Item{Local: work})
	})
	return cmp.Or(queue.Flush(), err) // the queued records precede an error of reading
}

// splitRecords calls f with all records of the files of a split.
func (o *Language) splitRecords(ctx context.Context, e *core.Env, s core.Split, f func(*datafile.File, []byte, place) error) error {
	if isCSV(s.Files.Path) || hasExtension(s.Files.Path, ".xlsx") {
		return o.tableRecords(ctx, e, s, f)
	}
	files, err := e.TableFiles(ctx, s.Path, s.Files.Path)
	if err != nil {
		return err
	}
	for _, file := range files {
		src, err := e.Open(s.Path, file.Name)
		if err != nil {
			return err
		}
		err = o.records(ctx, src, s.Fitted, func(record []byte, at place) error { return f(src, textfile.StandardJSON(record), at) })
		if err = cmp.Or(err, src.Close()); err != nil {
			return err
		}
	}
	return nil
}

// checkRecord returns the errors of a record that only its open file can explain.
func checkRecord(src *datafile.File, record []byte, at place) error {
	if at.bad == nil && !utf8.Valid(record) {
		return src.NotUTF8(at.line, "", string(record))
	}
	return at.bad
}

func parse(field string, keys corpus.Keys, record []byte, at place) (corpus.Example, error) {
	switch x, err := keys.Parse(record); {
	case errors.Is(err, corpus.ErrSyntax) && !at.numbered:
		return x, at.errorf(field, "%v; write one whole object per line, or one array of all objects", err)
	case err != nil:
		return x, at.errorf(field, "%v", err)
	default:
		return x, nil
	}
}

// recordFunc takes a record as JSON, which is valid only during the call.
type recordFunc func(record []byte, at place) error

// records calls f with the records of a file. Its content tells its format.
func (o *Language) records(ctx context.Context, src *datafile.File, training bool, f recordFunc) error {
	if strings.HasPrefix(src.Head(), parquetfile.Magic) {
		return parquetRecords(ctx, src, f)
	}
	if !IsJSONLines(src.Name) {
		return src.Errorf("is not a Parquet file; copy it again, or give it the name of its format, such as .jsonl")
	}
	text, err := src.Text(ctx, o.Encoding, training)
	if err != nil {
		return err
	}
	r := bufio.NewReader(text)
	head, err := r.Peek(r.Size())
	if err != nil && err != io.EOF {
		return src.Unreadable(err)
	}
	if first, _, _ := bytes.Cut(bytes.TrimSpace(head), []byte("\n")); bytes.HasPrefix(first, []byte("[")) || string(bytes.TrimSpace(first)) == "{" {
		return (&splitter{src: src, r: r, line: 1}).records(f)
	}
	return lineRecords(src, r, f)
}

func lineRecords(src *datafile.File, r io.Reader, f recordFunc) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, datafile.TextRun), maxRecordBytes)
	at := place{file: src.Name, line: 1}
	for ; lines.Scan() && lines.Err() == nil; at.line++ { // after an error the line is incomplete
		if len(bytes.TrimSpace(lines.Bytes())) == 0 {
			at.blank = cmp.Or(at.blank, at.line)
			continue
		}
		if err := f(lines.Bytes(), at); err != nil {
			return err
		}
	}
	switch err := lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return src.LineErrorf(at.line, "is longer than %d MiB; write one object per line", maxRecordBytes>>20)
	case err != nil:
		return src.Unreadable(err)
	}
	return nil
}

func parquetRecords(ctx context.Context, src *datafile.File, f recordFunc) error {
	file, size, err := src.ReaderAt(ctx)
	if err != nil {
		return err
	}
	rows, err := parquetfile.Open(file, size)
	var record []byte
	for at := (place{file: src.Name, numbered: true}); err == nil; at.record++ {
		if record, err = rows.AppendObject(record[:0]); err != nil {
			break
		}
		if err := f(record, at); err != nil {
			return err
		}
	}
	switch {
	case ctx.Err() != nil:
		return src.Unreadable(ctx.Err())
	case err != io.EOF:
		return src.Errorf("%v", err)
	}
	return nil
}
