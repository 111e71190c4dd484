package series

import (
	"encoding/binary"
	"math"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/timeaxis"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// smoothedBlocks is the number of rows that the option Smoothing appends to a record's input for each forecast step.
// There is one row for each exponential smoothing result in timeaxis.Smoothed.
const smoothedBlocks = 5

// maxSmoothedSeason is the longest season, in rows, that smoothing estimates. Few histories contain enough repetitions
// of a longer season, which is left to the calendar features.
const maxSmoothedSeason = 200

// inputRows returns the number of rows of a record's input.
func (o *Series) inputRows() int {
	if o.Smoothing {
		return o.Window + smoothedBlocks*o.steps()
	}
	return o.Window
}

// lookBack returns how many rows of history a record needs, up to and including the window's last row. The number
// covers the window, the seasonal naive forecast and smoothing.
func (o *Series) lookBack(f *shard.Forecast) int {
	if o.Smoothing {
		return max(o.Window, f.Season, timeaxis.SmoothedRows(f.SmoothedSeason))
	}
	return max(o.Window, f.Season)
}

// smoothedSeason returns the season length for exponential smoothing. If the series share no usable season, it returns
// the shortest calendar cycle, because some series may still follow that cycle.
func (o *Series) smoothedSeason(season int, clock timeaxis.Clock) int {
	if 1 < season && season <= maxSmoothedSeason {
		return season
	}
	if cycles := clock.Cycles(); clock.Dates && clock.Step > 0 && !o.Irregular && len(cycles) > 0 && cycles[0] <= maxSmoothedSeason {
		return cycles[0]
	}
	return 1
}

// knownFeatures returns the encoded features of the columns that are known in advance. It returns one History per
// feature, with that feature's value in each of the given rows.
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

// knownEffects estimates, for each target, how much the columns that are known in advance add to it. An estimate covers
// both the history that smoothing reads and the forecast rows. The entries are nil if the job has no smoothing or no
// such columns.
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

// targetHistory returns the values of target c in rows. The result is only valid until the next call.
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

// appendSmoothed appends rows with exponential smoothing forecasts to the input window that ends at w.rows[origin].
// These rows are zero except in the target columns. For each target, scales holds its scaling, and effects holds the
// estimated effect of the columns that are known in advance.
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
