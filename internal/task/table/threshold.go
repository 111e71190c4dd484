package table

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// study returns the analysis that chooses a binary classifier's decision threshold on the validation records. It
// returns nil for other jobs.
func study(j *heldout.Job) heldout.Study {
	o := j.Output()
	if o == nil || j.HeldOut[0].Split != shard.Validation {
		return nil
	}
	if t := o.Target; t.Kind != nn.TargetClass || t.Classes != 2 || len(t.Shape) > 0 || shapes.Size(o.Shape) > 2 {
		return nil
	}
	weighted := j.WeighsRows()
	return func(r *heldout.Result, sum heldout.Sum) error {
		var splits [][]int32
		for _, m := range j.HeldOut {
			words := make([]int32, classWords*m.Records)
			put := func(b *nn.Batch, row int, out []float32) {
				weight := float32(1)
				if weighted {
					weight = b.Weights[row]
				}
				putClass(words[classWords*b.Records[row]:], out, b.Target(o.Index).I32[row], weight)
			}
			if err := sum(o.Accumulator(m, words, put)); err != nil {
				return err
			}
			splits = append(splits, words)
		}
		r.Threshold = chooseThreshold(o, splits, weighted)
		return nil
	}
}

// classWords is the number of int32 values that are stored for each record: its class plus 1 (0 marks a skipped
// record), the network's first and last output, and its weight.
const classWords = 4

func putClass(words []int32, out []float32, class int32, weight float32) {
	first, last := out[0], out[len(out)-1]
	if len(out) == 1 {
		first = 0
	}
	if weight > 0 && !math.IsNaN(float64(last-first)) { // Skip NaN, whose bit pattern differs between machines.
		words[0], words[1], words[2] = class+1, heldout.Word(first), heldout.Word(last)
		words[3] = heldout.Word(weight)
	}
}

// scored holds a record's predicted probability of one class, and whether the record really has that class.
type scored struct {
	probability float64
	actual      bool
	weight      float64
}

// scoredFor returns the probability of the given class (0 or 1) for each record of a split, in descending order.
func scoredFor(o *heldout.Output, split []int32, class int) (all []scored) {
	for words := range slices.Chunk(split, classWords) {
		first, p := heldout.Float(words[1]), float64(heldout.Float(words[2]))
		if ending := o.Kind; ending != "softmax" && (ending != "sigmoid" || first != 0) {
			p = 1 / (1 + detmath.Exp(min(max(float64(first)-p, -700), 700)))
		}
		if class == 0 {
			p = 1 - p
		}
		if words[0] > 0 {
			all = append(all, scored{p, int(words[0]) == class+1, float64(heldout.Float(words[3]))})
		}
	}
	slices.SortStableFunc(all, func(a, b scored) int { return cmp.Compare(b.probability, a.probability) })
	return all
}

// chooseThreshold chooses the decision threshold on the first split (validation), and evaluates it on the second (test)
// if there is one. It returns nil unless the first split contains both classes.
func chooseThreshold(o *heldout.Output, splits [][]int32, weighted bool) *heldout.Threshold {
	class, records := 1, scoredFor(o, splits[0], 1)
	if all := flag(records, 0, true).Weights; 2*all.Actual > all.Predicted {
		class, records = 0, scoredFor(o, splits[0], 0)
	}
	if flag(records, 0, false).Actual == 0 {
		return nil
	}
	t := &heldout.Threshold{Class: o.Decoder.Class(class), Probability: bestF1(records)}
	t.Validation = flag(records, t.Probability, weighted)
	if len(splits) > 1 {
		t.Test = new(flag(scoredFor(o, splits[1], class), t.Probability, weighted))
	}
	return t
}

// flag counts the records at a threshold. If weighted is set, it also sums their weights.
func flag(records []scored, threshold float64, weighted bool) (f heldout.Flagged) {
	count := func(n *int, total *float64, r scored) {
		*n++
		if weighted {
			*total += r.weight
		}
	}
	for _, r := range records {
		predicted := r.probability >= threshold
		if predicted {
			count(&f.Predicted, &f.Weights.Predicted, r)
		}
		if r.actual {
			count(&f.Actual, &f.Weights.Actual, r)
		}
		if r.actual && predicted {
			count(&f.Correct, &f.Weights.Correct, r)
		}
	}
	return f
}

// bestF1 returns the highest threshold that achieves the best F1 score. The records must be sorted by descending
// probability. The threshold lies between the probabilities of two adjacent records, and is rounded to as few digits as
// possible.
func bestF1(records []scored) float64 {
	actual := flag(records, 0, true).Weights.Actual
	var predicted, correct, best, lowestIn, highestOut float64
	for i, r := range records {
		predicted += r.weight
		if r.actual {
			correct += r.weight
		}
		next := 0.0
		if i+1 < len(records) {
			if next = records[i+1].probability; next == r.probability {
				continue
			}
		}
		if f1 := correct / (actual + predicted); f1 > best {
			best, lowestIn, highestOut = f1, r.probability, next
		}
	}
	for parts := 100.0; parts < 1e16; parts *= 10 {
		if p := heldout.Round(float64((lowestIn+highestOut)/2), parts); highestOut < p && p < lowestIn {
			return p
		}
	}
	return lowestIn
}
