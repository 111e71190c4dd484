package arrays

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
)

// maxShown is the maximum number of values that are printed for a record in text output.
const maxShown = 32

// layout returns the output fields for a model that reads arrays: the usual classification or regression fields, plus
// the output's shape. A single unnamed output can also be written as an array.
func layout(m task.Model, q answer.Request) answer.Layout {
	outputs := m.Outputs()
	l, o := q.Outputs(outputs), outputs[0]
	if o.Name != "" {
		return q.Frame(l)
	}
	if o.Classes != nil {
		l.Array = classArray(len(o.Classes), q.Top)
		return q.Frame(l)
	}
	l.Array = &answer.Array{Shape: m.Plan().Outputs()[0].Shape, Values: func(r answer.Row) []float64 { return r.Values }}
	switch {
	case o.Positions != nil:
		l.Array.Shape, l.Array.Classes = o.Positions, true
		l.Fields = append(l.Fields, answer.Field{Name: "probabilities", In: answer.JSON | answer.Tensor, Type: parquetfile.Float, Width: o.Size,
			Value: func(r answer.Row) any { return r.Probabilities }})
	// With a quantile loss, the network's output can also contain predicted means, which are not part of
	// Prediction.Values.
	case shapes.Size(l.Array.Shape) != o.Size:
		l.Array.Shape = []int{o.Size}
	}
	l.Fields = append(l.Fields, answer.Field{Name: "shape", In: answer.JSON, Value: func(answer.Row) any { return l.Array.Shape }})
	if o.Positions != nil || o.Size > maxShown {
		l.Text = func(r answer.Row) []string { return words(r.Values, l.Array.Classes) }
	}
	return q.Frame(l)
}

// classArray describes the array output of a classifier with n classes. It holds each record's class index or, if the
// user asks for all classes, their probabilities.
func classArray(n, top int) *answer.Array {
	if top < n {
		return &answer.Array{Classes: true, Values: func(r answer.Row) []float64 {
			return []float64{float64(slices.IndexFunc(r.Classes, func(c answer.Class) bool { return c.Name == r.Class }))}
		}}
	}
	return &answer.Array{Shape: []int{n}, Values: func(r answer.Row) (all []float64) {
		for _, c := range r.Classes {
			all = append(all, c.Probability)
		}
		return all
	}}
}

// words formats up to maxShown values for a line of text.
func words(values []float64, classes bool) (all []string) {
	for _, v := range values[:min(len(values), maxShown)] {
		if classes {
			all = append(all, strconv.Itoa(int(v)))
		} else {
			all = append(all, number.Text(v))
		}
	}
	if len(values) > maxShown {
		all = append(all, fmt.Sprintf("… (%d in all; --out FILE.npy writes them)", len(values)))
	}
	return all
}
