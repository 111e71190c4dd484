package dataset

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"math"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// csvCoder turns rows into planes. All numbers of its planes take 4 bytes.
type csvCoder struct {
	opts    *CSV
	rows    *csvRows
	inputs  []csvColumn
	targets []csvColumn
	weight  *csvColumn
	masked  bool     // the targets are named, and each is followed by its mask
	planes  [][]byte // of one record, encoded: inputs, targets, weight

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
			if n := len(m.Input.Features); n > 0 && s.seen != nil {
				s.seen.inputs.add(fingerprint(bytes.Join(c.planes[:n], nil)))
			}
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
	for i := range c.inputs {
		if err := c.input(&c.inputs[i]); err != nil {
			return false, err
		}
	}
	if c.opts.unlabelled {
		return true, nil
	}
	if c.weight != nil {
		if err := c.codeWeight(); err != nil {
			return false, err
		}
	}
	for i := range c.targets {
		if err := c.codeTarget(&c.targets[i]); err != nil {
			return false, err
		}
	}
	return true, nil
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
	for i := range c.targets {
		if !c.masked && missing(&c.targets[i]) {
			return true
		}
	}
	return c.weight != nil && missing(c.weight)
}

// input encodes one input column.
func (c *csvCoder) input(col *csvColumn) error {
	field := c.rows.field(col.at)
	missing := c.rows.missing(col.at, field)
	if missing {
		col.missing++
		if err := c.opts.checkMissing(c.rows, col.Name, field); err != nil {
			return err
		}
	} else if col.Type == colText {
		col.present++
	}
	switch {
	case col.Type == colText && missing && col.slot == nil:
		c.codeText(col, "")
	case col.Type == colText:
		c.codeText(col, field)
		return c.rows.checkText(col.Name, field)
	case col.Type == colCategory || col.Type == colID:
		return c.codeWord(col, field, missing)
	case !missing:
		return c.codeNumber(col, field)
	case c.opts.echo && c.opts.Missing == "drop": // no window has the row
		clear(col.slot)
	case col.Fill == nil:
		return c.rows.src.badLine(c.rows.line, "column %q is missing (%q); fill it in: the training set has nothing in its place", col.Name, field)
	default:
		c.encode(col, encoder.Value{Number: *col.Fill})
	}
	return nil
}

// encode writes a value to the place of its column in the record.
func (c *csvCoder) encode(col *csvColumn, v encoder.Value) (r encoder.Result) {
	if col.slot == nil {
		c.planes[col.plane], r = col.Encode(c.planes[col.plane][:0], v)
	} else {
		_, r = col.Encode(col.slot[:0], v)
	}
	return r
}

func (c *csvCoder) codeText(col *csvColumn, text string) {
	r := c.encode(col, encoder.Value{Text: text})
	unknownBefore := c.tokens[encoder.UnknownToken]
	for _, token := range r.Tokens {
		c.tokens[token]++
	}
	if message := mostlyUnknown(c.tokens[encoder.UnknownToken]-unknownBefore, int64(len(r.Tokens))); message != "" {
		c.warnRow(col, "%s", message)
	}
	c.read.Texts++
	c.read.Unknown = c.tokens[encoder.UnknownToken]
	c.read.Tokens += int64(r.Length)
	if c.read.Longest = max(c.read.Longest, r.Length); r.Length > len(r.Tokens) {
		c.read.Cut++
	}
}

// codeWord encodes a category or an id.
func (c *csvCoder) codeWord(col *csvColumn, field string, missing bool) error {
	r := c.encode(col, encoder.Value{Text: field})
	col.now = -1
	switch {
	case !r.Invalid:
		col.tally.word(r.Index)
	case missing:
	case c.opts.Unknown == "error":
		return c.rows.src.badLine(c.rows.line, "column %q: %s %q is not in the training set%s; correct it, or set unknown: zero",
			col.Name, col.Type, clip(field), suggest.DidYouMean(field, col.Categories))
	default:
		col.unknown++
		c.warnRow(col, "%s %q is not in the training set, so the model ignores it", col.Type, clip(field))
	}
	return nil
}

// codeNumber encodes a number that is not missing.
func (c *csvCoder) codeNumber(col *csvColumn, field string) error {
	v, err := c.rows.parse(col.at, field)
	if err != nil {
		return err
	}
	col.tally.number(v, c.rows.number)
	if c.encode(col, encoder.Value{Number: v}).Invalid {
		return c.rows.src.badLine(c.rows.line, "column %q: %v is too far from the training set's values (%v ± %v); correct it",
			col.Name, v, col.Shift, col.Scale)
	}
	if !c.opts.echo || col.plane != 1 { // in a series the target is an input too
		c.checkNumber(col, field, v)
	}
	return nil
}

// codeTarget encodes a target, and its mask if it has one.
func (c *csvCoder) codeTarget(col *csvColumn) error {
	field := c.rows.field(col.at)
	if c.masked {
		weight, err := c.rows.targetWeight(col.at, col.mask)
		binary.LittleEndian.PutUint32(c.planes[col.plane+1], math.Float32bits(float32(weight)))
		if weight == 0 {
			col.missing++
			clear(col.slot)
			return err
		}
	} else if c.rows.missing(col.at, field) {
		return c.opts.checkMissing(c.rows, col.Name, field)
	}
	if col.Type == colNumber {
		c.compare(col, -1)
		return c.codeNumber(col, field)
	}
	r := c.encode(col, encoder.Value{Text: field})
	if r.Invalid {
		return c.rows.src.badLine(c.rows.line, "target %q: class %q is not in the training set%s; correct it, or add records of it there",
			col.Name, clip(field), suggest.DidYouMean(field, col.Categories))
	}
	col.tally.word(r.Index)
	c.compare(col, r.Index)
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
	return c.codeNumber(c.weight, field)
}
