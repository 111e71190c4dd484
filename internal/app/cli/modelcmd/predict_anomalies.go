package modelcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// anomalyView is the JSON form of a model.Anomaly.
type anomalyView struct {
	Score   *jobjson.Number `json:"score,omitempty"`
	Columns []unusualView   `json:"columns,omitzero"`
}

type unusualView struct {
	Name     string         `json:"name"`
	Fraction jobjson.Number `json:"fraction"`
	Expected any            `json:"expected,omitempty"`
}

func newAnomalyView(a *model.Anomaly) anomalyView {
	v := anomalyView{Score: new(jobjson.Number(a.Score)), Columns: []unusualView{}}
	for _, c := range a.Columns {
		if number, ok := c.Expected.(float64); ok {
			c.Expected = jobjson.Number(number)
		}
		v.Columns = append(v.Columns, unusualView{c.Name, jobjson.Number(c.Fraction), c.Expected})
	}
	return v
}

// text returns the parts of a readable line.
func (v anomalyView) text() (parts []string) {
	if v.Score != nil {
		parts = append(parts, fmt.Sprintf("score %.2f", float64(*v.Score)))
	}
	for _, c := range v.Columns {
		expected := ""
		switch e := c.Expected.(type) {
		case jobjson.Number:
			expected = ", expected " + display.Number(float64(e))
		case string:
			expected = ", expected " + e
		}
		parts = append(parts, fmt.Sprintf("%s (%.0f %%%s)", c.Name, 100*float64(c.Fraction), expected))
	}
	return parts
}

// anomalyColumns returns the columns of a table of scores.
func anomalyColumns() []parquetfile.Column {
	columns := []parquetfile.Column{{Name: "score", Type: parquetfile.Float}}
	for _, rank := range []string{"", "_2", "_3"} {
		columns = append(columns, parquetfile.Column{Name: "column" + rank, Type: parquetfile.Text},
			parquetfile.Column{Name: "fraction" + rank, Type: parquetfile.Float}, parquetfile.Column{Name: "expected" + rank, Type: parquetfile.Text})
	}
	return columns
}

// cells returns the cells of anomalyColumns, as far as the row has them.
func (v anomalyView) cells() (cells []string) {
	exact := func(v jobjson.Number) string { return strconv.FormatFloat(float64(v), 'g', -1, 64) }
	if v.Score != nil {
		cells = append(cells, exact(*v.Score))
	}
	for _, c := range v.Columns {
		expected, _ := c.Expected.(string)
		if number, ok := c.Expected.(jobjson.Number); ok {
			expected = exact(number)
		}
		cells = append(cells, c.Name, exact(c.Fraction), expected)
	}
	return cells
}

// topAnomalies keeps the n rows with the highest scores, in memory for 2n.
type topAnomalies struct {
	n    int
	rows []predictionView
}

func (m *topAnomalies) add(row predictionView) {
	if m.rows = append(m.rows, row); len(m.rows)/2 >= m.n {
		m.rows = m.sorted()
	}
}

// sorted returns the rows, the most unusual first. Those with an error come last.
func (m *topAnomalies) sorted() []predictionView {
	score := func(row predictionView) float64 {
		if row.Score == nil {
			return math.Inf(-1)
		}
		return float64(*row.Score)
	}
	slices.SortStableFunc(m.rows, func(a, b predictionView) int { return cmp.Compare(score(b), score(a)) })
	return m.rows[:min(len(m.rows), m.n)]
}

// printTopAnomalies writes the rows of --top.
func (p *predicting) printTopAnomalies(ctx context.Context, w *predictionWriter, warn io.Writer, m *opened) error {
	top := topAnomalies{n: w.table.top}
	c, err := p.each(ctx, m, func(prediction model.Prediction, err error) error {
		top.add(newPredictionView(prediction, err, p.keep, 0))
		return nil
	})
	for _, row := range top.sorted() {
		if err == nil {
			err = w.write(row)
		}
	}
	return c.report(warn, errors.Join(err, w.close(), w.table.report(warn)))
}
