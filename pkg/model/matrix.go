package model

import (
	"errors"
	"fmt"

	"gonum.org/v1/gonum/mat"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
)

// PredictMatrix applies a model whose data format is "arrays" to the rows of matrices. The inputs argument maps the
// name of each model input to a matrix, in which row i holds record i, flattened in row-major order.
//
// Row i of dst receives the result for record i: the class probabilities if [Model.Classifies] is true, and otherwise
// the Prediction.Values. An empty dst is resized. Any other dst must already have the right size.
//
// PredictMatrix stops at the first invalid record, and returns a *RecordError for it.
func (m *Model) PredictMatrix(dst *mat.Dense, inputs map[string]mat.Matrix) error {
	rows, err := m.countRows(inputs)
	if err != nil {
		return err
	}
	width := m.heads[0].Size
	if m.Classifies() {
		width = len(m.heads[0].Classes)
	}
	if dst == nil {
		return errors.New("PredictMatrix needs a destination; pass the address of an empty mat.Dense")
	} else if dst.IsEmpty() {
		dst.ReuseAs(rows, width)
	}
	if r, c := dst.Dims(); r != rows || c != width {
		return fmt.Errorf("the destination is %d x %d, but the predictions are %d x %d; pass an empty mat.Dense", r, c, rows, width)
	}
	for first := 0; first < rows && err == nil; first += maxRows {
		err = m.predictRows(dst, inputs, first, min(first+maxRows, rows))
	}
	return err
}

// countRows returns the number of rows in the input matrices. It returns an error if an input is missing or empty, or
// if the row counts differ.
func (m *Model) countRows(inputs map[string]mat.Matrix) (rows int, err error) {
	if _, ok := m.parts.Job.Data.Options.(*dataset.Arrays); !ok {
		return 0, fmt.Errorf("%s reads format %s, not arrays; use Predict", m.Name(), m.parts.Job.Data.Format)
	}
	features := m.parts.Data.Input.Features
	for i, f := range features {
		if inputs[f.Name] == nil {
			return 0, fmt.Errorf("%s reads the input %q; add a matrix with that name", m.Name(), f.Name)
		}
		switch r, _ := inputs[f.Name].Dims(); {
		case r == 0:
			return 0, fmt.Errorf("matrix %q is empty; give it a row for each record", f.Name)
		case i > 0 && r != rows:
			return 0, fmt.Errorf("matrix %q has %d rows, but %q has %d; give each a row for each record", f.Name, r, features[0].Name, rows)
		default:
			rows = r
		}
	}
	return rows, nil
}

// predictRows predicts the rows in the range [first, end), and stores the results in dst.
func (m *Model) predictRows(dst *mat.Dense, inputs map[string]mat.Matrix, first, end int) error {
	var records []any
	for row := first; row < end; row++ {
		record := map[string]any{}
		for _, f := range m.parts.Data.Input.Features {
			record[f.Name] = mat.Row(nil, row, inputs[f.Name])
		}
		records = append(records, record)
	}
	predictions, err := m.Predict(records...)
	if bad, ok := errors.AsType[*RecordError](err); ok {
		bad.Err.Record += int64(first)
	}
	for i, p := range predictions {
		row := dst.RawRowView(first + i)
		copy(row, p.Values)
		for j, c := range p.Classes {
			row[j] = c.Probability
		}
	}
	return err
}
