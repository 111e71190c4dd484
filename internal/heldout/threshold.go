package heldout

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/detmath"
)

// Threshold is the decision threshold with the best F1 on the validation records.
type Threshold struct {
	// Class is the rarer class there. It is predicted if its probability is at least Probability.
	Class       string  `json:"class"`
	Probability float64 `json:"probability"`
	// Test counts the test records; nil if the job has none. Validation has chosen the threshold, so it looks too good.
	Validation Flagged  `json:"validation"`
	Test       *Flagged `json:"test,omitempty"`
}

// Flagged counts records at a threshold.
type Flagged struct {
	// Actual records have the class, Predicted ones reach the threshold, and Correct ones do both.
	Actual    int `json:"actual"`
	Predicted int `json:"predicted"`
	Correct   int `json:"correct"`
}

// Precision returns the fraction of the predicted records that have the class; 0 if there are none.
func (f Flagged) Precision() float64 { return float64(f.Correct) / float64(max(f.Predicted, 1)) }

// Recall returns the fraction of the records of the class that are predicted; 0 if there are none.
func (f Flagged) Recall() float64 { return float64(f.Correct) / float64(max(f.Actual, 1)) }

// classWords are those of a record: its class plus 1, and the network's first and last output.
const classWords = 3

func putClass(words []int32, out []float32, class int32) {
	first, last := out[0], out[len(out)-1]
	if len(out) == 1 {
		first = 0
	}
	if !math.IsNaN(float64(last - first)) { // machines differ in the bits of NaN
		words[0], words[1], words[2] = class+1, wordOf(first), wordOf(last)
	}
}

// scored is a record with the probability of some class, and whether it has that class.
type scored struct {
	probability float64
	actual      bool
}

// scoredFor returns the records of the accumulator for class 0 or 1, the likeliest first.
func (t *Accumulator) scoredFor(class int) (all []scored) {
	for words := range slices.Chunk(t.records, classWords) {
		first, p := floatOf(words[1]), float64(floatOf(words[2]))
		if ending := t.study.output.Kind; ending != "softmax" && (ending != "sigmoid" || first != 0) {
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

// chooseThreshold returns the threshold for the first accumulator, or nil unless that has both classes.
func (s *Study) chooseThreshold(splits []*Accumulator) *Threshold {
	class, records := 1, splits[0].scoredFor(1)
	if 2*flag(records, 0).Actual > len(records) {
		class, records = 0, splits[0].scoredFor(0)
	}
	if flag(records, 0).Actual == 0 {
		return nil
	}
	t := &Threshold{Class: s.decoder.Class(class), Probability: bestF1(records)}
	if t.Validation = flag(records, t.Probability); len(splits) > 1 {
		t.Test = new(flag(splits[1].scoredFor(class), t.Probability))
	}
	return t
}

func flag(records []scored, threshold float64) (f Flagged) {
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

// bestF1 returns the highest threshold with the best F1, for records in descending order. It lies between the
// probabilities of two records, and has as few digits as that allows.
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
		if p := round(float64((lowestIn+highestOut)/2), parts); highestOut < p && p < lowestIn {
			return p
		}
	}
	return lowestIn
}
