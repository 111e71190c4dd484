package model

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// maxShuffled is the maximum number of records that Importances evaluates.
const maxShuffled = 4096

// Importance is the permutation importance of a column. It shows how the model performs when the column's values are
// shuffled among the records, so that the model cannot use them.
type Importance struct {
	Column string
	// Loss and Metrics are the results with the column shuffled.
	Loss    float64
	Metrics map[string]float64
}

// Importances computes the permutation importance of each column of a table. It evaluates the model on the first 4096
// labeled records, first unchanged and then once with each column shuffled. The first result is the evaluation of the
// unchanged records.
func (m *Model) Importances(ctx context.Context, s *Stream) (baseline Importance, columns []Importance, err error) {
	other := func(f nn.Feature) bool { return len(f.Shape) != 1 || f.Tokens > 0 }
	if len(m.parts.Data.Fit.Columns) == 0 || slices.ContainsFunc(m.parts.Plan.Input().AllFeatures(), other) || m.parts.Plan.OwnTarget() || m.Embeds() {
		return baseline, nil, fmt.Errorf("column importances need a model that predicts a target from single rows of a table, "+
			"and %s is not such a model; explain its predictions for some records instead", m.parts.Name)
	}

	b, rows := s.NewBatch(maxShuffled), 0
	if slices.ContainsFunc(b.Targets, func(c nn.Column) bool { return c.I32 == nil && c.F32 == nil }) {
		return baseline, nil, errors.New("column importances need labeled records; create the stream with StreamLabeled instead " +
			"of StreamFile")
	}
	err = s.Each(ctx, func(r *dataset.Record) error {
		if r.Err != nil {
			return r.Err
		}
		s.Put(b, rows, r)
		rows++
		if rows == maxShuffled {
			return errEnough
		}
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) {
		return baseline, nil, err
	}
	b.Rows[1] = rows
	if baseline, err = m.measure(b); err != nil {
		return baseline, nil, err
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
				return baseline, nil, err
			}
			found.Column = c.Name
			columns = append(columns, found)
			copy(in.F32, kept)
			at += c.Width()
		}
	}
	return baseline, columns, nil
}

// measure returns the model's loss and metrics on a batch. The batch must consist of a single lane, which means that it
// is not divided into micro-batches.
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
