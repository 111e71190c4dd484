package series

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// fitInputsToAll fits the encoders of the non-target columns to all rows, including the held-out ones. It does so only
// if the job ends by retraining on all rows. The network then has an input feature even for a promotion that first
// occurs in the held-out rows.
func (o *Series) fitInputsToAll(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) error {
	if !s.Refit || len(m.Fit.Columns) == len(tables.TargetNames(&o.CSV)) {
		return nil
	}
	table, whole := Table(o, false), s.All()
	order, err := o.order(ctx, e, whole, tables.NamedColumns(table), nil)
	if err != nil {
		return err
	}
	whole.Part = partition.Part{Rows: order.Rows(everyPoint)}
	all := &shard.Manifest{Version: m.Version, Format: m.Format, Split: m.Split}
	if _, err := table.Reader().Fit(ctx, e, whole, all); err != nil {
		return err
	}
	for i, c := range m.Fit.Columns {
		if k := columnIndex(all.Fit.Columns, c.Name); k >= 0 && !tables.IsTarget(&o.CSV, c.Name) {
			m.Fit.Columns[i] = all.Fit.Columns[k]
		}
	}
	return nil
}
