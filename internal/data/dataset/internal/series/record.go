package series

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/timeaxis"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// span is the byte range of a column within an encoded row.
type span struct{ begin, end int }

func (s span) of(row []byte) []byte { return row[s.begin:s.end] }

// recordLayout encodes the windows of a time series as records. Each row of a record's input has two parts. The first
// holds the row's own columns (Fit.Columns). The second holds the features that are known in advance (Forecast.Ahead),
// for the row that lies one forecast horizon later.
type recordLayout struct {
	m        *shard.Manifest
	fit      shard.Forecast
	inputs   []span // inputs[i] is the byte range of m.Fit.Columns[i] in an encoded row.
	targets  []int  // targets holds the indexes of the target columns in m.Fit.Columns.
	known    []int
	calendar encoder.Encoder // calendar encodes the calendar features. It is nil if the job has none.

	// x, y and scaling are the buffers for the current record's input, its targets, and the scale and shift of its
	// targets.
	x, y, scaling []byte
	history       timeaxis.History
}

func (o *Series) newRecordLayout(c *tables.RowEncoder, m *shard.Manifest) (*recordLayout, error) {
	l := &recordLayout{m: m}
	if m.Fit.Forecast != nil {
		l.fit = *m.Fit.Forecast
	}
	l.fit.Season = min(max(l.fit.Season, 1), maxWindow)
	end, ahead := 0, 0
	for _, col := range c.Inputs {
		l.inputs, end = append(l.inputs, span{end, end + 4*col.Numbers}), end+4*col.Numbers
	}
	for _, name := range tables.TargetNames(&o.CSV) {
		l.targets = append(l.targets, columnIndex(m.Fit.Columns, name))
	}
	for _, col := range l.fit.Ahead {
		if col.Type == core.ColDate {
			l.calendar, ahead = encoder.NewDate(col), ahead+col.Width()
		} else if i := columnIndex(m.Fit.Columns, strings.TrimSuffix(col.Name, core.AheadSuffix)); i >= 0 {
			l.known, ahead = append(l.known, i), ahead+m.Fit.Columns[i].Width()
		}
	}
	if slices.Contains(l.targets, -1) || ahead != tables.RowWidth(l.fit.Ahead, 0) || ahead > 0 && !o.ForecastsFuture() {
		return nil, errors.New("the job's columns differ from those that the model was trained on; use the job that trained it")
	}
	return l, nil
}

// ahead encodes the features of a row that are known in advance: the known columns, and then the calendar features.
func (l *recordLayout) ahead(row *seriesRow) (out []byte) {
	for _, i := range l.known {
		out = append(out, l.inputs[i].of(row.x)...)
	}
	if l.calendar != nil {
		out, _ = l.calendar.Encode(out, encoder.Value{Number: row.at.Local(), Missing: math.IsNaN(row.at.At)})
	}
	return out
}

// record returns the record for the window whose last row is w.rows[origin]. The record's data are only valid until the
// next call.
func (l *recordLayout) record(w *windows, origin int) *core.Record {
	first, last := origin+1-w.opts.Window, w.rows[origin]
	r := &core.Record{Number: w.rows[first].number, File: last.file, Line: last.line, Kept: last.kept, Forecast: w.describe(origin)}
	l.x, l.scaling = l.x[:0], l.scaling[:0]
	for i := first; i <= origin; i++ {
		l.x = append(l.x, w.rows[i].x...)
		if len(l.fit.Ahead) > 0 {
			l.x = append(l.x, w.rows[i+w.opts.lastStep()].ahead...)
		}
		if last.kept != nil {
			core.DataOf(r).Window = append(core.DataOf(r).Window, w.rows[i].kept)
		}
	}
	scales, effects := make([]encoder.Number, len(l.targets)), l.knownEffects(w, origin)
	for c := range scales {
		scales[c] = l.scale(w, c, w.rows[first:origin+1], effects[c])
		l.scaling = appendFloat32(appendFloat32(l.scaling, scales[c].Scale), scales[c].Shift)
	}
	core.DetailsOf(r.Forecast).Floors = l.floors(w.rows[first:origin+1], scales)
	if w.opts.Smoothing {
		l.appendSmoothed(w, origin, scales, effects)
	}
	core.DataOf(r).Planes = [][]byte{l.x}
	if !w.encoder.Unlabelled() {
		core.DataOf(r).Planes = append(core.DataOf(r).Planes, l.encodeTargets(r.Forecast.Actual, scales))
	}
	if l.m.Input.Target.Scaled > 0 {
		core.DataOf(r).Planes = append(core.DataOf(r).Planes, l.scaling)
	}
	return r
}

// floors returns, for each target, the threshold below which a predicted quantile is treated as 0. The threshold is
// -Inf for a target that can be negative, and otherwise 0. If the window contains zeros, it is slightly above 0,
// because a network only gets close to zero. floors returns nil if no target is known to be non-negative.
func (l *recordLayout) floors(window []*seriesRow, scales []encoder.Number) []float64 {
	if l.fit.NonNegative == nil {
		return nil
	}
	floors := make([]float64, len(l.targets))
	for c, at := range l.targets {
		zeros, negative, smallest := false, false, 0.0 // smallest is the smallest positive value in the window.
		for _, row := range window {
			y := row.y[c]
			zeros, negative = zeros || y == 0, negative || y < 0
			if y > 0 && (smallest == 0 || y < smallest) {
				smallest = y
			}
		}
		if negative || !slices.Contains(l.fit.NonNegative, l.m.Fit.Columns[at].Name) {
			floors[c] = math.Inf(-1)
		} else if zeros {
			floors[c] = cmp.Or(smallest, scales[c].Scale) / 20
		}
	}
	return floors
}

func appendFloat32(dst []byte, v float64) []byte {
	return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(v)))
}

// encodeTargets scales and encodes the targets of one record. They form a row-major matrix, with one row per forecast
// step and one column per target.
func (l *recordLayout) encodeTargets(actual []float64, scales []encoder.Number) []byte {
	const nan = 0x7fc00000 // Use a fixed bit pattern, because the NaNs that CPUs compute differ.
	l.y = l.y[:0]
	for i, y := range actual {
		switch s := scales[i%len(scales)]; {
		case len(l.m.Fit.Target) == 0:
			l.y = binary.LittleEndian.AppendUint32(l.y, uint32(y))
		case math.IsNaN(y):
			l.y = binary.LittleEndian.AppendUint32(l.y, nan)
		default:
			l.y = appendFloat32(l.y, (y-s.Shift)/s.Scale)
		}
	}
	return l.y
}

// scale returns the shift and the scale of target column c in a window. With per-window scaling, it also rescales that
// target's values in the record's input. The last argument, which may be nil, estimates how the columns that are known
// in advance affect the target.
func (l *recordLayout) scale(w *windows, c int, window []*seriesRow, effect timeaxis.History) encoder.Number {
	col := l.m.Fit.Columns[l.targets[c]]
	switch {
	case len(l.m.Fit.Target) == 0:
		return encoder.Number{}
	case l.m.Input.Target.Scaled == 0:
		return encoder.Number{Shift: l.m.Fit.Target[c].Shift, Scale: l.m.Fit.Target[c].Scale}
	case !l.fit.WindowScaling:
		return encoder.Number{Shift: float64(float32(col.Shift)), Scale: float64(float32(col.Scale))}
	}
	l.history = l.history[:0]
	for _, row := range window {
		y := row.y[c]
		if missing := w.encoder.Opts.Missing; missing == "last" {
			y = row.last[c]
		} else if missing == "zero" && math.IsNaN(y) {
			y = 0
		}
		l.history = append(l.history, y)
	}
	if effect != nil {
		effect = effect[len(effect)-w.opts.lastStep()-len(window):]
	}
	s := l.windowScale(w.name, c, effect)
	width := len(l.x) / len(window)
	for i, y := range l.history {
		if math.IsNaN(y) {
			y = s.Shift
		}
		appendFloat32(l.inputs[l.targets[c]].of(l.x[i*width:])[:0], (y-s.Shift)/s.Scale)
	}
	return s
}

// windowScale returns the per-window standardization of target column c, whose values are in l.history. The shift is
// the window's mean. The variance is the average of the window's own variance and the series' typical variance, so that
// a calm window does not inflate the values that follow it.
//
// The last argument, if not nil, is the estimated effect of the columns that are known in advance, such as promotions.
// That effect is excluded from the window's variance. Otherwise the scaled size of a promotion would depend on how many
// promotions the window contains.
func (l *recordLayout) windowScale(series string, c int, effect timeaxis.History) encoder.Number {
	col := l.m.Fit.Columns[l.targets[c]]
	mean, variance, n := l.history.Moments()
	if n == 0 && col.Fill != nil {
		mean = *col.Fill
	}
	if effect != nil {
		_, variance, _ = l.history.Without(effect).Moments()
	}
	if usual := l.fit.Deviations[series]; c < len(usual) {
		variance = (variance + float64(usual[c]*usual[c])) / 2
	}
	deviation := float64(float32(max(math.Sqrt(variance), 1e-6*math.Abs(mean))))
	if variance == 0 {
		deviation = float64(float32(math.Abs(mean) / 100))
	}
	return encoder.Number{Shift: float64(float32(mean)), Scale: cmp.Or(deviation, min(col.Scale, 1))}
}
