package heldout

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// A small job cannot spare validation records, and its network memorizes the training records. The probe estimates how
// often such a network errs on new ones. It is a kernel ridge classifier on what the last layer read before training.
// These features know no labels, so its leave-one-out error is a fair estimate, and that has a closed form.
// The features of a continued classifier do know labels, so its own estimate is a lower bound.

const (
	// With more training records than these, a network is too much better than the probe. The first is for text encoders.
	maxProbedTexts, maxProbedRecords = 2000, 128
	// enoughValidation validation records need no probe.
	enoughValidation = 50
	// The probe reads about probeSample records of at most maxProbeFeatures numbers. Its time is cubic in the former.
	probeSample, maxProbeFeatures = 1024, 8192
	ridge                         = 0.1
	// maxProbedFrozen bounds the frozen weights, of which the probe loads a second copy.
	maxProbedFrozen = 600e6
	// trainingDoubt is the probability that a calibrated network gives to the wrong classes of its training records, as
	// a fraction of the probe's error. It is empirical: in ten trainings of MiniLM and BERT-Tiny on 100 or 800 texts,
	// the log loss was within 0.03 of that at the best temperature for the test texts. A network that learns far more
	// than the probe can ends up underconfident.
	trainingDoubt = 0.6
)

// probes reports whether the job needs the probe, and suits it.
func (j *Job) probes() bool {
	if j.Plan.Parameters()-j.Plan.Trained() > maxProbedFrozen || j.Plan.Outputs()[0].Target.Mixed { // mixup leaves no record with one class
		return false
	}
	limit := int64(maxProbedRecords)
	for _, p := range j.Spec.Pretrained {
		switch p.Network.Kind {
		case pretrained.LanguageModel: // a worker may have no room for a second copy
			return false
		case pretrained.TextEncoder:
			limit = maxProbedTexts
		}
	}
	v := j.validation()
	return j.Train.Records <= limit && j.Plan.LinearHead() <= maxProbeFeatures && (v == nil || v.Records < enoughValidation)
}

// RunsStart reports whether the job's calibration runs a copy of the start weights beside the trained ones.
func (j *Job) RunsStart() bool { return j.Spec.Calibrate && j.probes() && j.CanScale() }

// trainingExamples returns a sample of the training records, with their features before training.
func (j *Job) trainingExamples(sum Sum) ([]example, error) {
	e := examples{classes: j.Plan.Outputs()[0].Target.Classes, features: j.Plan.LinearHead()}
	steps, perLane := min((probeSample-1)/j.Spec.GlobalBatch+1, j.Sampler.StepsPerEpoch(), j.Steps), j.Sampler.MaxLaneCount()
	e.words = make([]int32, steps*j.Spec.Lanes*perLane*e.size())
	var start *nn.Executor
	begin := func(m Models) error {
		params, err := m.Start()
		if err == nil {
			start, err = nn.NewExecutor(m.Engine, params, perLane, 1)
		}
		return err
	}
	err := sum(&Accumulator{Split: shard.Train, Steps: steps, Words: e.words, Begin: begin, Add: func(b *nn.Batch, predict Predict) error {
		logits, err := predict(b, b.Len())
		if err == nil {
			_, err = start.Predict(b, b.Len())
		}
		first := (b.Step*j.Spec.Lanes + b.Lanes[0]) * perLane
		for row := 0; err == nil && row < b.Len(); row++ {
			e.put(first+row, b, row, logits[row*e.classes:][:e.classes], start.HeadInput()[row*e.features:][:e.features])
		}
		return err
	}})
	all := e.all()
	return all[:min(len(all), probeSample)], err
}

// probeError returns the probe's error rate, at least floor and at most that of a guess. Half an error is added, so
// that none does not mean certainty.
func probeError(all []example, floor float64) float64 {
	rate := (float64(leaveOneOutErrors(all)) + 0.5) / float64(len(all))
	return min(max(rate, floor), 1-1/float64(len(all[0].logits)))
}

// probeTemperature returns the lowest temperature, at least 1, at which the training examples give their wrong classes
// trainingDoubt times an error rate.
func probeTemperature(all []example, rate float64) float64 {
	wanted := trainingDoubt * rate * float64(len(all))
	return bisect(1, func(t float64) bool {
		var doubt float64
		for _, e := range all {
			p, _ := e.at(t)
			doubt += 1 - p
		}
		return doubt >= wanted
	})
}

// leaveOneOutErrors counts the examples that the probe misclassifies if it is fitted to all others. With A the inverse
// of the kernel matrix, the prediction for example i is the sum over k ≠ i of -A[i][k]/A[i][i] times the one-hot class of k.
func leaveOneOutErrors(all []example) (errors int) {
	a, scores := kernelMatrix(all), make([]float64, len(all[0].logits))
	invert(a)
	for i, row := range a {
		clear(scores)
		for k, v := range row {
			if k != i {
				scores[all[k].class] -= v
			}
		}
		if slices.Index(scores, slices.Max(scores)) != all[i].class {
			errors++
		}
	}
	return errors
}

// kernelMatrix returns exp(cosine - 1) of the centered features, plus 1 for an intercept, plus the ridge on the diagonal.
func kernelMatrix(all []example) [][]float64 {
	mean := make([]float64, len(all[0].features))
	for _, e := range all {
		addScaled(mean, 1/float64(len(all)), e.features)
	}
	centered, norms, kernel := make([][]float64, len(all)), make([]float64, len(all)), make([][]float64, len(all))
	for i, e := range all {
		centered[i], kernel[i] = slices.Clone(e.features), make([]float64, len(all))
		addScaled(centered[i], -1, mean)
		norms[i] = max(math.Sqrt(dot(centered[i], centered[i])), 1e-100)
		for k := range i + 1 {
			kernel[i][k] = detmath.Exp(dot(centered[i], centered[k])/norms[i]/norms[k]-1) + 1
			kernel[k][i] = kernel[i][k]
		}
		kernel[i][i] += ridge
	}
	return kernel
}

// invert inverts a positive definite matrix in place, by Gauss-Jordan elimination.
func invert(a [][]float64) {
	for i, pivotRow := range a {
		pivot := pivotRow[i]
		pivotRow[i] = 1
		for k := range pivotRow {
			pivotRow[k] /= pivot
		}
		for k, row := range a {
			if factor := row[i]; k != i {
				row[i] = 0
				addScaled(row, -factor, pivotRow)
			}
		}
	}
}

// addScaled adds factor*x to y. Like dot, it rounds each product, so that no machine fuses it with the sum.
func addScaled(y []float64, factor float64, x []float64) {
	for i, v := range x[:len(y)] {
		y[i] += float64(factor * v)
	}
}

func dot(x, y []float64) (sum float64) {
	for i, v := range x[:len(y)] {
		sum += float64(v * y[i])
	}
	return sum
}
