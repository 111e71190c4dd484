package heldout

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// LabelThresholds holds the decision thresholds of a multi-label classifier. A label is predicted if its probability is
// above its threshold.
//
// If the probabilities are calibrated, the best micro F1 needs only one threshold for all labels. A separate threshold
// for each label would mostly fit noise, because a validation set has only a few records of most labels. A label
// therefore gets its own threshold only if the common one is significantly worse for it.
type LabelThresholds struct {
	// Common is the threshold of every label that Own does not list.
	Common float64            `json:"common"`
	Own    map[string]float64 `json:"own,omitempty"`
	// Split is the part of the data on which the thresholds were chosen.
	Split shard.Split `json:"split"`
}

// Of returns the threshold of each of the labels.
func (t *LabelThresholds) Of(labels []string) []float64 {
	all := slices.Repeat([]float64{t.Common}, len(labels))
	for i, label := range labels {
		if own, ok := t.Own[label]; ok {
			all[i] = own
		}
	}
	return all
}

// Labels returns the names of the labels if a job's only output is a multi-label target of a table, and otherwise nil.
// That target is either a column of lists, or one column for each label.
func Labels(spec *job.Spec, train *shard.Manifest) (names []string) {
	loss, columns := spec.Net.Loss, train.Fit.Target
	if len(spec.Net.Outputs) == 1 {
		loss = spec.Net.Outputs[0].Loss
	}
	if _, isTable := spec.Data.Options.(*dataset.CSV); !isTable || objective.BaseLoss(loss) != "binary_cross_entropy" {
		return nil
	}

	if len(columns) == 1 && columns[0].Type == profile.List {
		return columns[0].Categories
	}
	for i := 0; len(columns) > 1 && i < len(columns); i++ {
		names = append(names, columns[i].Name)
	}
	return names
}

const (
	// thresholdSample is the number of training records on which a job without a validation set chooses its thresholds.
	thresholdSample = 4096
	// falseAlarmRate is roughly the fraction of the models in which chance alone gives some label its own threshold.
	falseAlarmRate = 0.05
)

// Thresholds chooses the decision thresholds of a multi-label classifier. It uses the validation set or, if the job has
// none, a sample of the training records. It returns nil for other jobs.
func (j *Job) Thresholds(sum Sum) (*LabelThresholds, error) {
	labels, o := Labels(j.Spec, j.Train), j.output()
	if labels == nil || o == nil {
		return nil, nil
	}
	data := j.Train
	if len(j.HeldOut) > 0 && j.HeldOut[0].Split == shard.Validation {
		data = j.HeldOut[0]
	}

	h := newLabelHistogram(len(labels))
	edges := h.candidates
	if o.Kind != "sigmoid" {
		edges = metric.Cutoffs(edges...)
	}
	scale := 0.0 // converts the weight of a row to the units of the histogram; 0 if all rows count equally
	accumulator := o.Accumulator(data, h.words, func(b *nn.Batch, row int, out []float32) {
		units := int32(1)
		if scale > 0 {
			units = int32(math.Round(scale * float64(b.Weights[row])))
		}
		h.add(edges, out, b.Target(o.Index).F32[row*len(labels):], units)
	})
	accumulator.Steps = min((thresholdSample-1)/j.Spec.GlobalBatch+1, j.Sampler.StepsPerEpoch(), j.Steps)
	if j.WeighsRows() {
		total, squares, err := sumWeights(*accumulator, sum)
		if err != nil {
			return nil, err
		}
		// Rows of unequal weight are as much evidence as total²/squares rows of equal weight (Kish's effective sample size).
		if total > 0 {
			scale = (1 << 30) / total
			h.unit = scale * squares / total
		}
	}
	if err := sum(accumulator); err != nil {
		return nil, err
	}

	t := h.choose(labels)
	t.Split = data.Split
	return t, nil
}

// sumWeights estimates the sum of the weights of an accumulator's records, and the sum of their squares, without running
// the network. Workers can add only integers exactly, so it counts the weights by their leading bits. That rounds each
// weight down by less than an eighth.
func sumWeights(a Accumulator, sum Sum) (total, squares float64, err error) {
	const dropped = 20 // of the 23 bits of the mantissa
	counts := make([]int32, 1<<(32-dropped))
	a.Words = counts
	a.Add = func(b *nn.Batch, _ Predict) error {
		for _, w := range b.Weights[:len(b.Records)] {
			counts[math.Float32bits(w)>>dropped]++
		}
		return nil
	}
	err = sum(&a)

	for bits, n := range counts {
		if w := float64(Float(int32(bits << dropped))); n > 0 {
			total += float64(float64(n) * w)
			squares += float64(float64(n) * w * w)
		}
	}
	return total, squares, err
}

// labelHistogram counts the predicted probabilities of each label. Its size does not depend on the number of records.
type labelHistogram struct {
	candidates []float64 // the thresholds to choose from, in ascending order
	// words has the shape (labels, candidates, 2). A record is counted at the highest candidate that its probability
	// exceeds. The first word counts all such records, and the second counts those that have the label.
	words []int32
	unit  float64 // the amount in words that counts as one record
}

func newLabelHistogram(labels int) *labelHistogram {
	const steps = 1000
	h := &labelHistogram{words: make([]int32, 2*labels*steps), unit: 1}
	for i := range steps { // The candidate 0 collects the remaining records, and is never chosen.
		h.candidates = append(h.candidates, float64(i)/steps)
	}
	return h
}

// add counts one record, whose weight is the last argument. edges holds the candidates in the units of the outputs.
func (h *labelHistogram) add(edges []float64, outputs, targets []float32, weight int32) {
	for label, y := range outputs {
		exceeded, _ := slices.BinarySearch(edges, float64(y)) // NaN exceeds no candidate.
		words := h.words[2*(label*len(edges)+max(exceeded-1, 0)):]
		words[0] += weight
		if targets[label] > 0.5 {
			words[1] += weight
		}
	}
}

// counts returns a label's counts at each of the candidates.
func (h *labelHistogram) counts(label int) []metric.Counts {
	all := make([]metric.Counts, len(h.candidates))
	var above metric.Counts
	for i := len(all) - 1; i >= 0; i-- {
		words := h.words[2*(label*len(all)+i):]
		above.Predicted += float64(words[0]) / h.unit
		above.Correct += float64(words[1]) / h.unit
		all[i] = above
	}
	for i := range all {
		all[i].Actual = above.Correct
	}
	return all
}

// choose returns the common threshold, and the own thresholds of the labels that need one.
func (h *labelHistogram) choose(labels []string) *LabelThresholds {
	common, f1 := h.bestCommon(len(labels), nil)
	if f1 == 0 || f1 == 1 {
		return &LabelThresholds{Common: h.candidates[common]}
	}

	// Predicting a group of records raises the micro F1 exactly if more than f1/2 of them have the label. Test that
	// for the records between the common threshold and each candidate, with a Bonferroni correction over the labels.
	breakEven, significant := f1/2, detmath.Log(float64(len(labels))/falseAlarmRate)
	t, fixed := &LabelThresholds{Own: map[string]float64{}}, map[int]int{}
	for label, name := range labels {
		counts := h.counts(label)
		own, evidence := h.best(h.candidates[common], func(i int) float64 {
			// Both differences are negative for a higher threshold, which removes predictions.
			records, correct := counts[i].Predicted-counts[common].Predicted, counts[i].Correct-counts[common].Correct
			if correct <= breakEven*records {
				return 0
			}
			return logLikelihoodRatio(math.Abs(correct), math.Abs(records), breakEven)
		})
		if evidence >= significant {
			t.Own[name], fixed[label] = h.candidates[own], own
		}
	}

	// The labels that now have their own thresholds may have pulled the common one away from what suits the others.
	common, _ = h.bestCommon(len(labels), fixed)
	t.Common = h.candidates[common]
	return t
}

// bestCommon returns the index of the candidate with the best micro F1, and that F1. The labels in fixed keep the
// candidates that it gives them.
func (h *labelHistogram) bestCommon(labels int, fixed map[int]int) (best int, f1 float64) {
	totals := make([]metric.Counts, len(h.candidates))
	for label := range labels {
		counts := h.counts(label)
		own, isFixed := fixed[label]
		for i, c := range counts {
			if isFixed {
				c = counts[own]
			}
			totals[i] = totals[i].Plus(c)
		}
	}
	return h.best(0.5, func(i int) float64 { return 2 * totals[i].Correct / max(totals[i].Actual+totals[i].Predicted, 1) })
}

// best returns the index of the candidate with the highest score, and that score. Ties go to the candidate that is
// nearest to the preferred threshold.
func (h *labelHistogram) best(preferred float64, score func(i int) float64) (best int, top float64) {
	distance := func(i int) float64 { return math.Abs(h.candidates[i] - preferred) }
	top = math.Inf(-1)
	for i := 1; i < len(h.candidates); i++ {
		if s := score(i); s > top || s == top && distance(i) < distance(best) {
			best, top = i, s
		}
	}
	return best, top
}

// logLikelihoodRatio measures how much better k successes in n trials are explained by the rate k/n than by the rate p.
func logLikelihoodRatio(k, n, p float64) float64 {
	term := func(observed, expected float64) float64 {
		if observed == 0 {
			return 0
		}
		return float64(observed * detmath.Log(observed/expected))
	}
	return term(k, n*p) + term(n-k, n*(1-p))
}
