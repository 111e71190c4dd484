package anomaly

import (
	"github.com/lockstep-ml/lockstep/internal/task/anomaly/detector"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// The scales that normalize anomaly scores are measured on about maxScaleRows training rows. Wide tables use fewer
// rows, so that the sample has at most about maxScaleFeatures values.
const maxScaleRows, maxScaleFeatures = 20_000, 1 << 21

// study returns the analysis that runs after training. It measures the scales that normalize anomaly scores, on a
// sample of the training rows.
//
// A model that is saved before the end of training (--unfinished) lacks these scales, so its scores are only
// approximate.
func study(j *heldout.Job) heldout.Study {
	s := &sample{job: j, detector: detector.New(j.Spec, j.Plan, j.Train)}
	return func(r *heldout.Result, sum heldout.Sum) (err error) {
		r.Anomalies, err = s.measureScales(sum)
		return err
	}
}

// sample collects training rows in a vector that is summed across workers. Each row takes one element that marks it as
// present, followed by its features and their reconstruction.
type sample struct {
	job      *heldout.Job
	detector *detector.Detector
}

func (s *sample) measureScales(sum heldout.Sum) (*detector.Scales, error) {
	j, width := s.job, s.detector.Width()
	rows, perRecord := min(maxScaleRows, maxScaleFeatures/width), 1+2*width
	t := &heldout.Accumulator{Split: shard.Train, Steps: min(rows/j.Spec.GlobalBatch+1, j.Sampler.StepsPerEpoch(), j.Steps)}
	t.Words = make([]int32, t.Steps*j.Spec.Lanes*j.Sampler.MaxLaneCount()*perRecord)
	t.Add = func(b *nn.Batch, predict heldout.Predict) error { return s.addRows(t.Words, perRecord, b, predict) }
	if err := sum(t); err != nil {
		return nil, err
	}
	var x, y []float32
	for words := t.Words; len(words) > 0; words = words[perRecord:] {
		for i := 0; i < width && words[0] != 0; i++ {
			x, y = append(x, heldout.Float(words[1+i])), append(y, heldout.Float(words[1+width+i]))
		}
	}
	return new(s.detector.Measure(x, y)), nil
}

// addRows stores the rows of one lane (slice of a batch), with their reconstructions, in the sample's vector.
func (s *sample) addRows(all []int32, perRecord int, b *nn.Batch, predict heldout.Predict) error {
	j, d := s.job, s.detector
	x := b.Input(0).F32[:b.Len()*d.Width()]
	y, err := d.Reconstruct(x, predict)
	first := (b.Step*j.Spec.Lanes + b.Lanes[0]) * j.Sampler.MaxLaneCount()
	for i := range y {
		words, feature := all[(first+i/d.Width())*perRecord:], i%d.Width()
		words[0], words[1+feature], words[1+d.Width()+feature] = 1, heldout.Word(x[i]), heldout.Word(y[i])
	}
	return err
}
