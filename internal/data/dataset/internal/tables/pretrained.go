package tables

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// isPretrained reports whether the named input is encoded by a pretrained tokenizer.
func (o *CSV) isPretrained(input string) bool {
	return slices.ContainsFunc(o.Tokenizers, func(t core.Tokenizer) bool { return t.Input == input })
}

// IsText reports whether the named input consists of one or two text columns, which is the form that a pretrained model
// can read.
func (o *CSV) IsText(input string) bool {
	columns := o.Inputs[input]
	return len(columns) > 0 && len(columns) <= 2 && !slices.ContainsFunc(columns, func(name string) bool { return ColumnType(o, name) != core.ColText })
}

// pretrainedText is a model input that is encoded by a pretrained tokenizer.
type pretrainedText struct {
	*shard.Tokenizer
	columns []csvColumn // one text column, or two for a text pair
}

func (c *RowEncoder) addPretrained(t *shard.Tokenizer, columns []shard.Column) error {
	if t.Loaded == nil {
		return fmt.Errorf("dataset: the tokenizer of input %s is not loaded; call Spec.LoadTokenizers", t.Input)
	}
	text := pretrainedText{Tokenizer: t}
	for _, col := range columns {
		text.columns = append(text.columns, csvColumn{Column: col})
	}
	c.Inputs, c.pretrained = append(c.Inputs, c.addPlane(text.columns, true)...), append(c.pretrained, text)
	return nil
}

// take copies the given fields of the current row for Record.Kept. A column that a pretrained tokenizer reads is copied
// as the tokenizer receives it, which may include surrounding white space.
func (c *RowEncoder) take(kept []int) []string {
	fields := c.Rows.Take(kept)
	for i, at := range kept {
		if at == rowKey {
			fields[i] = c.Rows.ID()
		}
		for _, t := range c.pretrained {
			if fields[i] != "" && slices.ContainsFunc(t.columns, func(col csvColumn) bool { return col.At == at }) {
				fields[i] = strings.Clone(c.Rows.Text(at))
			}
		}
	}
	return fields
}

// textToRead returns the part of text that needs to be tokenized. It truncates a very long text in a new record,
// because tokenizing uses about 70 times the text's size in memory, and a server can receive texts of any size. Labeled
// texts are never truncated here.
func (c *RowEncoder) textToRead(t pretrainedText, col *csvColumn, text string) string {
	const bytesPerToken = 256 // This is far more than any real text needs per token.
	limit := max(bytesPerToken*t.Length, 32<<10)
	if !c.Opts.unlabelled || len(text) <= limit {
		return text
	}
	c.warnRow(col, "the text has %d bytes, of which %d are read", len(text), limit)
	if t.TruncateLeft {
		return text[len(text)-limit:]
	}
	return text[:limit]
}

// encodePretrained schedules the tokenization of the input c.pretrained[n] for the current row.
func (c *RowEncoder) encodePretrained(n int) error {
	t := c.pretrained[n]
	first := &t.columns[0]
	field := c.textOf(first)
	// This row has too few hard negatives to fill this input, so the input gets no tokens.
	if field == "" && first.item > 0 {
		return nil
	}
	text := &offload.Text{Tokenizer: n, First: t.Prompted(strings.Clone(c.textToRead(t, first, field))), MaxLength: t.Length, TruncateLeft: t.TruncateLeft}
	if len(t.columns) == 2 {
		text.Kind, text.Second = offload.TextPair, strings.Clone(c.textToRead(t, &t.columns[1], c.textOf(&t.columns[1])))
	}
	source := c.Rows.Source
	warning := core.Warning{Field: "data.columns." + first.Name, File: source.Name, Line: c.Rows.Line}
	return c.schedule(offload.Item{Text: text}, func(r offload.Result, warnings *[]core.Warning) error {
		if err := t.Tokenizer.CheckEmbeddings(r.IDs); err != nil {
			return source.LineErrorf(warning.Line, "the text %v", err)
		}
		out := c.Planes[first.plane][:0]
		for i, id := range r.IDs {
			out = binary.LittleEndian.AppendUint32(out, uint32(id))
			if text.Kind == offload.TextPair {
				out = binary.LittleEndian.AppendUint32(out, uint32(r.TypeIDs[i]))
			}
		}
		c.Planes[first.plane] = out
		c.seeTokens(text.First, out)
		c.read.Texts, c.read.Tokens, c.read.Longest = c.read.Texts+1, c.read.Tokens+int64(r.Length), max(c.read.Longest, r.Length)
		if r.Length <= t.Length {
			return nil
		}
		c.read.Cut++
		if !c.training {
			warning.Message = fmt.Sprintf("column %q: the text has %d tokens, and is truncated to %d", first.Name, r.Length, t.Length)
			*warnings = append(*warnings, warning)
		}
		return nil
	})
}

// givenTexts describes the inputs of m as the text columns that the pretrained tokenizers encode. It reads no data.
func (o *CSV) givenTexts(m *shard.Manifest) (err error) {
	for _, name := range inputColumns(o) {
		m.Fit.Columns = append(m.Fit.Columns, shard.Column{Name: name, Type: core.ColText})
	}
	m.Input.Features, err = tableFeatures(o, m.Fit)
	return err
}
