package language

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
)

// HasExamples reports whether a file is read as documents and conversations, not as plain text.
func (o *Language) HasExamples(name string) bool {
	return filekind.Holds(name, filekind.Records) || isCSV(name) && (o.Table || o.Prompt+o.Answer != "")
}

// place is the location of a record, for errors and warnings. Records in JSON Lines, CSV and Excel files have a line
// number. Records in Parquet files have a record number, and records in a JSON array have both.
type place struct {
	field    string // field is the job field that specifies the file, such as "data.train".
	file     string
	line     int
	blank    int // blank is the line number of the file's first empty line, if that precedes the record. Otherwise it is 0.
	record   int64
	numbered bool
	// unusual is true if the file has a layout that older releases reject, namely those that predate version 7 of the
	// parsing rules (data.rules).
	unusual bool
	id      string          // id is the key under which the record is stored in a JSON document, or "".
	table   *tablefile.Rows // table is the reader of the table that contains the record, or nil.
	bad     error           // bad is the error from reading the record's table row, or nil.
}

func (p place) errorf(field, format string, args ...any) *core.Error {
	e := &core.Error{Path: field, File: p.file, Line: p.line, Msg: fmt.Sprintf(format, args...)}
	if p.numbered {
		e.Record, e.HasRecord = p.record, true
	}
	return e
}

func (o *Language) keys(s core.Split) fieldKeys {
	return fieldKeys{Prompt: o.Prompt, Answer: o.Answer, PromptsOnly: s.Unlabelled, Rules: rules.Version(o.Rules)}
}

// parsedRecord is an example with its place in a file.
type parsedRecord struct {
	example
	at        place
	formatted bool // formatted is true if the chat template has already been applied to the example.
}

// isAnsweredChat reports whether the record is a conversation, formatted or not, that has an answer to learn.
func (x *parsedRecord) isAnsweredChat() bool {
	return (x.Messages != nil || x.formatted) && !x.Unanswered
}

// examples calls f with each example of a split, in order. The split is a file or a glob pattern. The examples are
// parsed in parallel.
func (o *Language) examples(ctx context.Context, e *core.Env, s core.Split, markup chatMarkup, f func(*parsedRecord) error) error {
	s, err := s.Assigned(func(plan *partition.Plan, all core.Split) error { return o.addExamples(ctx, e, plan, s.Holdout, all) })
	if err != nil {
		return err
	}

	queue := offload.NewQueue(ctx, e.Threads)
	defer queue.Close()
	n, keys := int64(-1), o.keys(s)
	err = o.splitRecords(ctx, e, s, func(src *datafile.File, record []byte, at place) error {
		n++
		if !s.Part.Keep(n) {
			return nil
		}
		err := checkRecord(src, record, at)
		if err != nil {
			return err
		}

		x, own := &parsedRecord{at: at}, bytes.Clone(record)
		work := &offload.Local{TextBytes: len(own), Run: func() {
			x.example, err = parse(src.Field, keys, own, x.at)
			if err == nil {
				markup.Revise(&x.example)
				x.formatted = markup.Has(x.example)
			}
		}}
		return queue.Add(func([]offload.Result) error {
			if err != nil {
				return err
			}
			return f(x)
		}, offload.Item{Local: work})
	})
	if err == nil && n < 0 && s.Path != datafile.NewRecords {
		return &core.Error{Path: s.Path, File: s.Files.Path, Msg: "the file has no records; expected conversations, prompts with answers, or texts"}
	}
	// An error in a queued record takes precedence, because that record comes before the point where reading failed.
	return cmp.Or(queue.Flush(), err)
}

// CheckFirstRecord returns an error if a split should consist of records, but no version of the parsing rules can read
// the first one. That reveals a file with the wrong columns, without the need for a tokenizer.
func CheckFirstRecord(ctx context.Context, o *Language, e *core.Env, s core.Split) error {
	if !o.HasExamples(s.Files.Path) || s.Files.Skip > 0 {
		return nil
	}

	own, newest := o.keys(s), o.keys(s)
	newest.Rules = rules.Newest
	err := o.splitRecords(ctx, e, s, func(src *datafile.File, record []byte, at place) error {
		if _, err := newest.Parse(record); err == nil {
			return io.EOF
		}
		_, err := parse(src.Field, own, record, at)
		return cmp.Or(checkRecord(src, record, at), err, io.EOF)
	})
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// splitRecords calls f with every record in the files of a split, as JSON.
func (o *Language) splitRecords(ctx context.Context, e *core.Env, s core.Split, f func(*datafile.File, []byte, place) error) error {
	if filekind.Holds(s.Files.Path, filekind.Delimited|filekind.Workbook) {
		return o.tableRecords(ctx, e, s, f)
	}

	var at place
	file := tablefile.File{Field: s.Path, Name: s.Files.Path, Training: s.Fitted}
	return tablefile.Objects(ctx, e.Dir, file, o.Encoding, o.keys(s).Names(), func(record tablefile.Object) error {
		if record.Number == 0 {
			at = place{field: s.Path, file: record.Source.Name, numbered: !record.IsLine, unusual: record.Unusual}
		}
		if record.IsLine && record.Line > at.line+1 {
			at.blank = cmp.Or(at.blank, at.line+1)
		}
		at.line, at.record, at.id = record.Line, record.Number, record.ID
		return f(record.Source, record.JSON, at)
	})
}

// checkRecord returns an error if a record is not valid UTF-8 or comes from an unreadable table row. It is separate
// from parsing because the error message needs the open file.
func checkRecord(src *datafile.File, record []byte, at place) error {
	if at.bad == nil && !utf8.Valid(record) {
		return src.NotUTF8(at.line, "", string(record))
	}
	return at.bad
}

func parse(field string, keys fieldKeys, record []byte, at place) (example, error) {
	switch x, err := keys.Parse(record); {
	case errors.Is(err, errSyntax) && !at.numbered:
		return x, at.errorf(field, "%v; write one whole object per line, or one array of all objects", err)
	case err != nil:
		return x, at.errorf(field, "%v", err)
	default:
		return x, nil
	}
}
