package heldout

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Observer is a task's interest in each held-out number.
type Observer struct {
	// Words is the number of words that it has for each record.
	Words int
	// Add adds a number y of a column to the words of its record. q are the predicted quantiles, as far as they are
	// calibrated, or the one prediction; covered says that they include y.
	Add func(words []int32, column int, q []float64, y float64, covered bool)
	// Conclude gets the words of the test or else the validation records.
	Conclude func(r *Result, m *shard.Manifest, words []int32)
}

// Numbers returns the study that calibrates intervals if the job asks for it, and shows all numbers to an
// observer, which may be nil. It is nil if there is nothing to do.
func Numbers(j *Job, observer *Observer) Study {
	o := j.Output()
	if o == nil || !j.Calibrates && observer == nil {
		return nil
	}
	s := &numbers{Output: o, intervals: j.Calibrates, observer: cmp.Or(observer, &Observer{})}
	return func(r *Result, sum Sum) error {
		var splits []*tally
		for _, m := range j.HeldOut {
			t := s.newTally(m)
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

// numbers is the study of an output of numbers.
type numbers struct {
	*Output
	intervals bool
	observer  *Observer
}

// tally holds the words of one split.
type tally struct {
	study       *numbers
	data        *shard.Manifest
	calibration *Intervals // from earlier splits; may be nil

	words, counts, scores, records []int32 // the last three are the parts of the first
}

func (s *numbers) newTally(m *shard.Manifest) *tally {
	t, scores := &tally{study: s, data: m}, 0
	if s.intervals {
		scores = (groupOf(s.Size/s.Columns-1) + 1) * scoreBins
	}
	t.words = make([]int32, countWords+scores+s.observer.Words*int(m.Records))
	t.counts, t.scores, t.records = t.words[:countWords], t.words[countWords:][:scores], t.words[countWords+scores:]
	return t
}

// add adds the prediction of a record's numbers.
func (t *tally) add(b *nn.Batch, row int, out []float32) {
	s := t.study
	scales, levels := Scales(s.Decoder, s.Columns, s.Scaled, b, row), s.Quantiles
	q := make([]float64, max(len(levels), 1))
	for i, target := range b.Target(s.Index).F32[row*s.Size:][:s.Size] {
		scale := scales[i%s.Columns]
		y := scale.decode(target)
		if math.IsNaN(y) {
			continue
		}
		if math.Abs(y) <= 1e-6*math.Abs(scale.Shift) { // 0, but for the rounding of its encoding
			y = 0
		}
		for k := range q {
			q[k] = scale.decode(out[i*(len(out)/s.Size)+k])
		}
		if slices.Sort(q); s.intervals {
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

// Scale turns a network's number x into x*Unit + Shift, which has the units of the data.
type Scale struct{ Unit, Shift float64 }

func (s Scale) decode(x float32) float64 { return float64(float64(x)*s.Unit) + s.Shift }

// Scales returns the scale of each target column in a row of a batch. scaled is as in shard.Target.
func Scales(d dataset.TargetDecoder, columns, scaled int, b *nn.Batch, row int) []Scale {
	zeros, ones := d.Values(make([]float32, columns)), d.Values(slices.Repeat([]float32{1}, columns))
	all := make([]Scale, columns)
	for c := range all {
		if all[c] = (Scale{ones[c] - zeros[c], zeros[c]}); scaled > 0 { // the decoder then changes nothing
			s := b.Scaling[2*(row*scaled+c%scaled):]
			all[c] = Scale{float64(s[0]), float64(s[1])}
		}
	}
	return all
}
