package dataset

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/timeseries"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// SeriesProfile describes the series of a training file, for those who choose how to forecast them.
type SeriesProfile struct {
	// Lengths holds the number of rows of each series, in ascending order.
	Lengths []int
	// Interval is the time between rows in seconds; 0 if the times are not dates.
	Interval float64
	// Irregular reports that the rows are not evenly spaced.
	Irregular bool
	// Cycles are the days, weeks and years that the frequency allows, in rows.
	Cycles []int
	// Future counts the rows of the future: those at the end of a series that have no target.
	// Known names the columns that have a value in all of them.
	Future int
	Known  []string
}

// ProfileSeries reads the times of the training file of a spec of format series, with the rows that
// a split would hold out. The window and the horizon do not matter.
func ProfileSeries(ctx context.Context, spec Spec, root string) (p *SeriesProfile, err error) {
	defer func() { err = public(err) }()
	o, err := profiledSeries(spec)
	if err != nil {
		return nil, err
	}
	ctx, end := parsecache.With(ctx)
	defer end()
	e := spec.env(root)
	s := split{path: "data.train", files: spec.Train, part: partition.Part{Skip: spec.Train.Skip, Take: spec.Train.Take}, fitted: true}
	order, err := o.order(ctx, e, s, o.table(false).named(), nil)
	if err != nil {
		return nil, err
	}
	if len(order.Points) == 0 {
		return nil, &Error{Path: s.path, File: s.files.Path, Msg: "has a header but no records"}
	}
	p = &SeriesProfile{Irregular: o.Irregular || order.Uneven()}
	for run := range order.Runs() {
		p.Lengths = append(p.Lengths, len(run))
	}
	slices.Sort(p.Lengths)
	if clock := order.Clock(); clock.Dates && !p.Irregular {
		p.Interval, p.Cycles = clock.Step, clock.Cycles()
	}
	return p, o.profileFuture(ctx, e, s, order.Rows(everyPoint), p)
}

// SeriesTargets describes the numeric targets of the training rows, without those that are held out.
type SeriesTargets struct {
	// Season is the cycle after which they repeat best, or 1.
	Season int

	histories []timeseries.History
}

// ProfileSeriesTargets reads the targets of the training split of a spec of format series.
func ProfileSeriesTargets(ctx context.Context, spec Spec, root string) (t *SeriesTargets, err error) {
	defer func() { err = public(err) }()
	o, err := profiledSeries(spec)
	if err != nil || o.kind(o.classTarget()) != colNumber {
		return &SeriesTargets{Season: 1}, err
	}
	ctx, end := parsecache.With(ctx)
	defer end()
	e := spec.env(root)
	train, _, _ := spec.splits()
	order, err := o.order(ctx, e, train, o.table(false).named(), nil)
	if err != nil {
		return nil, err
	}
	all, err := o.histories(ctx, e, train, order)
	if err != nil {
		return nil, err
	}
	return &SeriesTargets{o.season(order, all), slices.Concat(all.byTarget...)}, nil
}

// profiledSeries returns the options of a spec, changed to allow gaps and rows of the future.
func profiledSeries(spec Spec) (*Series, error) {
	given, err := localSeries(spec)
	if err != nil {
		return nil, err
	}
	o := *given
	o.Missing, o.FirstStep = "last", 1
	return &o, nil
}

// FitSeries fits the training rows of a spec of format series without making their windows. The
// manifest has Input and Fit.
func FitSeries(ctx context.Context, spec Spec, root string) (*shard.Manifest, error) {
	o, err := localSeries(spec)
	if err != nil {
		return nil, err
	}
	train, _, _ := spec.splits()
	m := &shard.Manifest{Version: shard.Version, Format: spec.Format, Split: shard.Train}
	ctx, end := parsecache.With(ctx)
	defer end()
	_, err = o.fit(ctx, spec.env(root), train, m)
	return m, public(err)
}

// localSeries returns the options of a spec of format series whose files are on this machine.
func localSeries(spec Spec) (*Series, error) {
	o, ok := spec.Options.(*Series)
	if !ok {
		return nil, &Error{Path: "data.format", Msg: fmt.Sprintf("is %s; expected series", spec.Format)}
	}
	return o, spec.Local()
}

// profileFuture sets Future and Known of p from all rows but those of the history.
func (o *Series) profileFuture(ctx context.Context, e *env, s split, history *partition.RowSet, p *SeriesProfile) error {
	table := o.table(false)
	rows, err := table.rows(ctx, e, s, table.named())
	if err != nil {
		return err
	}
	defer rows.Close()
	var lacking []bool // by column; nil before the first row of the future
	for err = rows.Next(); err == nil; err = rows.Next() {
		if history.Has(rows.Number) {
			continue
		}
		if p.Future++; lacking == nil {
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
		if name := rows.Names[at]; !lacks && name != "" && table.kind(name) != colIgnore {
			p.Known = append(p.Known, name)
		}
	}
	return nil
}

// NaiveBeatsMean reports whether, for most targets of most series, the value of lag rows earlier is a
// better forecast than the mean of a window. Series that are constant or too short to tell do not count.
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
