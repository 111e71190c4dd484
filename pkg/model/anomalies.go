package model

import (
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Anomaly says how unusual a row is, and why.
type Anomaly struct {
	// Score is higher for more unusual rows. One in twenty training rows has more than 1.
	Score float64
	// Columns are up to three that contribute most to the score, the largest first.
	Columns []UnusualColumn
}

// UnusualColumn is a column that contributes to the score of a row.
type UnusualColumn struct {
	Name string
	// Fraction is its part of the squared score, from 0 to 1.
	Fraction float64
	// Expected is the value that suits the rest of the row: a float64 for a number, a string for a category, a
	// date or a weekday, and otherwise nil.
	Expected any
}

// FindsAnomalies reports whether the model is an autoencoder of a table without a target. Its
// predictions then have an Anomaly instead of Values.
func (m *Model) FindsAnomalies() bool { return m.detector != nil }

// score is fill for a model that finds anomalies.
func (m *Model) score(answers []answer, b *nn.Batch, rows int) error {
	if rows == 0 {
		return nil
	}
	width := m.detector.Width()
	x := b.Inputs[0].F32[:rows*width]
	var y []float32
	err := m.pool.run(rows, 1, func(e *nn.Executor) (err error) {
		y, err = m.detector.Reconstruct(x, e.Predict)
		return err
	})
	if err != nil {
		return err
	}
	for i := range answers {
		if a := &answers[i]; a.err == nil {
			score, causes := m.detector.Score(x[a.row*width:], y[a.row*width:])
			a.Anomaly = &Anomaly{Score: score}
			for _, c := range causes {
				a.Anomaly.Columns = append(a.Anomaly.Columns, UnusualColumn(c))
			}
		}
	}
	return nil
}
