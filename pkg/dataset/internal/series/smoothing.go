package series

import (
	"encoding/binary"
	"math"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/timeaxis"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// smoothedBlocks is the number of rows that smoothing appends for each step: the fields of timeaxis.Smoothed.
const smoothedBlocks = 5

// maxSmoothedSeason is the longest season that smoothing estimates. Few histories repeat a longer one
// often enough; the calendar describes it.
const maxSmoothedSeason = 200

// inputRows returns the number of rows of a record's input.
func (o *Series) inputRows() int {
	if o.Smoothing {
		return o.Window + smoothedBlocks*o.steps()
	}
	return o.Window
}

// lookBack returns the number of rows up to its origin that a record and its naive forecast read.
func (o *Series) lookBack(f *shard.Forecast) int {
	if o.Smoothing {
		return max(o.Window, f.Season, timeaxis.SmoothedRows(f.SmoothedSeason))
	}
	return max(o.Window, f.Season)
}

// smoothedSeason returns the season of smoothing. If the series have none in common, it is the shortest
// cycle of the calendar, which some may still follow.
func (o *Series) smoothedSeason(season int, clock timeaxis.Clock) int {
	if 1 < season && season <= maxSmoothedSeason {
		return season
	}
	if cycles := clock.Cycles(); clock.Dates && clock.Step > 0 && !o.Irregular && len(cycles) > 0 && cycles[0] <= maxSmoothedSeason {
		return cycles[0]
	}
	return 1
}

// knownFeatures returns each feature of the known columns, with its values in some rows.
func (l *recordLayout) knownFeatures(rows []*seriesRow) (all []timeaxis.History) {
	for _, i := range l.known {
		for at := l.inputs[i].begin; at < l.inputs[i].end; at += 4 {
			values := make(timeaxis.History, len(rows))
			for t, row := range rows {
				values[t] = float64(math.Float32frombits(binary.LittleEndian.Uint32(row.x[at:])))
			}
			all = append(all, values)
		}
	}
	return all
}

// knownEffects returns for each target what the known columns add to the rows that smoothing reads and
// forecasts. They are nil without smoothing or known columns.
func (l *recordLayout) knownEffects(w *windows, origin int) []timeaxis.History {
	effects := make([]timeaxis.History, len(l.targets))
	if !w.opts.Smoothing || len(l.known) == 0 {
		return effects
	}
	first := max(origin+1-w.opts.lookBack(&l.fit), 0)
	known := l.knownFeatures(w.rows[first:])
	for c := range effects {
		effects[c] = l.targetHistory(w, w.rows[first:origin+1], c).Effect(known, l.smoothedSeason())
	}
	return effects
}

func (l *recordLayout) smoothedSeason() int {
	return min(max(l.fit.SmoothedSeason, 1), maxSmoothedSeason)
}

// targetHistory returns target c of some rows. It holds until the next call.
func (l *recordLayout) targetHistory(w *windows, rows []*seriesRow, c int) timeaxis.History {
	l.history = l.history[:0]
	for _, row := range rows {
		if y := row.y[c]; math.IsNaN(y) && w.encoder.Opts.Missing == "zero" {
			l.history = append(l.history, 0)
		} else {
			l.history = append(l.history, y)
		}
	}
	return l.history
}

// appendSmoothed appends the rows of smoothing to the window that ends at an origin. They hold 0 but in
// the features of the targets, which have the given scales and effects of known columns.
func (l *recordLayout) appendSmoothed(w *windows, origin int, scales []encoder.Number, effects []timeaxis.History) {
	o, window := w.opts, len(l.x)
	width, season := window/o.Window, l.smoothedSeason()
	l.x = append(l.x, make([]byte, width*smoothedBlocks*o.steps())...)
	for c, scale := range scales {
		history := l.targetHistory(w, w.rows[max(origin+1-timeaxis.SmoothedRows(season), 0):origin+1], c)
		steps := history.SmoothWith(effects[c], season, o.lastStep())
		for i, s := range steps[max(len(steps)-o.steps(), 0):] {
			for block, v := range [smoothedBlocks]float64{s.Mean - scale.Shift, s.Drift, s.Trend, s.ToMedian, s.Deviation} {
				row := l.x[window+width*(block*o.steps()+i):]
				appendFloat32(l.inputs[l.targets[c]].of(row)[:0], v/scale.Scale)
			}
		}
	}
}
