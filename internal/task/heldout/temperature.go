package heldout

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Temperature records the calibration of a classifier by temperature scaling (Guo et al., 2017). The parameters of the
// model's last layer are already divided by Value, so code that loads the model must not apply it again.
type Temperature struct {
	Value float64 `json:"value"`
	// Validation and Training are the numbers of records of each split from which the temperature was computed.
	Validation int `json:"validation_records"`
	Training   int `json:"training_records"`
	// ProbeError is the error rate on new records that was estimated from the training records.
	ProbeError float64 `json:"probe_error,omitempty"`
}

const (
	// maxTemperature is the highest allowed temperature, and its inverse is the lowest.
	maxTemperature = 64
	// priorPrecision is 1/variance of the normal prior of log(temperature). It weighs as much as about 20 records.
	priorPrecision = 8
	// maxLogitWords limits the size of the all-reduce of validation logits, in int32 values. A larger validation set is
	// subsampled.
	maxLogitWords = 1 << 20
)

// CanScale reports whether temperature scaling is possible. The job must be a plain classifier with a linear last
// layer, and must either have validation records or be small enough to estimate its error from the training records.
func (j *Job) CanScale() bool {
	o := j.Plan.Outputs()[0]
	classifies := o.Loss == "cross_entropy" && o.Target.Kind == nn.TargetClass && len(o.Target.Shape) == 0 && o.Target.Along == "" &&
		o.Target.Classes > 1 && shapes.Size(o.Shape) == o.Target.Classes && len(j.Plan.Input().AllTargets()) == 1
	loss := j.Spec.Net.Loss
	if outputs := j.Spec.Net.Outputs; len(outputs) > 0 {
		loss = outputs[0].Loss
	}
	return classifies && loss.Fields["ignore"] == nil && j.Plan.LinearHead() > 0 && (j.validation() != nil || j.probes())
}

// validation returns the manifest of the validation split, or nil if the job has none.
func (j *Job) validation() *shard.Manifest {
	if len(j.HeldOut) == 0 || j.HeldOut[0].Split != shard.Validation {
		return nil
	}
	return j.HeldOut[0]
}

// Temperature returns the maximum a posteriori temperature, given the validation records. [Job.CanScale] must be true.
// The prior is centered on an estimate from the training records for small jobs (see probe.go), and otherwise on 1. The
// test records are never read.
func (j *Job) Temperature(sum Sum) (*Temperature, error) {
	var training, validation []example
	var err error
	if j.probes() {
		training, err = j.trainingExamples(sum)
	}
	if m := j.validation(); m != nil && err == nil {
		validation, err = j.validationExamples(m, sum)
	}
	if err != nil {
		return nil, err
	}
	return j.temperatureOf(training, validation), nil
}

// temperatureOf computes the softmax temperature from the training and validation examples. If the job continues a
// model that may have memorized those examples, they understate the error. The earlier model's error rate and the prior
// temperature then serve as lower bounds.
func (j *Job) temperatureOf(training, validation []example) *Temperature {
	prior, rate := 1.0, 0.0
	if len(training) > 0 {
		rate = probeError(training, j.StartError)
		prior = probeTemperature(training, rate)
	}
	value := fitTemperature(validation, prior)
	if j.SeenValidation {
		value = max(value, prior)
	}
	return &Temperature{Round(value, 100), len(validation), len(training), Round(rate, 10000)}
}

func (j *Job) validationExamples(m *shard.Manifest, sum Sum) ([]example, error) {
	e := examples{classes: j.Plan.Outputs()[0].Target.Classes}
	stride := m.Records*int64(e.size())/maxLogitWords + 1
	e.words = make([]int32, int(m.Records/stride+1)*e.size())
	err := sum(j.Output().Accumulator(m, e.words, func(b *nn.Batch, row int, logits []float32) {
		if record := b.Records[row]; record%stride == 0 {
			e.put(int(record/stride), b, row, logits, nil)
		}
	}))
	return e.all(), err
}

// fitTemperature returns the temperature that minimizes the sum of the examples' log losses plus priorPrecision/2 *
// log(temperature/prior)².
func fitTemperature(all []example, prior float64) float64 {
	return bisect(1.0/maxTemperature, func(t float64) bool {
		// slope is the derivative of the objective with respect to log(t).
		slope := float64(priorPrecision * detmath.Log(t/prior))
		for _, e := range all {
			_, meanLogit := e.at(t)
			slope += e.weight * (e.logits[e.class] - meanLogit) / t
		}
		return slope >= 0
	})
}

// bisect finds the temperature at which a monotonic predicate becomes true. It searches between the given lower bound
// and maxTemperature.
func bisect(low float64, reached func(temperature float64) bool) float64 {
	high := float64(maxTemperature)
	for range 16 {
		if middle := math.Sqrt(low * high); reached(middle) {
			high = middle
		} else {
			low = middle
		}
	}
	return low
}

// example is one record's class and weight, with the trained model's logits for it. The weights are normalized to a
// mean of 1 within a split.
type example struct {
	class            int
	weight           float64
	logits, features []float64
}

// at returns the probability of the example's true class at a temperature, and the mean of its logits weighted by their
// probabilities.
func (e example) at(temperature float64) (probability, meanLogit float64) {
	largest, total := slices.Max(e.logits), 0.0
	for class, logit := range e.logits {
		p := detmath.Exp(max((logit-largest)/temperature, -700))
		if total, meanLogit = total+p, meanLogit+float64(p*logit); class == e.class {
			probability = p
		}
	}
	return probability / total, meanLogit / total
}

// examples stores labeled records with their logits in a vector of int32 values that can be summed across workers. Each
// record consists of its class plus 1 (0 marks an empty slot), its weight, its logits and its features.
type examples struct {
	classes, features int
	words             []int32
}

func (e examples) size() int { return 2 + e.classes + e.features }

// put stores one row of a batch as example i. It skips a row whose weight is not positive, or that has a NaN or
// infinite value.
func (e examples) put(i int, b *nn.Batch, row int, logits, features []float32) {
	numbers := slices.Concat([]float32{1}, logits, features)
	for _, weights := range [][]float32{b.Weights, b.Target(0).Mask} {
		if weights != nil {
			numbers[0] *= weights[row]
		}
	}
	if numbers[0] <= 0 || slices.ContainsFunc(numbers, func(x float32) bool { return math.IsNaN(float64(x)) || math.IsInf(float64(x), 0) }) {
		return
	}
	words := e.words[i*e.size():]
	words[0] = b.Target(0).I32[row] + 1
	for k, x := range numbers {
		words[1+k] = Word(x)
	}
}

func (e examples) all() (all []example) {
	var total float64
	for words := range slices.Chunk(e.words, e.size()) {
		if words[0] <= 0 || int(words[0]) > e.classes {
			continue
		}
		numbers := make([]float64, len(words)-1)
		for k := range numbers {
			numbers[k] = float64(Float(words[1+k]))
		}
		all, total = append(all, example{int(words[0]) - 1, numbers[0], numbers[1:][:e.classes], numbers[1+e.classes:]}), total+numbers[0]
	}
	for i := range all {
		all[i].weight *= float64(len(all)) / total
	}
	return all
}
