package tablefile

import (
	"context"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
)

// cursor iterates over the rows of a file, one parsed block at a time. It reads the blocks from the parse cache if they
// are there. Otherwise it gets them from a parser and adds them to the cache.
type cursor struct {
	ctx    context.Context
	doing  string // doing describes the current activity in progress reports.
	block  block
	row    readRow
	header int64 // number of rows before the first record
	done   int64 // number of rows read so far

	cached *parsecache.Reader // reads the cached blocks; nil if the file is not in the cache and is being parsed
	facts  facts              // metadata that was stored with the cached blocks

	parser  *parser
	parsed  []textRow          // the unread rows of the current block, which carry their parse errors
	writer  *parsecache.Writer // adds the parsed blocks to the cache; nil if they are not being cached
	collect func() facts       // returns the metadata to store in the cache; called after the last row
}

// facts is the metadata that parsing discovers about a file. It is cached together with the file's rows.
type facts struct {
	Rows     int64
	Encoding string
	// Swallowed is a range of lines in a text file that a stray quote may have merged into one row.
	Swallowed textfile.Span
	// These fields describe a JSON file: its column names, whether it is JSON Lines, and the ids of its records.
	Names []string
	Lines bool
	IDs   []string
	// These fields describe an Excel sheet: how many formulas may lack a calculated result, and which columns hold
	// durations.
	Uncalculated int
	Durations    []int
}

type knownEncoding string

func (e knownEncoding) Encoding() string { return string(e) }

// readFilled returns the next row of a text file, skipping empty lines.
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
	c.done++
	if len(c.parsed) > 0 {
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

// keep writes a block from the parser to the cache, and commits the cache entry at the end of the file. It discards the
// entry if any row has an error.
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
