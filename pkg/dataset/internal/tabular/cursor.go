package tabular

import (
	"cmp"
	"context"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
)

// cursor reads the rows of a file from blocks: those of the cache, or else those of a parser,
// which it adds to the cache.
type cursor struct {
	ctx    context.Context
	doing  string // for progress reports
	block  block
	row    readRow
	header int64 // rows before the first record
	done   int64 // rows

	cached *parsecache.Reader // nil if the file is parsed
	facts  facts              // of a cached file

	parser  *parser
	parsed  []textRow          // the rows of the block that are not yet read
	writer  *parsecache.Writer // nil if the blocks are not kept
	collect func() facts       // is called after the last row
}

// facts are what a pass learns of a file besides its rows.
type facts struct {
	Rows     int64
	Encoding string
	// Of JSON: the names of its objects, and whether they are lines.
	Names []string
	Lines bool
	// Of a sheet.
	Uncalculated int
	Durations    []int
}

// openCached returns the rows that a reader with these settings has made of the file before, or nil.
func (r *Rows) openCached(settings []any) *cursor {
	if r.cache == nil {
		return nil
	}
	c := r.newCursor()
	if c.cached = r.cache.Open(c.ctx, r.cache.Key(settings...), &c.facts); c.cached == nil {
		return nil
	}
	r.Source.Decoded = knownEncoding(c.facts.Encoding)
	return c
}

// parse returns the rows of reader, which has these settings. They are cached if there is a session.
func (r *Rows) parse(reader rowReader, settings []any, collect func() facts) *cursor {
	c := r.newCursor()
	if c.parser, c.collect = newParser(reader), collect; r.cache != nil {
		c.writer = r.cache.Create(r.cache.Key(settings...))
	}
	return c
}

func (r *Rows) newCursor() *cursor {
	return &cursor{ctx: r.files.ctx, doing: cmp.Or(r.files.doing, "reading") + " the rows of " + r.Source.Name}
}

// encodingSettings returns the settings that decide how the bytes of the file become text.
func (r *Rows) encodingSettings() []any {
	return []any{r.Options.Encoding, r.Options.Encoding != "" && r.fitted}
}

// isKnownWestern reports whether an earlier pass has recognized Windows-1252, which takes reading the whole file.
func (r *Rows) isKnownWestern() bool {
	if r.cache == nil || r.Options.Encoding != "" {
		return false
	}
	entry := r.cache.Open(r.files.ctx, r.cache.Key(textfile.Windows1252), new(any))
	if entry != nil {
		entry.Close()
	}
	return entry != nil
}

// keepEncoding notes what isKnownWestern asks for.
func (r *Rows) keepEncoding() {
	if r.cache == nil || r.Options.Encoding != "" || r.text.Encoding() != textfile.Windows1252 || r.isKnownWestern() {
		return
	}
	if entry := r.cache.Create(r.cache.Key(textfile.Windows1252)); entry != nil {
		entry.Commit(r.files.ctx, nil)
	}
}

// useCache makes the remaining rows of r.Reader come from the cache, or go there. settings must
// determine these rows together with the content of the file.
func (r *Rows) useCache(settings ...any) {
	if r.settings = settings; r.cache == nil {
		return
	}
	if r.cursor = r.openCached(settings); r.cursor == nil {
		r.cursor = r.parse(r.Reader, settings, r.facts)
	}
}

// facts returns what is known of the current file so far.
func (r *Rows) facts() (f facts) {
	if r.cursor != nil && r.cursor.cached != nil {
		return r.cursor.facts
	}
	if f.Encoding = r.Encoding(); r.json != nil {
		f.Names, f.Lines = r.json.Names, r.json.Lines
	}
	if r.sheet != nil {
		f.Uncalculated, f.Durations = r.sheet.rows.Uncalculated, r.sheet.rows.Durations()
	}
	return f
}

// Expected returns the number of rows of the current file if it is cached, and otherwise 0.
func (r *Rows) Expected() int64 {
	if r.cursor == nil {
		return 0
	}
	return r.cursor.facts.Rows
}

type knownEncoding string

func (e knownEncoding) Encoding() string { return string(e) }

// read returns the next row. It is valid until the next call.
func (c *cursor) read() *readRow {
	for len(c.block.rows) == 0 {
		if err := c.nextBlock(); err != nil {
			return &readRow{err: err}
		}
	}
	c.block.next(&c.row)
	if c.done++; len(c.parsed) > 0 {
		c.row.err, c.parsed = c.parsed[0].err, c.parsed[1:]
	}
	return &c.row
}

func (c *cursor) nextBlock() (err error) {
	if err := c.ctx.Err(); err != nil {
		return err
	}
	progress.Report(c.ctx, c.doing, c.done-c.header, max(c.facts.Rows-c.header, 0))
	var data []byte
	if c.cached != nil {
		data, err = c.cached.Next(c.block.data)
	} else {
		data, c.parsed, err = c.parser.next()
		c.keep(data, err)
	}
	if err != nil {
		return err
	}
	return c.block.open(data)
}

// keep passes a result of the parser to the cache. A file with a bad row is not cached.
func (c *cursor) keep(data []byte, err error) {
	switch {
	case c.writer == nil:
		return
	case err == io.EOF:
		f := c.collect()
		f.Rows = c.done
		c.writer.Commit(c.ctx, f)
	case err != nil, slices.ContainsFunc(c.parsed, func(row textRow) bool { return row.err != nil }):
		c.writer.Discard()
	default:
		c.writer.Add(data)
		return
	}
	c.writer = nil
}

func (c *cursor) close() {
	if c.cached != nil {
		c.cached.Close()
	}
	if c.parser != nil {
		c.parser.close()
		c.parser = nil
	}
	if c.writer != nil {
		c.writer.Discard()
	}
}
