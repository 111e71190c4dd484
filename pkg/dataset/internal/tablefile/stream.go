package tablefile

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
)

// stream gives the rows of one file, from its reader or from the cache. It knows no columns.
type stream struct {
	Source *datafile.File
	Reader rowReader
	ctx    context.Context // of the pass
	doing  string          // for progress reports
	text   *textfile.Text  // nil if the file is binary
	sheet  *sheetRows      // nil if it is not a workbook
	json   *facts          // nil if it is not JSON
	typed  bool            // its values have types; an empty field is null

	cache    *parsecache.File // nil if its blocks are not kept
	settings []any            // name them in the cache
	cursor   *cursor          // nil while rows come straight from Reader
	direct   readRow          // the last that came straight from Reader
	ahead    []readRow        // rows that were read in advance
	reads    int64            // calls of read, which identify a row in every pass
	records  int64
	lastLine int // of the last row that came from a sheet or from JSON Lines
}

// read reads the next row.
func (s *stream) read(row *readRow) error {
	if s.take(row); row.err != nil {
		return s.readError(row.err)
	}
	return nil
}

// take is read, but leaves an error in the row as its reader gave it.
func (s *stream) take(row *readRow) {
	if s.reads++; len(s.ahead) > 0 {
		*row, s.ahead = s.ahead[0], s.ahead[1:]
	} else {
		*row = *s.readFile()
	}
	row.position = s.reads
}

// readRow is a result of rowReader.
type readRow struct {
	fields []string
	cells  cells // none if the fields are not parsed yet
	line   int
	err    error
	// emptyLines counts the lines without a field before it.
	emptyLines int
	position   int64 // among the rows of its file, from 1
}

// clone returns a copy that stays valid while further rows are read.
func (r *readRow) clone() readRow {
	c := *r
	c.fields, c.cells.data = slices.Clone(r.fields), slices.Clone(r.cells.data)
	return c
}

// endsFile reports whether no row can be read after an error of a rowReader.
func endsFile(err error) bool {
	return err != nil && (!errors.As(err, new(*textfile.RowError)) || errors.Is(err, textfile.ErrLongRow))
}

// rowReader gives the rows of a table, whatever the file is.
type rowReader interface {
	// Next returns the fields of the next row; the slice is used again. It returns io.EOF
	// after the last row, and a textfile.RowError for a bad one.
	Next() ([]string, error)
	// Line returns the line where the last row begins; 0 if rows have no lines.
	Line() int
	// Format says how the fields are separated.
	Format() textfile.Format
}

// Encoding returns the character encoding of the current file, or "" if it is binary.
func (s *stream) Encoding() string {
	if s.cursor != nil && s.cursor.cached != nil {
		return s.cursor.facts.Encoding
	}
	if s.text == nil {
		return ""
	}
	return s.text.Encoding()
}

// Separator returns what separates the fields of the current file, or "" if it is not CSV.
func (s *stream) Separator() string {
	if s.json != nil || s.typed {
		return ""
	}
	return string(s.Reader.Format().Separator)
}

// readFile returns the next row of the file that is not an empty line. It is valid until the next call.
func (s *stream) readFile() *readRow {
	row, n := s.readLine(), 0
	for ; row.err == nil && len(row.fields) == 0 && !s.typed && s.json == nil; n++ {
		row = s.readLine()
	}
	if row.emptyLines = 0; row.err != io.EOF {
		row.emptyLines = n + s.linesBefore(row.line)
	}
	return row
}

// linesBefore counts the empty lines that the reader of a sheet or of JSON Lines has passed on its way to a row.
func (s *stream) linesBefore(line int) (n int) {
	if (s.sheet != nil || s.json != nil) && line > s.lastLine {
		n, s.lastLine = line-s.lastLine-1, line
	}
	return n
}

func (s *stream) readLine() *readRow {
	if s.cursor == nil && s.records >= parseAheadAfter {
		s.cursor = s.parse(s.Reader, nil, nil)
		s.cursor.done = s.records
	}
	if s.cursor != nil {
		return s.cursor.read()
	}
	row := &s.direct
	row.fields, row.err = s.Reader.Next()
	row.line = s.Reader.Line()
	return row
}

func (s *stream) readError(err error) error {
	var bad *textfile.RowError
	switch {
	case err == io.EOF, s.typed && err != errDamaged && err != s.ctx.Err():
		return err
	case errors.Is(err, textfile.ErrLongRow) && errors.As(err, &bad):
		e := s.Source.LineErrorf(bad.Line, "%v; is a quote not closed, or the file no table?", bad.Err)
		e.Err = bad.Err
		return e
	case errors.Is(err, textfile.ErrJSON) && errors.As(err, &bad):
		return s.Source.LineErrorf(bad.Line, "%v; correct it", bad.Err)
	case errors.As(err, &bad):
		return s.Source.LineErrorf(bad.Line, "%v; close it, or use %s if quotes are text", bad.Err, remedy.Set("data.quotes", false))
	}
	return s.Source.Unreadable(err)
}

// openCached returns the rows that a reader with these settings has made of the file before, or nil.
func (s *stream) openCached(settings []any) *cursor {
	if s.cache == nil {
		return nil
	}
	c := s.newCursor()
	if c.cached = s.cache.Open(c.ctx, s.cache.Key(settings...), &c.facts); c.cached == nil {
		return nil
	}
	s.Source.Decoded = knownEncoding(c.facts.Encoding)
	return c
}

// parse returns the rows of reader, which has these settings. They are cached if there is a session.
func (s *stream) parse(reader rowReader, settings []any, collect func() facts) *cursor {
	c := s.newCursor()
	if c.parser, c.collect = newParser(reader), collect; s.cache != nil {
		c.writer = s.cache.Create(s.cache.Key(settings...))
	}
	return c
}

func (s *stream) newCursor() *cursor {
	return &cursor{ctx: s.ctx, doing: cmp.Or(s.doing, "reading") + " the rows of " + s.Source.Name}
}

// useCache makes the remaining rows of s.Reader come from the cache, or go there. settings must
// determine these rows together with the content of the file.
func (s *stream) useCache(settings ...any) {
	if s.settings = settings; s.cache == nil {
		return
	}
	if s.cursor = s.openCached(settings); s.cursor == nil {
		s.cursor = s.parse(s.Reader, settings, s.facts)
	}
}

// facts returns what is known of the current file so far.
func (s *stream) facts() (f facts) {
	if s.cursor != nil && s.cursor.cached != nil {
		return s.cursor.facts
	}
	if f.Encoding = s.Encoding(); s.json != nil {
		f.Names, f.Lines, f.IDs = s.json.Names, s.json.Lines, s.json.IDs
	}
	if rows, ok := s.Reader.(*textfile.Rows); ok {
		f.Swallowed = rows.Swallowed()
	}
	if s.sheet != nil {
		f.Uncalculated, f.Durations = s.sheet.rows.Uncalculated, s.sheet.rows.Durations()
	}
	return f
}

// Expected returns the number of rows of the current file if it is cached, and otherwise 0.
func (s *stream) Expected() int64 {
	if s.cursor == nil {
		return 0
	}
	return s.cursor.facts.Rows
}

// fileError returns an error of a format's reader, which says what the file is and what to do.
func (s *stream) fileError(err error) error {
	if ended := s.ctx.Err(); ended != nil {
		return s.Source.Unreadable(ended)
	}
	e := s.Source.Errorf("%v", err)
	e.Err = err
	return e
}

// Close closes the file.
func (s *stream) Close() error {
	if s.cursor != nil {
		s.cursor.close()
	}
	if s.Source == nil || s.Source.OS == nil {
		return nil
	}
	return s.Source.Close()
}
