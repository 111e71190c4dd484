package tablefile

import (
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
	// Of a text: a row that stray quotes may have made of several.
	Swallowed textfile.Span
	// Of JSON: the names of its objects, whether they are lines, and their ids.
	Names []string
	Lines bool
	IDs   []string
	// Of a sheet.
	Uncalculated int
	Durations    []int
}

type knownEncoding string

func (e knownEncoding) Encoding() string { return string(e) }

// readFilled is read for a text, without its empty lines.
func (c *cursor) readFilled() *readRow {
	for {
		if row := c.read(); row.err != nil || len(row.fields) > 0 {
			return row
		}
	}
}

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
