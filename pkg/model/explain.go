package model

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/explain"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Explanation says what a prediction rests on.
type Explanation struct {
	Prediction
	// Of is the class that the effects speak for; empty if the model predicts numbers.
	Of string
	// Effects are those of columns or words, in their order. Their sum is how much the
	// output differs from that for a record that says nothing: numbers at their mean, no
	// words. The effects on a class change its log-odds against all other classes;
	// those on a number have the units of the data.
	Effects []Effect
	// Map has the effects of the parts of an image, row by row; nil for other records.
	Map *EffectMap
}

// Effect holds the contribution of one part of a record.
type Effect struct {
	Name  string // column, or word
	Value string // the cell as the file has it; empty for words
	Size  float64
	// Missing marks a missing value, Unknown a category, id or word that the training data
	// lacks. The model reads a replacement for both.
	Missing, Unknown bool
}

// EffectMap says where in an image the model sees what raises its output. It may be coarser
// than the image.
type EffectMap struct {
	Width, Height int
	Sizes         []float64
	// Picture is the record.
	Picture Picture
}

// Explain explains the predictions for the records of a stream. class names the class to speak
// for; if it is empty, each record is explained for the likeliest. Errors are as for
// PredictStream.
func (m *Model) Explain(ctx context.Context, s *dataset.Stream, class string) iter.Seq2[Explanation, error] {
	return func(yield func(Explanation, error) bool) {
		e, err := m.explainer(class)
		if err == nil {
			err = s.EachWithCells(ctx, m.parts.Job.Data, func(r *dataset.Record, cells []dataset.Cell) error {
				x := Explanation{Prediction: Prediction{Record: r.Number, Line: r.Line, File: r.File, Kept: r.Kept}}
				var wrong error
				if r.Err != nil {
					wrong = &RecordError{r.Err}
				} else if err := e.explain(&x, s, r, cells); err != nil {
					return err
				}
				if !yield(x, wrong) {
					return errEnough
				}
				return nil
			})
		}
		if err != nil && !errors.Is(err, errEnough) {
			yield(Explanation{}, err)
		}
	}
}

// explainer explains records of one model.
type explainer struct {
	*explain.Explainer
	m      *Model
	output int      // -1: that of the likeliest class
	names  []string // of the classes
	maps   bool     // the records are images
	cam    bool     // they are explained by the last convolution
}

func (m *Model) explainer(class string) (*explainer, error) {
	if err := m.checkUnnamed(); err != nil {
		return nil, err
	}
	if m.parts.Plan.Drawn() || m.parts.Plan.OwnTarget() {
		return nil, fmt.Errorf("%s has no prediction to explain", m.parts.Name)
	}
	if n := size(m.parts.Plan.Output()); !m.Classifies() && n != 1 {
		return nil, fmt.Errorf("%s predicts %d numbers at once; only models of one number or one class can be explained", m.parts.Name, n)
	}
	e := &explainer{m: m, output: -1}
	if m.Classifies() {
		e.names = m.Classes()
		if e.output = slices.Index(e.names, class); class != "" && e.output < 0 {
			return nil, fmt.Errorf("%s has no class %q; it has %v", m.parts.Name, class, e.names)
		}
	} else if class != "" {
		return nil, fmt.Errorf("%s predicts numbers, not classes", m.parts.Name)
	}
	defer m.pool.lock()()
	weights := m.pool.params.Tensors()
	place := explain.Input
	if _, err := m.Picture(); err == nil {
		place, e.maps, e.cam = explain.Pictures, true, true
	}
	in := dataset.InputOf(m.parts.Data)
	var err error
	if e.Explainer, err = explain.New(m.pool.wide.engine, m.parts.Job.Network(1), in, weights, place); err != nil && e.maps {
		e.cam = false
		e.Explainer, err = explain.New(m.pool.wide.engine, m.parts.Job.Network(1), in, weights, explain.Input) // no convolutions
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", m.parts.Name, err)
	}
	return e, nil
}

// explain fills in the prediction of a record and its explanation.
func (e *explainer) explain(x *Explanation, s *dataset.Stream, r *dataset.Record, cells []dataset.Cell) error {
	b := s.NewBatch(1)
	s.Put(b, 0, r)
	answers := []answer{{Prediction: x.Prediction}}
	if err := e.m.fill(answers, b, 1); err != nil {
		return err
	}
	x.Prediction = answers[0].Prediction
	output, sign := max(e.output, 0), 1.0
	if e.names != nil {
		if e.output < 0 {
			output = slices.Index(e.names, x.Class)
		}
		x.Of = e.names[output]
		if size(e.m.parts.Plan.Output()) == 1 { // one number says how likely the second class is
			if output == 0 {
				sign = -1
			}
			output = 0
		}
	} else if t := e.m.parts.Data.Fit.Target; len(t) == 1 && t[0].Scale != 0 {
		sign = t[0].Scale
	}
	return e.effects(x, b, cells, output, sign)
}

func (e *explainer) effects(x *Explanation, b *nn.Batch, cells []dataset.Cell, output int, sign float64) error {
	defer e.m.pool.lock()()
	shape := e.Shape()
	if e.cam {
		sizes, err := e.Map(b.X, output)
		x.Map = e.m.effectMap(b.X, shape[2], shape[1], scaled(sizes, sign))
		return err
	}
	sizes, err := e.Effects(b.X, b.Tokens, output)
	if err != nil {
		return err
	}
	scaled(sizes, sign)
	switch fit := e.m.parts.Data.Fit; {
	case e.maps:
		x.Map = e.m.effectMap(b.X, shape[2], shape[1], sums(sizes, shape[1]*shape[2]))
	case len(b.Tokens) > 0 && len(fit.Vocabulary) == 0:
		x.Effects = idEffects(fit.Columns, cells, b.Tokens, sizes)
	case len(b.Tokens) > 0:
		x.Effects = wordEffects(cells, b.Tokens, sizes)
	default:
		x.Effects = columnEffects(fit.Columns, cells, b.X, sizes)
	}
	return nil
}

func scaled(v []float64, by float64) []float64 {
	for i := range v {
		v[i] *= by
	}
	return v
}

// sums adds up runs of n numbers, element by element.
func sums(v []float64, n int) []float64 {
	out := make([]float64, n)
	for i, x := range v {
		out[i%n] += x
	}
	return out
}

func size(shape []int) int {
	n := 1
	for _, d := range shape {
		n *= d
	}
	return n
}

func (m *Model) effectMap(x []float32, width, height int, sizes []float64) *EffectMap {
	p, err := m.Picture()
	if err != nil {
		return nil
	}
	return &EffectMap{Width: width, Height: height, Sizes: sizes, Picture: p.draw(x, m.parts.Data.Fit.Columns)}
}

// wordEffects names the words of a text. Padding is left out.
func wordEffects(words []dataset.Cell, tokens []int32, sizes []float64) []Effect {
	out := make([]Effect, min(len(words), len(tokens)))
	for i := range out {
		out[i] = Effect{Name: words[i].Text, Size: sizes[i], Unknown: tokens[i] < dataset.FirstText}
	}
	return out
}

// idEffects names columns of ids, which have one token each. Token 0 is an unknown id.
func idEffects(columns []shard.Column, cells []dataset.Cell, tokens []int32, sizes []float64) []Effect {
	out := make([]Effect, len(cells))
	for i, c := range cells {
		out[i] = Effect{Name: columns[i].Name, Value: c.Text, Size: sizes[i], Missing: c.Missing, Unknown: !c.Missing && tokens[i] == 0}
	}
	return out
}

// columnEffects names the columns of a table and sums the effects of each one-hot encoding.
// In a window of a series, the name also says how many rows before the last one a cell is.
func columnEffects(columns []shard.Column, cells []dataset.Cell, x []float32, sizes []float64) []Effect {
	out := make([]Effect, len(cells))
	for i, cell := range cells {
		c := columns[i%len(columns)]
		n := inputs(c)
		e := Effect{Name: c.Name, Value: cell.Text, Missing: cell.Missing}
		e.Unknown = !cell.Missing && len(c.Categories) > 0 && !slices.Contains(x[:n], 1)
		if len(cells) > len(columns) {
			e.Name = fmt.Sprintf("%s, %d before", c.Name, (len(cells)-1-i)/len(columns))
		}
		for _, size := range sizes[:n] {
			e.Size += size
		}
		out[i], x, sizes = e, x[n:], sizes[n:]
	}
	return out
}

// inputs returns the number of features that encode a column.
func inputs(c shard.Column) int { return max(len(c.Categories), 1) }

// checkUnnamed refuses the models that explanations do not support.
func (m *Model) checkUnnamed() error {
	if len(m.parts.Data.Input.Features) > 0 || m.heads[0].Name != "" {
		return fmt.Errorf("%s has named inputs or outputs, which cannot be explained; train a model without data.inputs and outputs to explain it", m.parts.Name)
	}
	return nil
}
