package tablefile

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
)

// stream yields the raw rows of one file, either from the file's parser or from the parse cache. It does not interpret
// them as columns.
type stream struct {
	Source *datafile.File
	Reader rowReader
	ctx    context.Context // context of the current pass
	doing  string          // doing describes the current activity in progress reports.
	text   *textfile.Text  // the decoded text; nil if the file is binary
	sheet  *sheetRows      // the sheet being read; nil if the file is not an Excel workbook
	json   *facts          // the column names and record ids of a JSON file; nil for other formats
	typed  bool            // The file format has typed values, so an empty field is a null.

	cache    *parsecache.File // the file's entries in the parse cache; nil if there is no cache
	settings []any            // the parser settings that form the cache key
	cursor   *cursor          // reads parsed blocks; nil while rows are read directly from Reader
	direct   readRow          // the most recent row that was read directly from Reader
	ahead    []readRow        // rows that were read in advance
	reads    int64            // number of rows read so far, which identifies a row consistently across passes
	records  int64
	lastLine int // line number of the previous row, in an Excel sheet or a JSON Lines file
}

// read reads the next row.
func (s *stream) read(row *readRow) error {
	s.take(row)
	if row.err != nil {
		return s.readError(row.err)
	}
	return nil
}

// take reads the next row. Unlike the method read, it leaves any error in row.err without wrapping it.
func (s *stream) take(row *readRow) {
	s.reads++
	if len(s.ahead) > 0 {
		*row, s.ahead = s.ahead[0], s.ahead[1:]
	} else {
		*row = *s.readFile()
	}
	row.position = s.reads
}

// readRow is one row as returned by a rowReader, together with its position and its error.
type readRow struct {
	fields []string
	cells  cells // empty if the fields have not been parsed yet
	line   int
	err    error
	// emptyLines is the number of empty lines directly before this row.
	emptyLines int
	position   int64 // 1-based index of the row within its file
}

// clone returns a copy that stays valid while further rows are read.
func (r *readRow) clone() readRow {
	c := *r
	c.fields, c.cells.data = slices.Clone(r.fields), slices.Clone(r.cells.data)
	return c
}

// endsFile reports whether an error from a rowReader makes it impossible to read further rows.
func endsFile(err error) bool {
	return err != nil && (!errors.As(err, new(*textfile.RowError)) || errors.Is(err, textfile.ErrLongRow))
}

// rowReader reads the rows of a table, independently of the file format.
type rowReader interface {
	// Next returns the fields of the next row. The slice is reused by the following call. It returns io.EOF after the
	// last row, and a textfile.RowError for a malformed row.
	Next() ([]string, error)
	// Line returns the line on which the most recent row begins, or 0 if the format has no lines.
	Line() int
	// Format returns the field separator and the quoting rules.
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

// Separator returns the field separator of the current file, or "" if the file is not CSV.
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
	row.emptyLines = 0
	if row.err != io.EOF {
		row.emptyLines = n + s.linesBefore(row.line)
	}
	return row
}

// linesBefore returns the number of empty lines between the previous row and the row at the given line. It applies to
// Excel sheets and JSON Lines, whose readers skip empty lines silently, and returns 0 for other formats.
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
		e := s.Source.LineErrorf(bad.Line, "the row %v; check for an unclosed quote, and that the file is a table", bad.Err)
		e.Err = bad.Err
		return e
	case errors.Is(err, textfile.ErrJSON) && errors.As(err, &bad):
		return s.Source.LineErrorf(bad.Line, "%v; correct it", bad.Err)
	case errors.As(err, &bad):
		return s.Source.LineErrorf(bad.Line, "the row %v; close it, or use %s if quotes are text", bad.Err, remedy.Set("data.quotes", false))
	}
	return s.Source.Unreadable(err)
}

// openCached returns a cursor over the cached rows that were parsed from this file with the same settings. It returns
// nil on a cache miss.
func (s *stream) openCached(settings []any) *cursor {
	if s.cache == nil {
		return nil
	}
	c := s.newCursor()
	c.cached = s.cache.Open(c.ctx, s.cache.Key(settings...), &c.facts)
	if c.cached == nil {
		return nil
	}
	s.Source.Decoded = knownEncoding(c.facts.Encoding)
	return c
}

// parse starts parsing the rows of reader in the background, and returns a cursor over them. If there is a parse cache,
// the rows are stored in it under the given settings.
func (s *stream) parse(reader rowReader, settings []any, collect func() facts) *cursor {
	c := s.newCursor()
	c.parser, c.collect = newParser(reader), collect
	if s.cache != nil {
		c.writer = s.cache.Create(s.cache.Key(settings...))
	}
	return c
}

func (s *stream) newCursor() *cursor {
	return &cursor{ctx: s.ctx, doing: cmp.Or(s.doing, "reading") + " the rows of " + s.Source.Name}
}

// useCache reads the remaining rows from the parse cache if they are there, and otherwise arranges for them to be
// cached as they are parsed. settings forms the cache key, so it must include everything apart from the file's content
// that affects the rows.
func (s *stream) useCache(settings ...any) {
	s.settings = settings
	if s.cache == nil {
		return
	}
	s.cursor = s.openCached(settings)
	if s.cursor == nil {
		s.cursor = s.parse(s.Reader, settings, s.facts)
	}
}

// facts returns the metadata that is known about the current file so far.
func (s *stream) facts() (f facts) {
	if s.cursor != nil && s.cursor.cached != nil {
		return s.cursor.facts
	}
	f.Encoding = s.Encoding()
	if s.json != nil {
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

// fileError attaches the file's name to an error from a format-specific reader. Those errors already describe the
// problem and its remedy.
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
