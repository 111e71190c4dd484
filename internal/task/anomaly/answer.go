package anomaly

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
)

// layout returns the output fields for anomaly detection: each row's score, and the columns that make the row unusual.
func layout(m task.Model, q answer.Request) answer.Layout {
	fields := []answer.Field{
		{Name: "score", Type: parquetfile.Float, Value: func(r answer.Row) any { return r.Anomaly.Score }},
		{Name: "columns", In: answer.JSON, Value: columnViews},
		{Name: "column", In: answer.Tensor, Type: parquetfile.Text, Value: firstColumn},
		{In: answer.Table, Value: columnCells, Types: []parquetfile.Type{parquetfile.Text, parquetfile.Float, parquetfile.Text},
			Columns: []string{"column", "fraction", "expected", "column_2", "fraction_2", "expected_2", "column_3", "fraction_3", "expected_3"}},
	}
	if scales := m.HeldOut().Anomalies; scales != nil && scales.Sample != nil {
		part := func(name string, value func(answer.Row) any) answer.Field {
			f := answer.Field{Name: name, Type: parquetfile.Float, Value: value}
			if slices.Contains(q.Keep, name) {
				f.Columns = []string{name + "_2"}
			}
			return f
		}
		fields = append(fields, part("residual", func(r answer.Row) any { return r.Anomaly.Residual }), part("distance", func(r answer.Row) any { return r.Anomaly.Distance }))
	}
	return q.Frame(answer.Layout{Fields: fields, Text: text, MaxTop: math.MaxInt, Rank: func(p *answer.Prediction) float64 { return p.Anomaly.Score }})
}

func columnViews(r answer.Row) any {
	type view struct {
		Name     string      `json:"name"`
		Fraction number.JSON `json:"fraction"`
		Expected any         `json:"expected,omitempty"`
	}
	all := []view{}
	for _, c := range r.Anomaly.Columns {
		if x, ok := c.Expected.(float64); ok {
			c.Expected = number.JSON(x)
		}
		all = append(all, view{c.Name, number.JSON(c.Fraction), c.Expected})
	}
	return all
}

func firstColumn(r answer.Row) any {
	if len(r.Anomaly.Columns) == 0 {
		return ""
	}
	return r.Anomaly.Columns[0].Name
}

func columnCells(r answer.Row) any {
	var cells []any
	for _, c := range r.Anomaly.Columns {
		cells = append(cells, c.Name, c.Fraction, c.Expected)
	}
	return cells
}

func text(r answer.Row) []string {
	parts := []string{fmt.Sprintf("score %.2f", r.Anomaly.Score)}
	if a := r.Anomaly; a.Residual+a.Distance > 0 {
		parts[0] += fmt.Sprintf(" (residual %.2f, distance %.2f)", a.Residual, a.Distance)
	}
	for _, c := range r.Anomaly.Columns {
		expected := ""
		switch e := c.Expected.(type) {
		case float64:
			expected = ", expected " + number.Text(e)
		case string:
			expected = ", expected " + e
		}
		parts = append(parts, fmt.Sprintf("%s (%.0f %%%s)", c.Name, 100*c.Fraction, expected))
	}
	return parts
}
