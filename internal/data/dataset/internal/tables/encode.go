package tables

import (
	"cmp"
	"context"
	"io"
	"iter"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/domain/drift"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// RowEncoder encodes the rows of a table into the binary form that shards store. A pixel takes 1 byte, a compact
// category takes 2 bytes, and every other number takes 4 bytes.
type RowEncoder struct {
	ctx         context.Context // context of the current pass, which also carries the budget for decoding images
	Opts        *CSV
	Rows        *tablefile.Rows
	index       map[string]int // maps each column name to its position in a row
	fields      []string       // buffer for the fields of a row that is passed as a Go value
	Inputs      []csvColumn
	pretrained  []pretrainedText // inputs with a pretrained tokenizer; their columns are also in Inputs, with a nil Encoder
	listColumns []string         // text columns in which a list was found
	negatives   []string         // the current row's list of hard negatives
	targets     []csvColumn
	weight      *csvColumn
	required    []*csvColumn // A row is dropped if it has no value in one of these columns.
	// leaks samples training rows to detect target leakage. It is nil unless the training set is being summarized.
	leaks *leakTest
	// images reads the image files that rows refer to. It is nil if the table is not a local file, because it may then
	// not refer to any files.
	images    *imageReader
	queue     *rowQueue      // decodes images and tokenizes texts in parallel; nil if they are encoded immediately
	quantiles *quantileQueue // encodes quantile columns in parallel batches; nil if numbers are encoded immediately
	masked    bool           // Each target has its own buffer in Planes, followed by a buffer for its loss mask.
	Planes    [][]byte       // the encoded current record: one buffer per input, then the targets, then the weight

	training    bool               // The rows belong to the training set.
	RowWarnings []core.Warning     // warnings about the current row
	gapWarnings int                // how many of RowWarnings are about missing values
	rowsSeen    int64              // number of rows of the current file or stream that were not dropped
	outside     int                // number of the current row's data.other_columns values outside the training range
	others      int                // how many columns data.other_columns covers
	exponents   map[[2]string]bool // set of (column, category) pairs whose category is written with an exponent, such as 2e+06
	dateOrders  map[int]string     // day/month order, by field index, of the columns in which an ambiguous date has appeared
	records     iter.Seq[any]      // all records, if they are passed as Go values; nil for a file
	given       map[string]any     // the current row, if it is a Go value
	absent      map[string]string  // warning for each input whose key is absent from the current row
	durations   []string           // columns that WarnOfDurations has already warned about

	Seen           *core.Part // receives a summary of the split after the last row; may be nil
	ignored        []int      // field indexes of the ignored columns that seeNames searches for names and titles
	read           core.PartText
	holdout        *core.Holdout  // how the rows were split off the training file; nil if they were not
	splitTimes     cell.Lookalike // checks the values of the column by which the rows were split in time
	collisions     collisions
	vocabulary     []string
	tokens         []int64          // number of occurrences of each token in the vocabulary
	droppedClasses map[string]int64 // number of dropped rows for each class that the training set lacks
}

// emitAll encodes the remaining rows and emits them in order through c.queue. The argument selects the fields that are
// copied unchanged into Record.Kept.
func (c *RowEncoder) emitAll(kept keptColumns) error {
	defer c.queue.Close()
	r, rows := new(core.Record), c.Rows
	core.DataOf(r).Planes = c.Planes
	for empty := true; ; {
		keep, err := c.next()
		if err == io.EOF {
			err = cmp.Or(c.drain(), c.checkLabeled(empty))
			if err == nil && c.Seen != nil {
				c.Describe(c.Seen)
			}
			return err
		}
		r.Err = nil
		// An error that affects only this row travels with its record. Any other error ends the pass, after the queued
		// records have been emitted.
		if err != nil {
			if r.Err, err = core.OfRow(err); err != nil {
				return cmp.Or(c.drain(), err)
			}
		}
		if r.Err == nil && !keep {
			continue
		}
		r.ID = rows.ID()
		if empty && r.ID == "" && kept.withoutKeys != nil {
			return kept.withoutKeys
		}
		empty = false
		r.Number, r.File, r.Line, r.Kept = rows.Number, rows.FileName(), rows.Line, c.take(kept.at)
		r.Warnings = nil
		// Attach the parser's warnings to unlabeled records only. For labeled data they appear in the summary of the
		// split.
		if c.Opts.unlabelled {
			r.Warnings = core.NewNotes(rows)
		}
		core.SetDrifted(r, drift.Columns{})
		core.DataOf(r).Blank = r.Err != nil && rows.IsBlank()
		if r.Err == nil {
			r.Warnings = append(r.Warnings, c.RowWarnings...)
			core.SetDrifted(r, c.drifted())
		}
		if err := c.queue.add(r); err != nil {
			return err
		}
	}
}

// drain emits the records that are still queued.
func (c *RowEncoder) drain() error {
	if err := c.queue.Flush(); err != nil || c.quantiles == nil {
		return err
	}
	return c.quantiles.drain()
}

// next reads the next row and encodes it.
func (c *RowEncoder) next() (keep bool, err error) {
	if err = c.Rows.Next(); err != nil {
		return false, err
	}
	keep, err = c.EncodeRow()
	if keep && err == nil {
		c.WarnOfDurations()
		c.seeSplitTime()
		c.seeNames()
	}
	return keep, err
}

// EncodeRow encodes the current row into c.Planes. keep is false if the row is dropped because a required value is
// missing.
func (c *RowEncoder) EncodeRow() (keep bool, err error) {
	c.RowWarnings, c.outside = nil, 0
	c.gapWarnings = 0
	if c.incomplete() {
		c.dropClass()
		return false, nil
	}
	c.rowsSeen++
	for i := range c.Inputs {
		if err := c.EncodeInput(&c.Inputs[i]); err != nil {
			return false, err
		}
	}
	for n := range c.pretrained {
		if err := c.encodePretrained(n); err != nil {
			return false, err
		}
	}
	if c.Opts.unlabelled {
		c.warnOfEmptyRow()
		return true, nil
	}
	if c.weight != nil {
		if err := c.encodeWeight(); err != nil {
			return false, err
		}
	}
	for i := range c.targets {
		if err := c.encodeTarget(&c.targets[i]); err != nil {
			return false, err
		}
	}
	if c.leaks != nil {
		c.leaks.add(c.Rows)
	}
	return true, nil
}

// EncodeInput encodes one input column.
func (c *RowEncoder) EncodeInput(col *csvColumn) error {
	if col.Type == core.ColNumber {
		if v, ok := c.Rows.Plain(col.At); ok {
			return c.putNumber(col, v)
		}
	}
	if col.item > 0 {
		return c.encodeNegative(col)
	}
	field := canonicalField(c.Rows, col.At)
	missing := isMissing(c.Rows, col.At, col.Type)
	if missing {
		col.Missing++
		if err := checkMissing(c.Opts, c.Rows, col.Name, field); err != nil {
			return err
		}
		if field != "" && IsInvalid(c.Opts, col.Name, field) {
			c.warnRow(col, "%q is not a %s, so it counts as missing", wording.Clip(field), typeName(col.Type, col.Unit))
		} else {
			c.warnOfGap(col)
		}
	} else if col.Type == core.ColText {
		col.Present++
		c.noteList(col, field)
	}
	switch {
	case col.Type == core.ColImage:
		return c.encodeImage(col, field, missing)
	case missing && (col.Type == core.ColDate || col.Type == core.ColList || col.Type == core.ColVector):
		c.encode(col, encoder.Value{Missing: true})
	case col.Type == core.ColDate:
		return c.encodeDate(col, field)
	case col.Type == core.ColList:
		return c.encodeList(col, field)
	case col.Type == core.ColVector:
		return c.encodeVector(col, field)
	case col.Encoder == nil:
		return c.Rows.CheckText(col.Name, field)
	case col.Type == core.ColText && missing && col.slot == nil:
		c.encodeText(col, "")
	case col.Type == core.ColText:
		c.encodeText(col, field)
		return c.Rows.CheckText(col.Name, field)
	case col.Type == core.ColCategory || col.Type == core.ColID:
		return c.encodeCategory(col, field, missing)
	case !missing:
		return c.encodeNumber(col)
	// No window of the time series will include this row, so its value does not matter.
	case c.Opts.isSeries && c.Opts.Missing == "drop":
		clear(col.slot)
	case col.Fill == nil:
		return c.Rows.Source.LineErrorf(c.Rows.Line, "column %q is missing (%q), and the model has no value from training to impute; fill it in", col.Name, field)
	default:
		c.encode(col, encoder.Value{Number: *col.Fill, Missing: true})
	}
	return nil
}

// encode encodes v and writes the result to col's position in the current record.
func (c *RowEncoder) encode(col *csvColumn, v encoder.Value) (r encoder.Result) {
	if col.slot == nil {
		c.Planes[col.plane], r = col.Encode(c.Planes[col.plane][:0], v)
	} else {
		_, r = col.Encode(col.slot[:0], v)
	}
	return r
}

func (c *RowEncoder) encodeText(col *csvColumn, text string) {
	r := c.encode(col, encoder.Value{Text: text})
	c.seeTokens(text, c.Planes[col.plane])
	unknownBefore := c.tokens[encoder.UnknownToken]
	for _, token := range r.Tokens {
		c.tokens[token]++
	}
	if message := core.MostlyUnknown(c.tokens[encoder.UnknownToken]-unknownBefore, int64(len(r.Tokens))); message != "" {
		c.warnRow(col, "%s", message)
	}
	c.read.Texts++
	c.read.Unknown = c.tokens[encoder.UnknownToken]
	c.read.Tokens += int64(r.Length)
	c.read.Longest = max(c.read.Longest, r.Length)
	if r.Length > len(r.Tokens) {
		c.read.Cut++
		if c.Opts.unlabelled {
			c.warnRow(col, "the text has %d tokens, and is truncated to %d", r.Length, len(r.Tokens))
		}
	}
}

// encodeCategory encodes a category or an id.
func (c *RowEncoder) encodeCategory(col *csvColumn, field string, missing bool) error {
	r := c.encodeWord(col, encoder.Value{Text: field, Missing: missing})
	col.isUnknown = r.Invalid
	switch {
	case !r.Invalid:
		col.Accumulator.AddCategory(r.Index)
	case missing:
	case c.Opts.Unknown == "error":
		return c.Rows.Source.LineErrorf(c.Rows.Line, "column %q: %s %q is not in the training set%s",
			col.Name, col.Type, wording.Clip(field), suggest.DidYouMeanThen(field, col.Categories, "correct it, or use "+remedy.Set("data.unknown", "zero")))
	default:
		col.Unknown++
		c.warnRow(col, "%s %q is not in the training set, so %s", col.Type, wording.Clip(field), c.Opts.describeUnknown())
	}
	return nil
}

// encodeList encodes a non-missing list of tags. A tag that is not in the training set causes a warning, never an
// error.
func (c *RowEncoder) encodeList(col *csvColumn, field string) error {
	r := c.encode(col, encoder.Value{Text: field})
	col.AddTags(r.Tokens)
	col.tags = r.Tokens
	if r.Invalid {
		col.Unknown++
		c.warnRow(col, "%q has tags that are not in the training set, so the model ignores them", wording.Clip(field))
	}
	return c.Rows.CheckText(col.Name, field)
}

// encodeDate encodes a date that is not missing.
func (c *RowEncoder) encodeDate(col *csvColumn, field string) error {
	seconds, err := c.parseDate(col, field)
	if err != nil {
		return err
	}
	col.AddNumber(seconds, c.Rows.Number)
	col.lookalike.See(field)
	col.latest = seconds
	c.encode(col, encoder.Value{Number: seconds})
	return nil
}

// encodeNumber encodes a number that is not missing.
func (c *RowEncoder) encodeNumber(col *csvColumn) (err error) {
	v, ok := c.Rows.Plain(col.At)
	if !ok {
		if v, err = c.Rows.Parse(col.At, c.Rows.Field(col.At)); err != nil {
			return err
		}
	}
	return c.putNumber(col, v)
}

// encodeNow encodes a number immediately, bypassing the quantile queue, and reports whether the number could be
// encoded.
func (c *RowEncoder) encodeNow(col *csvColumn, v float64) bool {
	col.Accumulator.AddNumber(v, c.Rows.Number)
	// This fast path for the common case avoids the overhead of Encode.
	if n, ok := col.Encoder.(encoder.Number); ok && col.slot != nil {
		return n.Put(col.slot, v)
	}
	return !c.encode(col, encoder.Value{Number: v}).Invalid
}

// putNumber encodes a parsed number, either immediately or through the quantile queue. Outside the training set, it
// also warns if the number looks wrong.
func (c *RowEncoder) putNumber(col *csvColumn, v float64) error {
	col.latest = v
	if col.queued >= 0 {
		c.quantiles.put(col, v)
	} else if !c.encodeNow(col, v) {
		return c.Rows.Source.LineErrorf(c.Rows.Line, "column %q: %v is too far from the training set's values (%v ± %v); correct it",
			col.Name, v, col.Shift, col.Scale)
	}
	// A time series encodes its target twice, as an input and as a target (plane 1). Check only the input, to warn only
	// once.
	if !c.training && (!c.Opts.isSeries || col.plane != 1) {
		c.checkNumber(col, v)
	}
	return nil
}
