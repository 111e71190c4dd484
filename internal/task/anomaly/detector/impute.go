package detector

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Cell identifies one value in a batch, by its row index and column name.
type Cell struct {
	Row    int
	Column string
}

// Imputes reports whether a column that differs from the training data in most new rows should be replaced by the
// model's predictions, so that it hardly affects the anomaly scores. Models from before release 0.6 score such a column
// like any other.
func (d *Detector) Imputes() bool { return d.scales.Sample.SumsErrors() }

// IsOftenMissing reports whether a column is missing in so many training rows that a missing value is not unusual.
func (d *Detector) IsOftenMissing(name string) bool {
	c := d.column(name)
	return c == nil || !c.Indicator || d.scales.Features[c.to-1] > 1-usualRows
}

func (d *Detector) column(name string) *column {
	if i := slices.IndexFunc(d.columns, func(c column) bool { return c.Name == name }); i >= 0 {
		return &d.columns[i]
	}
	return nil
}

// Impute returns the rows in x with the given cells replaced by the model's predictions, so that those cells add little
// to the scores. x has Width features per row. For a date that is present, only the linear time feature is replaced,
// and features such as the weekday are kept.
func (d *Detector) Impute(x []float32, cells []Cell, predict func(*nn.Batch, int) ([]float32, error)) ([]float32, error) {
	if len(cells) == 0 {
		return x, nil
	}
	x = slices.Clone(x)
	replaced := make([][]part, len(cells))
	for i, cell := range cells {
		c, row := d.column(cell.Column), x[cell.Row*d.width:]
		replaced[i] = c.parts
		if c.isMissing(row) {
			row[c.to-1] = 0
		} else if c.Type == "date" {
			replaced[i] = c.parts[:1]
		}
		for _, p := range replaced[i] {
			clear(row[p.from:p.to]) // Mask the features with zeros, as training does.
		}
	}
	y, err := d.Reconstruct(x, predict)
	if err != nil {
		return nil, err
	}
	y = d.scales.Sample.clamp(y)
	for i, cell := range cells {
		for _, p := range replaced[i] {
			p.impute(x[cell.Row*d.width:][p.from:p.to], y[cell.Row*d.width:][p.from:p.to])
		}
	}
	return x, nil
}

// impute sets a group of features x, which must be zero, to the most likely value according to the model's output y.
func (p part) impute(x, y []float32) {
	switch likeliest := slices.Index(y, slices.Max(y)); {
	case likeliest < 0: // The output is NaN because the model has diverged, so keep the zeros.
	case p.kind == oneHot, p.kind == flag && y[0] > 0.5:
		x[likeliest] = 1
	case p.kind != flag:
		copy(x, y)
	}
}
