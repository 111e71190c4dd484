package heldout

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Observer lets a task collect its own statistics on each held-out regression target and its prediction.
type Observer struct {
	// Words is the number of int32 values that the observer needs for each record.
	Words int
	// Add is called for each target value y. It receives the int32 values that are reserved for the record, and the
	// index of the target column. q holds the predicted quantiles, calibrated if a calibration is available, or the
	// single point prediction. The last argument is true if the quantiles' range includes y.
	Add func(words []int32, column int, q []float64, y float64, covered bool)
	// Conclude is called at the end with the int32 values that Add has accumulated for all test records, or for all
	// validation records if there is no test set.
	Conclude func(r *Result, m *shard.Manifest, words []int32)
}

// Numbers returns the analysis of held-out records for a regression model. It calibrates prediction intervals if the
// job asks for that, and passes every target value to the observer, which may be nil. Numbers returns nil if there is
// nothing to do.
func Numbers(j *Job, observer *Observer) Study {
	o := j.Output()
	if o == nil || !j.Calibrates && observer == nil {
		return nil
	}
	s := &numbers{Output: o, intervals: j.Calibrates, observer: cmp.Or(observer, &Observer{})}
	return func(r *Result, sum Sum) error {
		var splits []*splitStats
		for _, m := range j.HeldOut {
			t := s.newSplitStats(m)
			if s.intervals && len(splits) > 0 {
				t.calibration = s.calibrate(splits)
			}
			if err := sum(s.Accumulator(m, t.words, t.add)); err != nil {
				return err
			}
			splits = append(splits, t)
		}
		if s.intervals {
			r.Intervals = s.calibrate(splits)
		}
		if last := splits[len(splits)-1]; observer != nil {
			observer.Conclude(r, last.data, last.records)
		}
		return nil
	}
}

// numbers holds the settings for analyzing the held-out predictions of a regression output.
type numbers struct {
	*Output
	intervals bool
	observer  *Observer
}

// splitStats accumulates the statistics of one held-out split.
type splitStats struct {
	study *numbers
	data  *shard.Manifest
	// calibration is the calibration of the prediction intervals that was computed from earlier splits. It may be nil.
	calibration *Intervals

	// words is the vector of statistics that is summed across workers. The other three fields are consecutive slices of
	// that vector.
	words, counts, scores, records []int32
}

func (s *numbers) newSplitStats(m *shard.Manifest) *splitStats {
	t, scores := &splitStats{study: s, data: m}, 0
	if s.intervals {
		scores = (groupOf(s.Size/s.Columns-1) + 1) * scoreBins
	}
	t.words = make([]int32, countWords+scores+s.observer.Words*int(m.Records))
	t.counts, t.scores, t.records = t.words[:countWords], t.words[countWords:][:scores], t.words[countWords+scores:]
	return t
}

// add adds the targets and predictions of one record to the statistics.
func (t *splitStats) add(b *nn.Batch, row int, out []float32) {
	s := t.study
	scales, levels := Scales(s.Decoder, s.Columns, s.Scaled, b, row), s.Quantiles
	q := make([]float64, max(len(levels), 1))
	for i, target := range b.Target(s.Index).F32[row*s.Size:][:s.Size] {
		scale := scales[i%s.Columns]
		y := scale.decode(target)
		if math.IsNaN(y) {
			continue
		}
		if math.Abs(y) <= 1e-6*math.Abs(scale.Shift) { // The value was 0 before the rounding errors of normalization.
			y = 0
		}
		for k := range q {
			q[k] = scale.decode(out[i*(len(out)/s.Size)+k])
		}
		slices.Sort(q)
		if s.intervals {
			t.addScore(q, y, i/s.Columns, scale)
			t.calibration.Apply(q, levels, i/s.Columns, scale)
		}
		covered := q[0] <= y && (y <= q[len(q)-1] || y == 0)
		if covered {
			t.counts[countCovered]++
		}
		if n := s.observer.Words; n > 0 {
			s.observer.Add(t.records[int(b.Records[row])*n:][:n], i%s.Columns, q, y, covered)
		}
	}
}

// Scale converts a normalized value x from the network to the units of the data, as x*Unit + Shift.
type Scale struct{ Unit, Shift float64 }

func (s Scale) decode(x float32) float64 { return float64(float64(x)*s.Unit) + s.Shift }

// Scales returns, for one row of a batch, how to convert each normalized target column back to the units of the data.
// The parameter scaled is the number of target columns that are normalized separately for each record, or 0.
func Scales(d dataset.TargetDecoder, columns, scaled int, b *nn.Batch, row int) []Scale {
	zeros, ones := d.Values(make([]float32, columns)), d.Values(slices.Repeat([]float32{1}, columns))
	all := make([]Scale, columns)
	for c := range all {
		// With per-record normalization, the decoder is the identity, and the batch holds the scales.
		if all[c] = (Scale{ones[c] - zeros[c], zeros[c]}); scaled > 0 {
			s := b.Scaling[2*(row*scaled+c%scaled):]
			all[c] = Scale{float64(s[0]), float64(s[1])}
		}
	}
	return all
}
