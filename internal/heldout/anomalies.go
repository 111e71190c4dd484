package heldout

import (
	"github.com/lockstep-ml/lockstep/internal/heldout/anomaly"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The scales of anomaly scores are measured on about maxScaleRows training rows. Wide tables have fewer, with
// about maxScaleFeatures features in all.
const maxScaleRows, maxScaleFeatures = 20_000, 1 << 21

// SampledSteps returns the number of batches that an Accumulator of the training set takes: the first of the first
// epoch, which are a random sample.
func (s *Study) SampledSteps() int {
	if s == nil || s.detector == nil {
		return 0
	}
	steps, _ := s.job.Length()
	rows, batch := min(maxScaleRows, maxScaleFeatures/s.detector.Width()), s.job.Spec.GlobalBatch
	return min(rows/batch+1, s.job.StepsPerEpoch(), steps)
}

// measureScales measures the scales of anomaly scores. Each record of the sample has a word that says it is
// there, its features, and their reconstruction.
func (s *Study) measureScales(sum func(*Accumulator) error) (*anomaly.Scales, error) {
	width := s.detector.Width()
	t := &Accumulator{study: s, data: s.job.Train.Manifest, perRecord: 1 + 2*width}
	t.Words = make([]int32, s.SampledSteps()*s.job.Spec.Lanes*s.job.Train.Dealer.MaxLaneCount()*t.perRecord)
	if err := sum(t); err != nil {
		return nil, err
	}
	var x, y []float32
	for words := t.Words; len(words) > 0; words = words[t.perRecord:] {
		for i := 0; i < width && words[0] != 0; i++ {
			x, y = append(x, floatOf(words[1+i])), append(y, floatOf(words[1+width+i]))
		}
	}
	return new(s.detector.Measure(x, y)), nil
}

// addRows adds a batch of one lane to the accumulator of measureScales.
func (t *Accumulator) addRows(b *nn.Batch, predict func(*nn.Batch, int) ([]float32, error)) error {
	j, d := t.study.job, t.study.detector
	x := b.Input(0).F32[:b.Len()*d.Width()]
	y, err := d.Reconstruct(x, predict)
	first := (b.Step*j.Spec.Lanes + b.Lanes[0]) * j.Train.Dealer.MaxLaneCount()
	for i := range y {
		words, feature := t.Words[(first+i/d.Width())*t.perRecord:], i%d.Width()
		words[0], words[1+feature], words[1+d.Width()+feature] = 1, wordOf(x[i]), wordOf(y[i])
	}
	return err
}

// Predict adds the records of a batch of one lane. predict is that of nn.Executor.
func (t *Accumulator) Predict(b *nn.Batch, predict func(*nn.Batch, int) ([]float32, error)) error {
	if t.study.detector != nil {
		return t.addRows(b, predict)
	}
	y, err := predict(b, b.Len())
	if err == nil {
		t.Add(b, y)
	}
	return err
}
