package dataset

import (
	"context"
	"encoding/binary"
	"io"
	"math"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// csvCoder turns rows into planes. All numbers of its planes take 4 bytes.
type csvCoder struct {
	opts   *CSV
	rows   *csvRows
	text   *encoder
	inputs []csvColumn
	target csvColumn
	weight *csvColumn
	class  bool
	planes [][]byte // of one record, coded: input, target, weight

	training    bool      // the rows are those of the training set
	rowWarnings []Warning // of the current row

	seen           *Part // what is read is described there at the end, or nil
	read           PartText
	vocabulary     []string
	tokens         []int64          // how often each was read
	droppedClasses map[string]int64 // dropped rows by their class
}

func (o *CSV) load(ctx context.Context, e *env, s split, m *shard.Manifest) (*table, error) {
	return tableOf(ctx, o, e, s, m, nil)
}

func (o *CSV) each(ctx context.Context, e *env, s split, m *shard.Manifest, f func(*Record) error) error {
	o = o.withDefaults()
	o.fitted = m
	if o.unlabelled = s.unlabelled; o.unlabelled {
		o.nameAll(m)
	}
	s.part.borders, s.part.held.borders = m.Borders, m.HeldBorders
	rows, err := o.rows(ctx, e, s, o.trained(m))
	if err != nil {
		return err
	}
	defer rows.Close()
	c, err := o.coder(rows, m)
	if err != nil {
		return err
	}
	c.seen = s.seen
	kept, err := rows.find(s.keep)
	if err != nil {
		return err
	}
	r := &Record{planes: c.planes}
	for {
		keep, err := c.next()
		if err == io.EOF {
			return nil
		}
		if r.Err, err = ofRow(err); err != nil {
			return err
		}
		if r.Err == nil && !keep {
			continue
		}
		r.Number, r.Line, r.Kept = rows.number, rows.line, rows.take(kept)
		if r.Warnings = nil; r.Err == nil {
			r.Warnings = c.rowWarnings
		}
		if err := f(r); err != nil {
			return err
		}
	}
}

// next reads the next row and codes it. After the last it describes what was read.
func (c *csvCoder) next() (keep bool, err error) {
	err = c.rows.next()
	if err == io.EOF && c.seen != nil {
		c.describe(c.seen)
	}
	if err != nil {
		return false, err
	}
	return c.code()
}

// code codes the row into planes; keep is false if the row is dropped.
func (c *csvCoder) code() (keep bool, err error) {
	c.rowWarnings = nil
	if c.opts.Missing == "drop" && !c.opts.unlabelled && !c.opts.echo {
		if c.incomplete() {
			c.dropClass()
			return false, nil
		}
	}
	clear(c.planes[0])
	x := c.planes[0]
	for i := range c.inputs {
		if err := c.input(x, &c.inputs[i]); err != nil {
			return false, err
		}
		x = x[4*c.inputs[i].width:]
	}
	if c.opts.unlabelled {
		return true, nil
	}
	if c.weight != nil {
		if err := c.codeWeight(); err != nil {
			return false, err
		}
	}
	return true, c.codeTarget()
}

// incomplete reports whether a column has no value in the row.
func (c *csvCoder) incomplete() bool {
	missing := func(col *csvColumn) bool {
		if !c.rows.missing(col.at, c.rows.field(col.at)) {
			return false
		}
		col.drop(c.rows.line)
		return true
	}
	for i := range c.inputs {
		if missing(&c.inputs[i]) {
			return true
		}
	}
	return missing(&c.target) || c.weight != nil && missing(c.weight)
}

// input codes one column into the beginning of x, which is zero.
func (c *csvCoder) input(x []byte, col *csvColumn) error {
	field := c.rows.field(col.at)
	missing := c.rows.missing(col.at, field)
	if missing {
		col.missing++
		if err := c.opts.checkMissing(c.rows, col.Name, field); err != nil {
			return err
		}
	}
	switch {
	case col.Type == colText:
		c.codeText(x, col, field)
		return c.rows.checkText(col.Name, field)
	case col.Type == colCategory || col.Type == colID:
		return c.codeWord(x, col, field, missing)
	case missing && c.opts.echo && c.opts.Missing == "drop": // no window has the row
		return nil
	case missing && col.Fill == nil:
		return c.rows.src.badLine(c.rows.line, "column %q is missing (%q); fill it in: the training set has nothing in its place", col.Name, field)
	case missing:
		putFloat(x, code(*col.Fill, col.Column))
		return nil
	}
	return c.codeNumber(x, col, field)
}

// codeText codes the first tokens of a text; shorter texts end in padding.
func (c *csvCoder) codeText(x []byte, col *csvColumn, text string) {
	i, n, unknownBefore := 0, col.width, c.read.Unknown
	c.text.tokens.each(text, func(tok string) bool {
		if i < n {
			token := c.text.token(tok)
			binary.LittleEndian.PutUint32(x[4*i:], uint32(token))
			c.tokens[token]++
			if token == tokenUnknown {
				c.read.Unknown++
			}
		}
		i++
		return i < n || c.seen != nil // the rest is only counted
	})
	if message := mostlyUnknown(c.read.Unknown-unknownBefore, int64(min(i, n))); message != "" {
		c.warnRow(col, "%s", message)
	}
	c.read.Texts++
	c.read.Tokens += int64(i)
	if c.read.Longest = max(c.read.Longest, i); i > n {
		c.read.Cut++
	}
}

// codeWord sets the input of a category, or codes an id.
func (c *csvCoder) codeWord(x []byte, col *csvColumn, field string, missing bool) error {
	i, known := col.number(field)
	col.now = -1
	switch {
	case !known && !missing && c.opts.Unknown == "error":
		return c.rows.src.badLine(c.rows.line, "column %q: %s %q is not in the training set%s; correct it, or set unknown: zero",
			col.Name, col.Type, clip(field), suggest.DidYouMean(field, col.Categories))
	case !known:
		if !missing {
			col.unknown++
			c.warnRow(col, "%s %q is not in the training set, so the model ignores it", col.Type, clip(field))
		}
		return nil
	case col.Type == colID:
		binary.LittleEndian.PutUint32(x, uint32(i))
	default:
		putFloat(x[4*i:], 1)
	}
	col.tally.word(i - col.first)
	return nil
}

// codeNumber codes a number that is there.
func (c *csvCoder) codeNumber(x []byte, col *csvColumn, field string) error {
	v, err := c.rows.parse(col.at, field)
	if err != nil {
		return err
	}
	col.tally.number(v, c.rows.number)
	f := code(v, col.Column)
	if !finite(float64(f)) {
		return c.rows.src.badLine(c.rows.line, "column %q: %v is too far from the training set's values (%v ± %v); correct it",
			col.Name, v, col.Shift, col.Scale)
	}
	if !c.opts.echo || col != &c.target { // in a series the target is an input too
		c.checkNumber(col, field, v)
	}
	putFloat(x, f)
	return nil
}

// codeTarget codes the target into its plane.
func (c *csvCoder) codeTarget() error {
	field := c.rows.field(c.target.at)
	if c.rows.missing(c.target.at, field) {
		return c.opts.checkMissing(c.rows, c.opts.Target, field)
	}
	if !c.class {
		c.compare(-1)
		return c.codeNumber(c.planes[1], &c.target, field)
	}
	i, ok := c.target.number(field)
	if !ok {
		return c.rows.src.badLine(c.rows.line, "target %q: class %q is not in the training set%s; correct it, or add records of it there",
			c.target.Name, clip(field), suggest.DidYouMean(field, c.target.Categories))
	}
	c.target.tally.word(i)
	c.compare(i)
	binary.LittleEndian.PutUint32(c.planes[1], uint32(i))
	return nil
}

// codeWeight codes the weight into its plane.
func (c *csvCoder) codeWeight() error {
	field := c.rows.field(c.weight.at)
	if c.rows.missing(c.weight.at, field) {
		return c.opts.checkMissing(c.rows, c.opts.Weight, field)
	}
	if v, err := c.rows.parse(c.weight.at, field); err == nil && v < 0 {
		return c.rows.src.badLine(c.rows.line, "weight %q: %s is negative; correct it", c.opts.Weight, clip(field))
	}
	return c.codeNumber(c.planes[2], c.weight, field)
}

// code returns a number as the network sees it.
func code(v float64, c shard.Column) float32 { return float32((v - c.Shift) / c.Scale) }

func putFloat(b []byte, v float32) {
	binary.LittleEndian.PutUint32(b, math.Float32bits(v))
}
