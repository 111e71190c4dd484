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

// Imputes reports whether a date or a year that has moved on since training should be replaced by the model's
// prediction, so that it hardly affects the anomaly score. Models from before release 0.6 score it like any other value.
func (d *Detector) Imputes() bool { return d.scales.Sample.SumsErrors() }

// IsDate reports whether the named column holds dates.
func (d *Detector) IsDate(name string) bool { return d.column(name).Type == "date" }

func (d *Detector) column(name string) *column {
	if i := slices.IndexFunc(d.columns, func(c column) bool { return c.Name == name }); i >= 0 {
		return &d.columns[i]
	}
	return nil
}

// Impute returns the rows in x with the given cells replaced by the model's predictions, so that those cells add little
// to the scores. x has Width features per row, and the cells must not be missing. For a date, only the linear time
// feature is replaced, and features such as the weekday are kept.
func (d *Detector) Impute(x []float32, cells []Cell, predict func(*nn.Batch, int) ([]float32, error)) ([]float32, error) {
	if len(cells) == 0 {
		return x, nil
	}
	x = slices.Clone(x)
	replaced := make([][]part, len(cells))
	for i, cell := range cells {
		c, row := d.column(cell.Column), x[cell.Row*d.width:]
		replaced[i] = c.parts
		if c.Type == "date" {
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
	case p.kind == oneHot:
		x[likeliest] = 1
	default:
		copy(x, y)
	}
}
