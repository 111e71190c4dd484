package model

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// maxShuffled is the number of records that Importances looks at.
const maxShuffled = 4096

// Importance says how much worse a model does when it cannot use a column: its values are
// shuffled among the records.
type Importance struct {
	Column string
	// Loss and Metrics are what is measured then.
	Loss    float64
	Metrics map[string]float64
}

// Importances measures the model on labelled records of a table as they are, and then with each
// column shuffled. It looks at the first 4096 records.
func (m *Model) Importances(ctx context.Context, s *dataset.Stream) (as Importance, columns []Importance, err error) {
	other := func(f nn.Feature) bool { return len(f.Shape) != 1 || f.Tokens > 0 }
	if len(m.parts.Data.Fit.Columns) == 0 || slices.ContainsFunc(m.parts.Plan.Input().AllFeatures(), other) || m.parts.Plan.OwnTarget() || m.Embeds() {
		return as, nil, fmt.Errorf("%s was not trained on single rows of a table, whose columns can be shuffled; explain its predictions for some records instead", m.parts.Name)
	}
	b, rows := s.NewBatch(maxShuffled), 0
	err = s.Each(ctx, func(r *dataset.Record) error {
		if r.Err != nil {
			return r.Err
		}
		s.Put(b, rows, r)
		if rows++; rows == maxShuffled {
			return errEnough
		}
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) {
		return as, nil, err
	}
	b.Rows[1] = rows
	if as, err = m.measure(b); err != nil {
		return as, nil, err
	}
	for _, in := range m.inputsOf(b, nil) {
		width, at := len(in.F32)/maxShuffled, 0
		for _, c := range in.columns {
			kept := slices.Clone(in.F32[:rows*width])
			order := make([]int, rows)
			for r := range order {
				order[r] = r
			}
			philox.New(0, philox.Noise, len(columns), 0, 0).Shuffle(rows, func(a, b int) { order[a], order[b] = order[b], order[a] })
			for r, from := range order {
				copy(in.F32[r*width+at:][:c.Width()], kept[from*width+at:])
			}
			found, err := m.measure(b)
			if err != nil {
				return as, nil, err
			}
			found.Column = c.Name
			columns = append(columns, found)
			copy(in.F32, kept)
			at += c.Width()
		}
	}
	return as, columns, nil
}

// measure evaluates the model on a batch of one lane.
func (m *Model) measure(b *nn.Batch) (out Importance, err error) {
	err = m.pool.run(b.Len(), 1, func(e *nn.Executor) (err error) {
		v := nn.NewEvaluator(e)
		if err = v.Add(b); err == nil {
			out.Loss, out.Metrics, err = m.results(v)
		}
		return err
	})
	return out, err
}
