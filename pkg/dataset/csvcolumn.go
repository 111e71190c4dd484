package dataset

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// csvColumn is a fitted column of an open file.
type csvColumn struct {
	shard.Column
	at    int              // field of a row
	width int              // inputs
	word  map[string]int32 // input or token of each category
	first int32            // the least of them
	tally
}

// trained returns the columns that the training set has, and which the rows must have.
func (o *CSV) trained(m *shard.Manifest) []shard.Column {
	columns := slices.Clone(m.Fit.Columns)
	if o.unlabelled {
		return columns
	}
	columns = append(columns, o.targetOf(m))
	if o.Weight != "" {
		columns = append(columns, o.weightOf())
	}
	return columns
}

// targetOf returns what the training set has as the target.
func (o *CSV) targetOf(m *shard.Manifest) shard.Column {
	if len(m.Fit.Target) > 0 {
		return m.Fit.Target[0]
	}
	return shard.Column{Name: o.Target, Type: colCategory, Categories: m.Fit.Classes}
}

// weightOf returns the column of weights, of which nothing is fitted.
func (o *CSV) weightOf() shard.Column {
	return shard.Column{Name: o.Weight, Type: colNumber, Scale: 1, Decimal: textfile.NoDecimals}
}

// coder finds the fitted columns in a file, which may have them in another order.
func (o *CSV) coder(rows *csvRows, m *shard.Manifest) (*csvCoder, error) {
	c := &csvCoder{opts: o, rows: rows, text: newEncoder(o.Text, m.Fit), class: len(m.Fit.Target) == 0, training: m.Split == shard.Train,
		vocabulary: m.Fit.Vocabulary, tokens: make([]int64, max(len(m.Fit.Vocabulary), FirstText))}
	var err error
	if c.inputs, err = c.find(m.Fit.Columns); err != nil {
		return nil, err
	}
	c.planes = [][]byte{make([]byte, 4*rowWidth(m.Fit.Columns, o.Text.Length))}
	if o.unlabelled {
		return c, nil
	}
	others, err := c.find(o.trained(m)[len(m.Fit.Columns):])
	if err != nil {
		return nil, err
	}
	c.target = others[0]
	c.planes = append(c.planes, make([]byte, 4))
	if len(others) > 1 {
		c.weight = &others[1]
		c.planes = append(c.planes, make([]byte, 4))
	}
	return c, nil
}

// nameAll names the columns of a file of new records that has no line of names: it has
// those of the training set, all of which the fit and the job name.
func (o *CSV) nameAll(m *shard.Manifest) {
	if o.Header || len(o.Names) > 0 {
		return
	}
	known := map[string]bool{o.Target: true}
	for name := range o.Columns {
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

// find looks up columns by name.
func (c *csvCoder) find(columns []shard.Column) ([]csvColumn, error) {
	out := make([]csvColumn, len(columns))
	next := int32(1) // token; 0 is unknown
	for i, col := range columns {
		at := slices.Index(c.rows.names, col.Name)
		if at < 0 {
			return nil, c.rows.src.bad("has no column %q, but the training set has; its columns are %s",
				col.Name, strings.Join(c.rows.names, ", "))
		}
		out[i] = csvColumn{Column: col, at: at, width: colWidth(col, c.opts.Text.Length), word: map[string]int32{}}
		out[i].counts = make([]int64, len(col.Categories))
		out[i].says = slices.Repeat([]int32{-1}, len(col.Categories))
		if col.Type == colID {
			out[i].first = next
			next += int32(len(col.Categories))
		}
		for k, w := range col.Categories {
			out[i].word[w] = out[i].first + int32(k)
		}
		for _, w := range col.Categories { // after all, so that 1 stays what it is beside 1.0
			for _, other := range spellings(w) {
				if _, known := out[i].word[other]; !known {
					out[i].word[other] = out[i].word[w]
				}
			}
		}
	}
	return out, nil
}

// number returns the number of a word, also if the training set writes it otherwise: 1 as
// 1.0, or without a full stop at its end, as in the census data of the UCI.
func (c *csvColumn) number(word string) (int32, bool) {
	if i, known := c.word[word]; known {
		return i, true
	}
	for _, other := range spellings(word) {
		if i, known := c.word[other]; known {
			return i, true
		}
	}
	return 0, false
}

// spellings returns what another file may write for a word: the plain word, and that without
// the point that some files put behind each label.
func spellings(word string) [2]string {
	plain := plainWord(word)
	return [2]string{plain, strings.TrimSuffix(plain, ".")}
}
