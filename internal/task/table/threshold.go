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
	return func(r *heldout.Result, sum heldout.Sum) error {
		var splits [][]int32
		for _, m := range j.HeldOut {
			words := make([]int32, classWords*m.Records)
			put := func(b *nn.Batch, row int, out []float32) {
				putClass(words[classWords*b.Records[row]:], out, b.Target(o.Index).I32[row])
			}
			if err := sum(o.Accumulator(m, words, put)); err != nil {
				return err
			}
			splits = append(splits, words)
		}
		r.Threshold = chooseThreshold(o, splits)
		return nil
	}
}

// classWords is the number of int32 values that are stored for each record: its class plus 1 (0 marks a skipped
// record), and the network's first and last output.
const classWords = 3

func putClass(words []int32, out []float32, class int32) {
	first, last := out[0], out[len(out)-1]
	if len(out) == 1 {
		first = 0
	}
	if !math.IsNaN(float64(last - first)) { // Skip NaN, whose bit pattern differs between machines.
		words[0], words[1], words[2] = class+1, heldout.Word(first), heldout.Word(last)
	}
}

// scored holds a record's predicted probability of one class, and whether the record really has that class.
type scored struct {
	probability float64
	actual      bool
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
			all = append(all, scored{p, int(words[0]) == class+1})
		}
	}
	slices.SortFunc(all, func(a, b scored) int { return cmp.Compare(b.probability, a.probability) })
	return all
}

// chooseThreshold chooses the decision threshold on the first split (validation), and evaluates it on the second (test)
// if there is one. It returns nil unless the first split contains both classes.
func chooseThreshold(o *heldout.Output, splits [][]int32) *heldout.Threshold {
	class, records := 1, scoredFor(o, splits[0], 1)
	if 2*flag(records, 0).Actual > len(records) {
		class, records = 0, scoredFor(o, splits[0], 0)
	}
	if flag(records, 0).Actual == 0 {
		return nil
	}
	t := &heldout.Threshold{Class: o.Decoder.Class(class), Probability: bestF1(records)}
	t.Validation = flag(records, t.Probability)
	if len(splits) > 1 {
		t.Test = new(flag(scoredFor(o, splits[1], class), t.Probability))
	}
	return t
}

func flag(records []scored, threshold float64) (f heldout.Flagged) {
	for _, r := range records {
		predicted := r.probability >= threshold
		if predicted {
			f.Predicted++
		}
		if r.actual {
			f.Actual++
		}
		if r.actual && predicted {
			f.Correct++
		}
	}
	return f
}

// bestF1 returns the highest threshold that achieves the best F1 score. The records must be sorted by descending
// probability. The threshold lies between the probabilities of two adjacent records, and is rounded to as few digits as
// possible.
//
// All records count equally, even if the job weights its rows with data.weight.
func bestF1(records []scored) float64 {
	actual, correct := flag(records, 0).Actual, 0
	var best, lowestIn, highestOut float64
	for i, r := range records {
		if r.actual {
			correct++
		}
		next := 0.0
		if i+1 < len(records) {
			if next = records[i+1].probability; next == r.probability {
				continue
			}
		}
		if f1 := float64(correct) / float64(actual+i+1); f1 > best {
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
