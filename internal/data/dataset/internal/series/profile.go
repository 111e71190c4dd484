package series

import (
	"context"
	"io"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/timeaxis"
)

// SeriesProfile describes the time series in a training file. Callers use it to choose forecasting settings.
type SeriesProfile struct {
	// Lengths holds the number of rows of each series, in ascending order.
	Lengths []int
	// Interval is the time between rows, in seconds. It is 0 if the times are not dates or are irregular.
	Interval float64
	// Irregular reports that the rows are not evenly spaced.
	Irregular bool
	// Cycles lists the candidate season lengths, in rows: a day, a week and a year, as far as the interval allows them.
	Cycles []int
	// Future is the number of future rows, which are the rows at the end of a series that have no target. Known lists
	// the columns that have a value in every future row.
	Future int
	Known  []string
}

// SeriesTargets describes the numeric targets of the training rows, excluding held-out rows.
type SeriesTargets struct {
	// Season is the number of rows after which the targets repeat most closely, or 1 if they are not seasonal.
	Season int

	histories []timeaxis.History
}

// profileFuture sets p.Future and p.Known from the future rows of a split, which are the rows without a target at the
// end of a series. It finds them as the rows that are missing from the given set of history rows.
func (o *Series) profileFuture(ctx context.Context, e *core.Env, s core.Split, history *partition.RowSet, p *SeriesProfile) error {
	table := Table(o, false)
	rows, err := tables.OpenRows(ctx, table, e, s, "reading", tables.NamedColumns(table))
	if err != nil {
		return err
	}
	defer rows.Close()
	var lacking []bool // lacking[i] is true if column i is empty in some future row. It is nil until the first future row.
	for err = rows.Next(); err == nil; err = rows.Next() {
		if history.Has(rows.Number) {
			continue
		}
		p.Future++
		if lacking == nil {
			lacking = make([]bool, len(rows.Names))
		}
		for at := range lacking {
			lacking[at] = lacking[at] || rows.Missing(at, rows.Field(at))
		}
	}
	if err != io.EOF {
		return err
	}
	for at, lacks := range lacking {
		if name := rows.Names[at]; !lacks && name != "" && tables.ColumnType(table, name) != core.ColIgnore {
			p.Known = append(p.Known, name)
		}
	}
	return nil
}

// NaiveBeatsMean reports whether the naive forecast, which repeats the value from lag rows earlier, is usually better
// than the mean of a window. Each target of each series has one vote. Series that are constant or too short do not
// vote.
func (t *SeriesTargets) NaiveBeatsMean(lag, window int) bool {
	votes := 0
	for _, h := range t.histories {
		switch naive, mean := math.Sqrt(h.Change(lag)), h.Deviation(window); {
		case naive < mean:
			votes++
		case naive > mean:
			votes--
		}
	}
	return votes > 0
}

// Profile reads the times of a split, and describes its series.
func Profile(ctx context.Context, o *Series, e *core.Env, s core.Split) (*SeriesProfile, error) {
	s, _, err := o.resampled(ctx, e, s, nil)
	if err != nil {
		return nil, err
	}
	order, err := o.order(ctx, e, s, tables.NamedColumns(Table(o, false)), nil)
	if err != nil {
		return nil, err
	}
	if len(order.Points) == 0 {
		return nil, &core.Error{Path: s.Path, File: s.Files.Path, Msg: "the table has a header but no records"}
	}
	p := &SeriesProfile{Irregular: o.Irregular || o.Period == "" && order.Uneven()}
	for run := range order.Runs() {
		p.Lengths = append(p.Lengths, len(run))
	}
	slices.Sort(p.Lengths)
	if clock := order.Clock(); clock.Dates && !p.Irregular {
		p.Interval, p.Cycles = clock.Step, clock.Cycles()
	}
	return p, o.profileFuture(ctx, e, s, order.Rows(everyPoint), p)
}

// ProfileTargets reads the numeric targets of the training split.
func ProfileTargets(ctx context.Context, o *Series, e *core.Env, train core.Split) (*SeriesTargets, error) {
	train, _, err := o.resampled(ctx, e, train, nil)
	if err != nil {
		return nil, err
	}
	order, err := o.order(ctx, e, train, tables.NamedColumns(Table(o, false)), nil)
	if err != nil {
		return nil, err
	}
	all, err := o.histories(ctx, e, train, order)
	if err != nil {
		return nil, err
	}
	return &SeriesTargets{o.season(order, all), slices.Concat(all.byTarget...)}, nil
}
