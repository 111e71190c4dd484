package heldout

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file calibrates classifiers that have too little data for a validation set. Their training error is of no use,
// because the network memorizes the training records. The probe therefore estimates the error rate on new records in
// another way.
//
// The probe is a kernel ridge classifier on the inputs of the last layer, computed with the weights from before
// training. Those features have not seen the labels, so the probe's leave-one-out error is a fair estimate, and it has
// a closed form. If the job continues a trained classifier, the features have seen labels. That classifier's own
// estimate is then used as a lower bound.

const (
	// These are the largest training sets for which a kernel ridge classifier (the probe) is used to estimate the error
	// rate: maxProbedTexts for text encoders, and maxProbedRecords for other models. With more data, the network is so
	// much better than the probe that the estimate is useless.
	maxProbedTexts, maxProbedRecords = 2000, 128
	// enoughValidation is the number of validation records that suffices for calibration. With at least this many, the
	// error rate is not estimated from the training records.
	enoughValidation = 50
	// The kernel ridge classifier that estimates the error rate is fitted to about probeSample records, with at most
	// maxProbeFeatures features each. Its time is cubic in the number of records.
	probeSample, maxProbeFeatures = 1024, 8192
	ridge                         = 0.1
	// maxProbedFrozen is the largest number of frozen parameters for which the error rate is estimated from the
	// training records. The estimate needs a second copy of those parameters in memory.
	maxProbedFrozen = 600e6
	// trainingDoubt is the probability that a calibrated network should give to the wrong classes of its training
	// records. It is a fraction of the error rate that a kernel ridge classifier (the probe) estimates for new records.
	//
	// The value is empirical. In ten trainings of MiniLM and BERT-Tiny on 100 or 800 texts, the log loss was within
	// 0.03 of the log loss at the best temperature for the test texts. If a network learns far more than the probe,
	// this value makes it underconfident.
	trainingDoubt = 0.6
)

// probes reports whether calibration should estimate the error rate from the training records. That is the case for a
// small job with few or no validation records, if its model allows it.
func (j *Job) probes() bool {
	// Do not estimate the error rate from the training records if a second copy of the frozen weights would be too
	// large. Also skip the estimate with mixup, which leaves no training record with a single class.
	if j.Plan.Parameters()-j.Plan.Trained() > maxProbedFrozen || j.Plan.Outputs()[0].Target.Mixed {
		return false
	}
	limit := int64(maxProbedRecords)
	for _, p := range j.Spec.Pretrained {
		switch p.Network.Kind {
		case pretrained.LanguageModel: // A worker may not have enough memory for a second copy of the weights.
			return false
		case pretrained.TextEncoder:
			limit = maxProbedTexts
		}
	}
	v := j.validation()
	return j.Train.Records <= limit && j.Plan.LinearHead() <= maxProbeFeatures && (v == nil || v.Records < enoughValidation)
}

// EstimatesError reports whether the job's calibration estimates the error rate from the training records.
func (j *Job) EstimatesError() bool { return j.Spec.Calibrate && j.probes() && j.CanScale() }

// RunsStart reports whether the job's calibration loads and runs a copy of the initial weights, in addition to the
// trained weights.
func (j *Job) RunsStart() bool { return j.EstimatesError() && !j.Plan.TrainsOnlyHead() }

// trainingExamples returns a sample of the training records. Each has the trained model's logits, and the last layer's
// input features under the initial weights.
func (j *Job) trainingExamples(sum Sum) ([]example, error) {
	e := examples{classes: j.Plan.Outputs()[0].Target.Classes, features: j.Plan.LinearHead()}
	steps, perLane := min((probeSample-1)/j.Spec.GlobalBatch+1, j.Sampler.StepsPerEpoch(), j.Steps), j.Sampler.MaxLaneCount()
	e.words = make([]int32, steps*j.Spec.Lanes*perLane*e.size())
	runsStart := !j.Plan.TrainsOnlyHead()
	var start *nn.Executor // computes the features
	begin := func(m Models) error {
		if !runsStart { // The trained model has the same features as the initial one.
			start = m.Executor
			return nil
		}
		params, err := m.Start()
		if err == nil {
			start, err = nn.NewExecutor(m.Engine, params, perLane, 1)
		}
		return err
	}
	err := sum(&Accumulator{Split: shard.Train, Steps: steps, Words: e.words, Begin: begin, Add: func(b *nn.Batch, predict Predict) error {
		logits, err := predict(b, b.Len())
		if err == nil && runsStart {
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

// probeError returns the leave-one-out error rate of a kernel ridge classifier on the examples. The rate is clamped
// between the given lower bound and the error rate of random guessing. Half an error is added to the count, so that
// zero errors do not imply certainty.
func probeError(all []example, floor float64) float64 {
	rate := (float64(leaveOneOutErrors(all)) + 0.5) / float64(len(all))
	return min(max(rate, floor), 1-1/float64(len(all[0].logits)))
}

// probeTemperature returns the lowest temperature, at least 1, at which the mean probability of the wrong classes on
// the training examples reaches trainingDoubt times the given error rate.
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

// leaveOneOutErrors counts the examples that a kernel ridge classifier gets wrong when it is fitted to all other
// examples. Let A be the inverse of the kernel matrix. The prediction for example i is then the sum, over all k ≠ i, of
// -A[i][k]/A[i][i] times the one-hot class of example k.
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

// kernelMatrix returns the kernel matrix for kernel ridge classification of the examples. Each entry is exp(c-1) + 1,
// where c is the cosine similarity of two examples' centered features, and the added 1 acts as an intercept. The ridge
// penalty is added on the diagonal.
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

// addScaled adds factor*x to y. Like dot, it rounds each product explicitly, so that no CPU uses a fused multiply-add
// and the result is the same everywhere.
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
