package metric

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// Sample packs one row of a ranked metric into an integer that sorts by score. A valid Sample is never 0.
//
// The high 32 bits encode the score. For a classification, the low 32 bits hold the float32 weight, whose sign bit is
// set if the row is positive.
type Sample uint64

// sample encodes a row for the task of telling the given class from all others. The score is that class's log-odds.
func (b *Batch) sample(row, class int) Sample {
	x := b.logits(row)
	var score float32
	switch {
	case len(x) > 2:
		score = logOdds(x, class)
	case len(x) == 2:
		score = x[class] - x[1-class]
	case class == 1:
		score = x[0]
	default:
		score = -x[0]
	}

	s := ordered(score)<<32 | Sample(math.Float32bits(b.Weight[row]))
	if int(b.Classes[row]) == class {
		s |= 1 << 31
	}
	return s
}

// logOdds returns log(p/(1-p)), where p is the softmax of the logits x for the given class.
func logOdds(x []float32, class int) float32 {
	top, sum := float64(slices.Max(x)), 0.0
	for i, v := range x {
		if i != class {
			sum += detmath.Exp(float64(v) - top)
		}
	}
	return float32(float64(x[class]) - top - detmath.Log(sum))
}

// ordered maps a number to an unsigned 32-bit integer with the same sort order. NaN becomes 0, and so ranks lowest.
func ordered(v float32) Sample {
	bits := math.Float32bits(v + 0) // Adding 0 turns -0 into +0.
	switch {
	case v < 0:
		return Sample(^bits)
	case v >= 0:
		return Sample(bits | 1<<31)
	}
	return 0
}

func (s Sample) bin() bin {
	b := bin{score: uint32(s >> 32)}
	b.weight[s>>31&1] = float64(math.Float32frombits(uint32(s) &^ (1 << 31)))
	return b
}

// Ranking is a list of samples from which a ranked metric can be computed exactly.
type Ranking []Sample

// Add appends the samples of the metric m for the rows in [from, to) of b that have a positive weight. It stops when
// the number of samples in r reaches the limit.
func (r *Ranking) Add(m Ranker, b *Batch, from, to, limit int) {
	for row := from; row < to && len(*r) < limit; row++ {
		if b.Weight[row] > 0 {
			if s := m.Sample(b, row); s != 0 {
				*r = append(*r, s)
			}
		}
	}
}

// Put encodes the samples into the given slice, using two int32s per sample.
func (r Ranking) Put(words []int32) {
	for i, s := range r {
		words[2*i], words[2*i+1] = int32(s), int32(s>>32)
	}
}

// Take decodes the samples that [Ranking.Put] stored in the given slice, and appends them to r. It skips unused
// entries, which are 0.
func (r *Ranking) Take(words []int32) {
	for i := 0; i < len(words); i += 2 {
		if s := join(words[i:]); s != 0 {
			*r = append(*r, Sample(s))
		}
	}
}

func join(words []int32) uint64 { return uint64(uint32(words[0])) | uint64(uint32(words[1]))<<32 }

// AUC sorts r and returns the area under its ROC curve, or NaN unless both classes occur.
func (r Ranking) AUC() float64 {
	var c curve
	r.bins(c.add)
	return c.area()
}

// bins sorts r, and calls f with the bin of each distinct score in ascending order.
func (r Ranking) bins(f func(bin)) {
	slices.Sort(r)
	for i := 0; i < len(r); {
		tied := r[i].bin()
		for i++; i < len(r) && uint32(r[i]>>32) == tied.score; i++ {
			tied.add(r[i].bin())
		}
		f(tied)
	}
}

// bin holds the total weight of the negative samples (index 0) and of the positive samples (index 1) that have a given
// score.
type bin struct {
	score  uint32
	weight [2]float64
}

func (b *bin) add(other bin) {
	b.weight[0] += other.weight[0]
	b.weight[1] += other.weight[1]
}

// curve computes the area under a ROC curve from bins that are added in ascending order of score. The area equals the
// fraction of positive-negative pairs in which the positive has the higher score. Ties count as one half.
type curve struct{ negatives, positives, ordered float64 }

func (c *curve) add(b bin) {
	c.ordered += float64(b.weight[1] * (c.negatives + float64(b.weight[0]/2)))
	c.negatives += b.weight[0]
	c.positives += b.weight[1]
}

func (c *curve) area() float64 { return c.ordered / (c.negatives * c.positives) }
