package model

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// explainedInput is one network input of a record, together with the table columns and the cell values that it was
// encoded from.
type explainedInput struct {
	nn.Column
	columns   []shard.Column
	cells     []dataset.Cell
	tokenizer *shard.Tokenizer // tokenizer is nil unless the input uses a pretrained tokenizer.
}

// inputsOf pairs each input of a batch with the table columns that it is encoded from. cells holds the original values
// if the batch has a single record, and may be nil.
func (m *Model) inputsOf(b *nn.Batch, cells []dataset.Cell) []explainedInput {
	data, all := m.parts.Data, make([]explainedInput, len(b.Inputs))
	for i, c := range b.Inputs {
		all[i] = explainedInput{Column: c, columns: slices.Clone(data.Fit.RowColumns()), cells: slices.Clone(cells)}
	}
	for i, f := range data.Input.Features { // An input uses all columns, unless the manifest lists specific columns for it.
		in := &all[i]
		in.tokenizer = data.Fit.TokenizerOf(f.Name)
		in.columns = slices.DeleteFunc(in.columns, func(c shard.Column) bool { return !slices.Contains(f.Columns, c.Name) })
		in.cells = slices.DeleteFunc(in.cells, func(c dataset.Cell) bool { return !slices.Contains(f.Columns, c.Column) })
	}
	return all
}

// baseline returns the neutral input against which integrated gradients measure effects. It is all zeros, which stands
// for the mean of a numeric column and for padding in a text. With a pretrained tokenizer, it keeps the special tokens
// and replaces the others with that tokenizer's padding token.
func (in explainedInput) baseline() nn.Column {
	base := nn.Column{F32: make([]float32, len(in.F32)), I32: make([]int32, len(in.I32)), Offsets: in.Offsets}
	if in.tokenizer == nil {
		return base
	}
	copy(base.I32, in.I32)
	special := in.tokenizer.Loaded.Special()
	if special.Pad < 0 {
		special.Pad = max(special.Unknown, special.EOS, 0)
	}
	for _, c := range in.cells {
		for i := c.First; i < c.End; i++ {
			base.I32[i*len(in.columns)] = special.Pad // A text pair stores both a token and a token type at each position.
		}
	}
	return base
}

// effects returns how much each column or word of this input contributes to the prediction. Its argument holds the
// attribution of each individual number or token of the input.
func (in explainedInput) effects(sizes []float64) []Effect {
	switch {
	case len(in.cells) == 0:
		return nil
	case slices.ContainsFunc(in.columns, func(c shard.Column) bool { return c.Type == "text" }):
		return in.wordEffects(sizes)
	case len(in.I32) > 0:
		return idEffects(in.columns, in.cells, in.I32, sizes)
	}
	return columnEffects(in.columns, in.cells, in.F32, sizes)
}

// attribute uses integrated gradients to compute how much each part of a record contributes to its prediction, and
// stores the results in the explanation. The batch must hold a single record.
func (e *explainer) attribute(ctx context.Context, x *Explanation, b *nn.Batch, cells []dataset.Cell, class int, sign float64) error {
	var record, baseline []nn.Column
	inputs := e.m.inputsOf(b, cells)
	for _, in := range inputs {
		record, baseline = append(record, in.Column), append(baseline, in.baseline())
	}
	a, err := e.Effects(ctx, record, baseline, class)
	if err != nil {
		return err
	}
	x.Change = sign * a.Change
	if e.maps {
		shape := e.Shape()
		x.Map = e.m.effectMap(b.Inputs[0].F32, shape[2], shape[1], sums(scaled(a.Effects[0], sign), shape[1]*shape[2]))
		return nil
	}
	for i, in := range inputs {
		x.Effects = append(x.Effects, in.effects(scaled(a.Effects[i], sign))...)
	}
	return nil
}

// wordEffects returns each word's contribution to the prediction, which is the sum over the word's tokens. A table
// column that is encoded as a token next to the text is listed under its column name. Padding is left out.
func (in explainedInput) wordEffects(sizes []float64) (out []Effect) {
	for _, word := range in.cells {
		e := Effect{Name: word.Text, Column: word.Column}
		if slices.ContainsFunc(in.columns, func(c shard.Column) bool { return c.Token && c.Name == word.Column }) {
			e = Effect{Name: word.Column, Value: word.Text, Missing: word.Missing}
		}
		for i := word.First; i < min(word.End, len(sizes)); i++ {
			e.Size += sizes[i]
			if in.tokenizer == nil {
				e.Unknown = in.I32[i] < dataset.FirstText
			} else if in.I32[i*len(in.columns)] == in.tokenizer.Loaded.Special().Unknown {
				e.Unknown = true
			}
		}
		if word.First < len(sizes) {
			out = append(out, e)
		}
	}
	return out
}

// idEffects returns each ID column's contribution to the prediction. Each such column is encoded as a single token,
// where token 0 stands for an unknown ID.
func idEffects(columns []shard.Column, cells []dataset.Cell, tokens []int32, sizes []float64) []Effect {
	out := make([]Effect, len(cells))
	for i, c := range cells {
		out[i] = Effect{Name: columns[i].Name, Value: c.Text, Size: sizes[i], Missing: c.Missing, Unknown: !c.Missing && tokens[i] == 0}
	}
	return out
}

// columnEffects returns each table cell's contribution to the prediction, which is the sum over the features that
// encode the cell. For a window of a time series, each result's name also includes how many rows the cell lies before
// the window's last row.
func columnEffects(columns []shard.Column, cells []dataset.Cell, x []float32, sizes []float64) []Effect {
	out := make([]Effect, len(cells))
	for i, cell := range cells {
		c := columns[i%len(columns)]
		n := c.Width()
		e := Effect{Name: c.Name, Value: cell.Text, Missing: cell.Missing}
		e.Unknown = !cell.Missing && c.Type == "category" && !slices.Contains(x[:n], 1)
		if len(cells) > len(columns) {
			e.Name = fmt.Sprintf("%s, %d before", c.Name, (len(cells)-1-i)/len(columns))
		}
		for _, size := range sizes[:n] {
			e.Size += size
		}
		out[i], x, sizes = e, x[n:], sizes[n:]
	}
	if len(sizes) > 0 { // The remaining features are the forecast rows that the job field data.smoothing appends.
		out = append(out, Effect{Name: "exponential smoothing", Size: sums(sizes, 1)[0]})
	}
	return out
}
