package tables

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/text"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// csvColumn is a column of an open table. It combines the parameters that were fitted on the training set, the encoder
// that applies them, and statistics about the rows encoded so far.
type csvColumn struct {
	shard.Column
	encoder.Encoder
	At      int // index of the column's field in a row
	Numbers int // how many numbers the encoded value consists of
	plane   int // index of the output buffer in RowEncoder.Planes that receives the encoded value
	// slot is the part of the output buffer that receives this column's encoded value. It is nil if the encoded length
	// varies.
	slot []byte
	mask int // for a target, the index of the field that holds its loss mask; -1 if there is none
	// queued is the column's index in the queue that quantile-encodes numbers in parallel, or -1 if the column is
	// encoded immediately.
	queued    int
	similar   *cell.Similar // finds categories regardless of case and spacing; built on first use
	isUnknown bool          // The current row's category is not in the training set.
	latest    float64       // the last number that was encoded, or the last date in Unix seconds
	tags      []int32       // the last list that was encoded, as indexes of categories
	stats.Accumulator
	totals    stats.Totals   // for a target, the weighted totals of the rows so far
	lookalike cell.Lookalike // detects values that parse as dates but may be something else
	otherZone string         // warning about the first timestamp whose time zone contradicts data.zones

	// In a column that holds lists of hard negatives, item is the 1-based position of the text to encode. It is 0 in
	// other columns.
	item    int
	longest int // length of the longest list of hard negatives seen so far
}

// TrainedColumns returns the training set's columns that another file must also have. Unlabeled rows need only the
// inputs. Labeled rows also need the targets, the weight and the masks.
func TrainedColumns(o *CSV, m *shard.Manifest) []shard.Column {
	columns := slices.Clone(m.Fit.Columns)
	if o.unlabelled {
		return columns
	}
	columns = append(columns, fittedTargets(o, m)...)
	if o.Weight != "" {
		columns = append(columns, unfitted(o.Weight))
	}
	for _, name := range o.masks() {
		if ColumnType(o, name) == core.ColIgnore {
			columns = append(columns, unfitted(name))
		}
	}
	return columns
}

// fittedTargets returns the fitted target columns.
func fittedTargets(o *CSV, m *shard.Manifest) []shard.Column {
	if len(m.Fit.Target) > 0 || o.Target == "" {
		return m.Fit.Target
	}
	return []shard.Column{{Name: o.Target, Type: core.ColCategory, Categories: m.Fit.Classes}}
}

// unfitted describes a numeric column that is used without scaling, such as a weight or a mask.
func unfitted(name string) shard.Column {
	return shard.Column{Name: name, Type: core.ColNumber, Scale: 1, Decimal: cell.NoDecimals}
}

// NewRowEncoder returns an encoder for rows that applies the column encodings fitted in m. It finds the columns by
// name, so the file may have them in a different order than the training set.
func NewRowEncoder(o *CSV, rows *tablefile.Rows, m *shard.Manifest) (*RowEncoder, error) {
	index := rows.Index()
	for _, col := range TrainedColumns(o, m) {
		if _, found := index[col.Name]; !found {
			return nil, rows.Source.NoColumnf("%q, which the training set has; its columns are %s", col.Name, wording.ClipList(rows.Names))
		}
	}
	c := &RowEncoder{ctx: context.Background(), Opts: o, Rows: rows, index: index, masked: len(m.Input.Targets) > 0, training: m.Split == shard.Train,
		vocabulary: m.Fit.Vocabulary, tokens: make([]int64, max(len(m.Fit.Vocabulary), text.FirstText))}
	for i := range m.Fit.Columns {
		if o.isOther(m.Fit.Columns[i].Name) {
			c.others++
		}
	}

	features, err := tableFeatures(o, m.Fit)
	if err != nil {
		return nil, err
	}
	tokenizer := core.VocabularyOf(o.Text, m.Fit)
	// Give each model input its own output buffer, and choose the encoders for its columns.
	for _, f := range features {
		names := slices.Sorted(slices.Values(f.Columns))
		columns := slices.DeleteFunc(slices.Clone(m.Fit.Columns), func(col shard.Column) bool {
			_, found := slices.BinarySearch(names, col.Name)
			return !found
		})
		if o.isCompact(f, m.Fit) {
			c.Inputs = append(c.Inputs, c.addPlane(codeEncoders(columns), false)...)
		} else if t := m.Fit.TokenizerOf(f.Name); t == nil {
			c.Inputs = append(c.Inputs, c.addPlane(inputEncoders(o, columns, tokenizer, f.Variable), f.Variable)...)
		} else if err := c.addPretrained(t, columns); err != nil {
			return nil, err
		}
	}
	c.numberItems()
	if !o.unlabelled {
		c.addTargets(m)
	}
	return c, nil
}

// addTargets sets up the encoding of the target columns and the weight column. It also records the columns in which a
// missing value causes a labeled row to be dropped.
func (c *RowEncoder) addTargets(m *shard.Manifest) {
	o, rows := c.Opts, c.Rows
	var targets []csvColumn
	for _, t := range fittedTargets(o, m) {
		col := csvColumn{Column: t, Encoder: encoder.New(t), Numbers: t.Width(), mask: maskField(o, rows, t.Name)}
		col.totals = stats.Totals{Names: t.Categories, Classes: make([]float64, len(t.Categories))}
		if t.Type == core.ColCategory {
			col.Encoder, col.Numbers = encoder.Index{Categories: encoder.NewCategories(t.Categories)}, 1
		}
		targets = append(targets, col)
		if c.masked {
			c.targets = append(c.targets, c.addPlane([]csvColumn{col}, false)...)
			c.Planes = append(c.Planes, make([]byte, 4))
		}
	}
	if !c.masked && len(targets) > 0 {
		c.targets = c.addPlane(targets, false)
	}
	if o.Weight != "" {
		c.weight = &c.addPlane([]csvColumn{{Column: unfitted(o.Weight), Encoder: encoder.Number{Scale: 1}, Numbers: 1}}, false)[0]
	}
	for _, columns := range [][]csvColumn{c.Inputs, c.targets} {
		for i := range columns {
			c.required = append(c.required, &columns[i])
		}
	}
	if c.weight != nil {
		c.required = append(c.required, c.weight)
	}
	c.required = slices.DeleteFunc(c.required, func(col *csvColumn) bool { return !o.skipsRow(col.Name) })
}

// inputEncoders creates an encoder for each column of one model input.
func inputEncoders(o *CSV, columns []shard.Column, tokenizer *encoder.Vocabulary, variable bool) []csvColumn {
	out := make([]csvColumn, len(columns))
	nextID := int32(1) // Token 0 is reserved for unknown ids.
	for i, col := range columns {
		out[i] = csvColumn{Column: col, Numbers: ColWidth(col, o.Text.Length)}
		switch {
		case col.Type == core.ColImage: // An image needs no encoder, because encodeImage reads its file.
		case col.Token:
			out[i].Encoder = encoder.NewToken(col, tokenizer)
		case col.Type == core.ColText:
			out[i].Encoder = &encoder.Text{Tokenizer: tokenizer, MaxLength: o.Text.Length, Padded: !variable}
		case col.Type == core.ColID:
			out[i].Encoder = encoder.Index{Categories: encoder.NewCategories(col.Categories), First: nextID}
			nextID += int32(len(col.Categories))
		default:
			out[i].Encoder = encoder.New(col)
		}
	}
	return out
}

// codeEncoders creates the encoders for a compact input, which stores each category as a 16-bit index instead of
// one-hot.
func codeEncoders(columns []shard.Column) []csvColumn {
	out := make([]csvColumn, len(columns))
	for i, col := range columns {
		out[i] = csvColumn{Column: col, Numbers: 1, Encoder: encoder.NewCode(col)}
	}
	return out
}

// addPlane appends a new output buffer to c.Planes and lays out the given columns side by side in it. It returns the
// columns with their positions filled in.
func (c *RowEncoder) addPlane(columns []csvColumn, variable bool) []csvColumn {
	var plane []byte
	size := 4
	if columns[0].Type == core.ColImage {
		size = 1
	} else if _, compact := columns[0].Encoder.(encoder.Code); compact {
		size = 2
	}
	if !variable {
		width := 0
		for _, col := range columns {
			width += col.Numbers
		}
		plane = make([]byte, size*width)
	}
	rest := plane
	for i := range columns {
		col := &columns[i]
		col.At, col.plane, col.queued = c.index[col.Name], len(c.Planes), -1
		col.Counts = make([]int64, len(col.Categories))
		if !variable {
			col.slot, rest = rest[:size*col.Numbers], rest[size*col.Numbers:]
		}
	}
	c.Planes = append(c.Planes, plane)
	return columns
}

// setDefaultNames sets the column names c1, c2, … for a headerless file of records to predict. The file is assumed to
// have the same columns as the training file. Counting the names in the manifest and the job gives the number of
// columns, because each column appears in at least one of the two.
func (o *CSV) setDefaultNames(m *shard.Manifest) {
	if o.Header || len(o.Names) > 0 || len(o.Inputs) > 0 {
		return
	}
	known := map[string]bool{}
	for _, name := range slices.Concat(core.SortedKeys(o.Columns), TargetNames(o), o.masks()) {
		known[name] = true
	}
	if o.Weight != "" {
		known[o.Weight] = true
	}
	for _, c := range m.Fit.Columns {
		known[c.Name] = true
	}
	for i := range len(known) {
		o.Names = append(o.Names, fmt.Sprintf("c%d", i+1))
	}
}

// Unlabelled reports whether the rows are being encoded for prediction, in which case they need no targets.
func (c *RowEncoder) Unlabelled() bool { return c.Opts.unlabelled }
