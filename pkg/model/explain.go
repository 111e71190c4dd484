package model

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/explain"
)

// Explanation is a prediction together with how much each part of the record, such as a column or a word, contributed
// to it.
type Explanation struct {
	Prediction
	// Of is the class or label whose prediction is explained. It is empty if the model predicts numbers.
	Of string
	// Effects holds the contribution of each column or word, in input order. The effects sum to the difference between
	// the output for this record and the output for a neutral baseline, in which numbers are at their mean and texts
	// are empty.
	//
	// An effect on a class is a change in its log-odds against all other classes. An effect on a number is in the units
	// of the data.
	Effects []Effect
	// Map holds the effects of the regions of an image, row by row. It is nil for other kinds of records.
	Map *EffectMap
	// OutputName is the name of the explained output, if the job defines named outputs.
	OutputName string
	// Change is the exact difference between the model's output for the record and its output for a neutral baseline
	// input. The values in Effects sum to it, apart from the error of numerical integration. It is 0 for Grad-CAM.
	Change float64
}

// Effect holds how much one part of a record, such as a column or a word, contributed to a prediction.
type Effect struct {
	Name  string // Name is the column name or the word.
	Value string // Value is the cell as it appears in the file. It is empty for words.
	Size  float64
	// Missing marks a missing value. Unknown marks a category, ID or word that does not occur in the training data. In
	// both cases the model reads a substitute value.
	Missing, Unknown bool
	// Column is the text column that a word is from; empty for other effects.
	Column string
}

// EffectMap is a saliency map: it shows which regions of an image raise the model's output. Its resolution may be lower
// than the image's.
type EffectMap struct {
	Width, Height int
	Sizes         []float64
	// Picture is the input image.
	Picture Picture
}

// Explain yields an explanation of the prediction for each record in s. class is the class to explain. If it is empty,
// each record is explained for its most likely class. As with [Model.PredictStream], iteration may continue after a
// *RecordError, and any other error ends it.
func (m *Model) Explain(ctx context.Context, s *Stream, class string) iter.Seq2[Explanation, error] {
	return m.ExplainOutput(ctx, s, "", class)
}

// ExplainOutput is like [Model.Explain], but explains the output with the given name. The name "" selects the first
// output.
func (m *Model) ExplainOutput(ctx context.Context, s *Stream, output, class string) iter.Seq2[Explanation, error] {
	return func(yield func(Explanation, error) bool) {
		e, err := m.explainer(output, class)
		if err == nil {
			err = s.EachWithCells(ctx, m.parts.Job.Data, func(r *dataset.Record, cells []dataset.Cell) error {
				x := Explanation{Prediction: Prediction{Record: r.Number, Line: r.Line, File: r.File, ID: r.ID, Kept: r.Kept, Forecast: r.Forecast}}
				var wrong error
				if r.Err != nil {
					wrong = &RecordError{r.Err}
				} else {
					wrong = e.explain(ctx, &x, s, r, cells)
				}
				if wrong != nil && !errors.As(wrong, new(*RecordError)) {
					return wrong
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

// explainer explains one output of a model.
type explainer struct {
	*explain.Explainer
	m     *Model
	head  *head
	class int  // class is the index of the class to explain, or -1 for each record's most likely class.
	maps  bool // maps is true if the records are images, which are explained with saliency maps.
	cam   bool // cam is true if the images are explained with Grad-CAM, and not with integrated gradients.
}

func (m *Model) explainer(output, class string) (*explainer, error) {
	if m.task.Unexplained != "" {
		return nil, fmt.Errorf("%s %s", m.parts.Name, m.task.Unexplained)
	}
	if m.parts.Plan.Drawn() || m.parts.Plan.OwnTarget() || m.Embeds() {
		return nil, fmt.Errorf("%s outputs generated samples, reconstructions or embeddings, so it has no prediction to explain", m.parts.Name)
	}
	k, err := m.findOutput(output)
	if err != nil {
		return nil, err
	}
	h := &m.heads[k]
	names := slices.Concat(h.Classes, h.Labels)
	e := &explainer{m: m, head: h, class: slices.Index(names, class)}
	switch name := strings.TrimPrefix(h.Name+" of ", " of ") + m.parts.Name; {
	case names == nil && h.Size != 1:
		return nil, fmt.Errorf("%s predicts %d numbers at once; only models that predict one number or one class can be explained", name, h.Size)
	case class != "" && names == nil:
		return nil, fmt.Errorf("%s predicts numbers, not classes, so you cannot choose a class to explain", name)
	case class != "" && e.class < 0:
		return nil, fmt.Errorf("%s has no class %q; its classes are %v", name, class, names)
	}
	defer m.pool.lock()()
	at := func(place explain.Place) (*explain.Explainer, error) {
		return explain.New(m.pool.wide.engine, m.parts.Job.Network(1), dataset.InputOf(m.parts.Data), m.weights(), place, k)
	}
	if _, err = m.Picture(); err == nil {
		e.Explainer, err = at(explain.Pictures)
		e.maps, e.cam = true, err == nil
	}
	if !e.cam { // Use integrated gradients if the records are not images, or if the network has no convolutions.
		e.Explainer, err = at(explain.Input)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", m.parts.Name, err)
	}
	if h.Labels != nil {
		e.UseLogits()
	}
	return e, nil
}

// findOutput returns the index of the output with the given name. The name "" selects the first output.
func (m *Model) findOutput(name string) (int, error) {
	var names []string
	for i, h := range m.heads {
		names = append(names, h.Name)
		if name == h.Name || name == "" {
			return i, nil
		}
	}
	if names[0] == "" {
		return 0, fmt.Errorf("%s has only one output, which has no name; leave out the name of the output", m.parts.Name)
	}
	return 0, fmt.Errorf("%s has no output %q; its outputs are %s", m.parts.Name, name, strings.Join(names, ", "))
}

// explain predicts the record r, and stores both the prediction and its explanation in x.
func (e *explainer) explain(ctx context.Context, x *Explanation, s *Stream, r *dataset.Record, cells []dataset.Cell) error {
	b := s.NewBatch(1)
	s.Put(b, 0, r)
	answers := []task.Pending{{Prediction: x.Prediction}}
	if err := e.m.fill(ctx, &task.Batch{Data: b, Rows: 1, Limit: 1, Answers: answers}); err != nil {
		return err
	}
	refuseUndefined(&answers[0])
	if answers[0].Err != nil {
		return answers[0].Err
	}
	h := e.head
	x.Prediction, x.OutputName = answers[0].Prediction, h.Name
	class, sign := max(e.class, 0), 1.0
	if h.Classes != nil {
		if predicted, _ := x.Output(h.Name); e.class < 0 {
			class = slices.Index(h.Classes, predicted.Class)
		}
		x.Of = h.Classes[class]
		// A binary classifier with a single output scores the second class, so negate the effects for the first.
		if h.Size == 1 {
			class, sign = 0, float64(2*class-1)
		}
	}
	if h.Labels != nil {
		if predicted, _ := x.Output(h.Name); e.class < 0 {
			class = max(slices.Index(predicted.Values, slices.Max(predicted.Values)), 0)
		}
		x.Of = h.Labels[class]
	}
	for _, c := range e.m.parts.Data.Fit.Target {
		if h.Classes == nil && c.Scale != 0 && slices.Contains(h.Columns, c.Name) {
			sign = c.Scale
		}
	}
	if h.scaled > 0 {
		sign = float64(b.Scaling[0])
	}
	defer e.m.pool.lock()()
	if !e.cam {
		return e.attribute(ctx, x, b, cells, class, sign)
	}
	sizes, err := e.Map(b.Inputs[0].F32, class)
	x.Map = e.m.effectMap(b.Inputs[0].F32, e.Shape()[2], e.Shape()[1], scaled(sizes, sign))
	return err
}

func scaled(v []float64, by float64) []float64 {
	for i := range v {
		v[i] *= by
	}
	return v
}

// sums splits v into consecutive chunks of n numbers, and returns the element-wise sum of the chunks.
func sums(v []float64, n int) []float64 {
	out := make([]float64, n)
	for i, x := range v {
		out[i%n] += x
	}
	return out
}

func (m *Model) effectMap(x []float32, width, height int, sizes []float64) *EffectMap {
	p, err := m.Picture()
	if err != nil {
		return nil
	}
	return &EffectMap{Width: width, Height: height, Sizes: sizes, Picture: p.draw(x, m.channels())}
}
