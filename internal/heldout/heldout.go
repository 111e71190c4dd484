// Package heldout computes what a job learns from its held-out records once training has ended: the
// calibration of its intervals, the threshold of two classes, and the errors by series of a model that a
// refit then replaces. The model file stores the Result.
//
// Each rank adds the predictions of its lanes to an Accumulator, a vector of integers, and one all-reduce sums
// those. A word is either a count, or belongs to one record and so to one rank. The sum is therefore exact,
// and all ranks derive the same Result from it, however many they are.
//
// # Cost
//
// One more forward pass over the held-out records. An Accumulator has 400 counts for each group of steps, three
// words per record for a threshold, and four per record and column for errors by series.
package heldout

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/internal/heldout/anomaly"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Result holds what a job has learned from its held-out records.
type Result struct {
	// Refitted means that the weights were trained on these records afterwards: see data.refit.
	Refitted bool `json:"refitted,omitempty"`
	// Intervals is nil unless the job calibrates its quantiles.
	Intervals *Intervals `json:"intervals,omitempty"`
	// Threshold is nil unless the job has a table with two classes, and both among its validation records.
	Threshold *Threshold `json:"threshold,omitempty"`
	// Series has the errors before a refit, on the test or else the validation records, by series and target column.
	Series map[string][]Errors `json:"series,omitempty"`
	// Anomalies scales the scores of a model that finds anomalies. It is measured on training rows.
	Anomalies *anomaly.Scales `json:"anomalies,omitempty"`
}

// Study says what a job learns from its held-out records.
type Study struct {
	job     *prepare.Job
	output  nn.ModelOutput
	target  int // index in Batch.Targets
	decoder dataset.TargetDecoder
	// detector is nil unless the job finds anomalies.
	detector *anomaly.Detector

	intervals, threshold, bySeries bool

	size, columns, scaled int // of a record's target of numbers; scaled is as in shard.Target
}

// NewStudy returns the study of a job, or nil if it learns nothing.
func NewStudy(j *prepare.Job) *Study {
	m, outputs := j.Train.Manifest, j.Plan.Outputs()
	s := &Study{job: j, output: outputs[0], detector: anomaly.New(j.Spec, j.Plan, m)}
	targets := dataset.InputOf(m).AllTargets()
	s.target = slices.IndexFunc(targets, func(t nn.Target) bool { return t.Name == s.output.Target.Name })
	if s.target >= 0 && len(outputs) == 1 && !j.Plan.OwnTarget() && !j.Plan.Drawn() && !j.Spec.Contrastive() {
		t, width := targets[s.target], shapes.Size(s.output.Shape)
		_, table := j.Spec.Data.Options.(*dataset.CSV)
		s.decoder, s.size, s.columns, s.scaled = dataset.NewTargetDecoder(m, t.Name), t.Size(), max(len(m.Fit.Target), 1), t.Scaled
		s.intervals = j.Calibrates()
		s.threshold = table && j.Validation != nil && t.Kind == nn.TargetClass && t.Classes == 2 && len(t.Shape) == 0 && width <= 2
		s.bySeries = j.Refit != nil && m.Fit.Forecast != nil && t.Kind == nn.TargetValue && width%s.size == 0
	}
	if !s.Predicts() && j.Refit == nil && s.detector == nil {
		return nil
	}
	return s
}

// Predicts reports whether the study needs the model's predictions.
func (s *Study) Predicts() bool { return s.intervals || s.threshold || s.bySeries }

// Run returns the result. It calls sum for each held-out split, which must leave in the accumulator the sum
// of all records of that split.
func (s *Study) Run(sum func(*Accumulator) error) (*Result, error) {
	if s.detector != nil {
		scales, err := s.measureScales(sum)
		return &Result{Anomalies: scales}, err
	}
	r := &Result{Refitted: s.job.Refit != nil}
	var splits []*Accumulator // the validation set comes first
	for _, split := range []*prepare.Split{s.job.Validation, s.job.Test} {
		if split == nil || !s.Predicts() {
			continue
		}
		t := s.newAccumulator(split.Manifest)
		if s.intervals && len(splits) > 0 {
			t.calibration = s.calibrate(splits)
		}
		if err := sum(t); err != nil {
			return nil, err
		}
		splits = append(splits, t)
	}
	if s.intervals {
		r.Intervals = s.calibrate(splits)
	}
	if s.threshold {
		r.Threshold = s.chooseThreshold(splits)
	}
	if s.bySeries {
		r.Series = splits[len(splits)-1].seriesErrors()
	}
	return r, nil
}

// Accumulator collects the predictions for the records of a split.
type Accumulator struct {
	// Words is the vector to sum over the ranks.
	Words []int32

	study       *Study
	data        *shard.Manifest
	calibration *Intervals // from earlier splits; may be nil

	// The parts of Words.
	counts, scores, records []int32
	perRecord               int
}

func (s *Study) newAccumulator(m *shard.Manifest) *Accumulator {
	t, scores := &Accumulator{study: s, data: m}, 0
	if s.intervals {
		scores = (groupOf(s.size/s.columns-1) + 1) * scoreBins
	}
	if s.threshold {
		t.perRecord = classWords
	} else if s.bySeries {
		t.perRecord = errorWords * s.columns
	}
	t.Words = make([]int32, countWords+scores+t.perRecord*int(m.Records))
	t.counts, t.scores, t.records = t.Words[:countWords], t.Words[countWords:][:scores], t.Words[countWords+scores:]
	return t
}

// Split returns the name of the accumulator's split.
func (t *Accumulator) Split() shard.Split { return t.data.Split }

// Add adds the records of a batch, for which the network has computed y, of shape (records, outputs).
func (t *Accumulator) Add(b *nn.Batch, y []float32) {
	target, width := b.Target(t.study.target), len(y)/max(b.Len(), 1)
	for row, record := range b.Records {
		out, words := y[row*width:][:width], t.records[int(record)*t.perRecord:][:t.perRecord]
		switch {
		case target.Mask != nil && target.Mask[row] == 0:
		case t.study.threshold:
			putClass(words, out, target.I32[row])
		default:
			t.addNumbers(words, b, row, out)
		}
	}
}

// addNumbers adds the prediction of a record's numbers. words are those of the record.
func (t *Accumulator) addNumbers(words []int32, b *nn.Batch, row int, out []float32) {
	s := t.study
	scales, levels := Scales(s.decoder, s.columns, s.scaled, b, row), s.output.Quantiles
	q := make([]float64, max(len(levels), 1))
	for i, target := range b.Target(s.target).F32[row*s.size:][:s.size] {
		scale := scales[i%s.columns]
		y := scale.decode(target)
		if math.IsNaN(y) {
			continue
		}
		if math.Abs(y) <= 1e-6*math.Abs(scale.Shift) { // 0, but for the rounding of its encoding
			y = 0
		}
		for k := range q {
			q[k] = scale.decode(out[i*(len(out)/s.size)+k])
		}
		if slices.Sort(q); s.intervals {
			t.addScore(q, y, i/s.columns, scale)
			t.calibration.Apply(q, levels, i/s.columns, scale)
		}
		covered := q[0] <= y && (y <= q[len(q)-1] || y == 0)
		if covered {
			t.counts[countCovered]++
		}
		if c := i % s.columns; s.bySeries {
			point := q[nearestToMedian(levels)]
			if fit := &t.data.Fit; point < 0 && slices.Contains(fit.Forecast.NonNegative, fit.Target[c].Name) {
				point = 0 // as in a prediction
			}
			addError(words[c*errorWords:], point-y, covered)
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

// nearestToMedian returns the index of the quantile that is the point forecast.
func nearestToMedian(levels []float64) (middle int) {
	for i, level := range levels {
		if math.Abs(level-0.5) < math.Abs(levels[middle]-0.5) {
			middle = i
		}
	}
	return middle
}

func wordOf(x float32) int32  { return int32(math.Float32bits(x)) }
func floatOf(w int32) float32 { return math.Float32frombits(uint32(w)) }
