package detector

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Cell is a column of a row.
type Cell struct {
	Row    int
	Column string
}

// Imputes reports whether changes that most new rows share are to be imputed. Models before release 0.6 score them.
func (d *Detector) Imputes() bool { return d.scales.Sample.SumsErrors() }

// IsOftenMissing reports whether a column is missing in so many training rows that this is not unusual.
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

// Impute returns the rows x (rows, Width) with the values that the model expects in some cells, so that these
// add little to their scores. Of a date that is there it replaces only the time; its weekday, for one, stays.
func (d *Detector) Impute(x []float32, cells []Cell, predict func(*nn.Batch, int) ([]float32, error)) ([]float32, error) {
	if len(cells) == 0 {
		return x, nil
	}
	x = slices.Clone(x)
	replaced := make([][]part, len(cells))
	for i, cell := range cells {
		c, row := d.column(cell.Column), x[cell.Row*d.width:]
		if replaced[i] = c.parts; c.isMissing(row) {
			row[c.to-1] = 0
		} else if c.Type == "date" {
			replaced[i] = c.parts[:1]
		}
		for _, p := range replaced[i] {
			clear(row[p.from:p.to]) // as training masks them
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

// impute sets the features x of the part, which are zeros, to the likeliest value of the model's output y.
func (p part) impute(x, y []float32) {
	switch likeliest := slices.Index(y, slices.Max(y)); {
	case likeliest < 0: // the model has diverged
	case p.kind == oneHot, p.kind == flag && y[0] > 0.5:
		x[likeliest] = 1
	case p.kind != flag:
		copy(x, y)
	}
}
