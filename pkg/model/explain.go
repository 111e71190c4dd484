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
	// words. The effects on a class change its score before softmax; those
	// on a number have the units of the data.
	Effects []Effect
	// Map has the effects of the parts of a picture, row by row; nil for other records.
	Map *EffectMap
}

// Effect holds the contribution of one part of a record.
type Effect struct {
	Name  string // column, or word
	Value string // what the record has there; empty for words
	Size  float64
}

// EffectMap says where in a picture the model sees what raises its output. It may be coarser
// than the picture.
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
			err = s.Each(ctx, func(r *dataset.Record) error {
				x := Explanation{Prediction: Prediction{Record: r.Number, Line: r.Line, File: r.File, Kept: r.Kept}}
				var wrong error
				if r.Err != nil {
					wrong = &RecordError{r.Err}
				} else if err := e.explain(&x, s, r); err != nil {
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
	maps   bool     // the records are pictures
	cam    bool     // they are explained by the last convolution
}

func (m *Model) explainer(class string) (*explainer, error) {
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
	m.mu.Lock()
	weights := m.trainer.ParamTensors()
	m.mu.Unlock()
	place := explain.Input
	if _, err := m.Picture(); err == nil {
		place, e.maps, e.cam = explain.Pictures, true, true
	}
	in := dataset.InputOf(m.parts.Data)
	var err error
	if e.Explainer, err = explain.New(m.engine, m.parts.Job.Network(1), in, weights, place); err != nil && e.maps {
		e.cam = false
		e.Explainer, err = explain.New(m.engine, m.parts.Job.Network(1), in, weights, explain.Input) // no convolutions
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", m.parts.Name, err)
	}
	return e, nil
}

// explain fills in the prediction of a record and its explanation.
func (e *explainer) explain(x *Explanation, s *dataset.Stream, r *dataset.Record) error {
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
	return e.effects(x, b, output, sign)
}

func (e *explainer) effects(x *Explanation, b *nn.Batch, output int, sign float64) error {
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
	switch {
	case e.maps:
		x.Map = e.m.effectMap(b.X, shape[2], shape[1], sums(sizes, shape[1]*shape[2]))
	case len(b.Tokens) > 0 && len(e.m.parts.Data.Fit.Vocabulary) == 0:
		x.Effects = idEffects(e.m.parts.Data.Fit.Columns, b.Tokens, sizes)
	case len(b.Tokens) > 0:
		x.Effects = e.m.wordEffects(b.Tokens, sizes)
	default:
		x.Effects = e.m.columnEffects(b.X, sizes)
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

// wordEffects names the words of a text; padding has no effect that means anything.
func (m *Model) wordEffects(tokens []int32, sizes []float64) []Effect {
	words := m.parts.Data.Fit.Vocabulary
	var out []Effect
	for i, t := range tokens {
		if t == 0 {
			continue
		}
		name := "(unknown)"
		if int(t) < len(words) && t >= dataset.FirstText {
			name = words[t]
		}
		out = append(out, Effect{Name: name, Size: sizes[i]})
	}
	return out
}

// idEffects names columns of ids, which have a token each. Token 0 is an unknown id; the others
// count the ids of all columns.
func idEffects(columns []shard.Column, tokens []int32, sizes []float64) []Effect {
	out := make([]Effect, len(columns))
	first := 1
	for i, c := range columns {
		out[i] = Effect{Name: c.Name, Value: "(unknown)", Size: sizes[i]}
		if at := int(tokens[i]) - first; at >= 0 && at < len(c.Categories) {
			out[i].Value = c.Categories[at]
		}
		first += len(c.Categories)
	}
	return out
}

// columnEffects names the columns of a table. Those of a series are at one time each: the last
// row has the number 0.
func (m *Model) columnEffects(x []float32, sizes []float64) []Effect {
	var out []Effect
	rows, at := 1, 0
	width := 0
	for _, c := range m.parts.Data.Fit.Columns {
		width += inputs(c)
	}
	if width > 0 {
		rows = max(len(x)/width, 1)
	}
	for row := range rows {
		for _, c := range m.parts.Data.Fit.Columns {
			e := Effect{Name: c.Name, Value: value(c, x[at:][:inputs(c)])}
			if rows > 1 {
				e.Name = fmt.Sprintf("%s, %d before", c.Name, rows-1-row)
			}
			for range inputs(c) {
				e.Size += sizes[at]
				at++
			}
			out = append(out, e)
		}
	}
	return out
}

// inputs returns how many numbers a column makes.
func inputs(c shard.Column) int { return max(len(c.Categories), 1) }

// value returns what a column has in the file.
func value(c shard.Column, x []float32) string {
	if len(c.Categories) == 0 {
		return fmt.Sprintf("%.4g", float64(float64(x[0])*c.Scale)+c.Shift)
	}
	if i := slices.Index(x, 1); i >= 0 {
		return c.Categories[i]
	}
	return ""
}
