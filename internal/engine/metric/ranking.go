package metric

import (
	"math"
	"slices"
)

// Sample packs the score, the class and the weight of one binary classification into an integer that sorts by score.
// The high 32 bits encode the score. The low 32 bits hold the float32 weight, with the class in its sign bit. A valid
// Sample is never 0.
type Sample uint64

// sample encodes a row as a Sample. A NaN score ranks lowest.
func (b *Batch) sample(row int) Sample {
	x := b.logits(row)
	score := x[len(x)-1]
	if len(x) == 2 {
		score -= x[0]
	}
	var order uint32
	// Map the score to an unsigned integer with the same sort order. Adding 0 turns -0 into +0.
	if bits := math.Float32bits(score + 0); score < 0 {
		order = ^bits
	} else if score >= 0 {
		order = bits | 1<<31
	}
	return Sample(order)<<32 | Sample(b.Classes[row])<<31 | Sample(math.Float32bits(b.Weight[row]))
}

func (s Sample) bin() bin {
	b := bin{score: uint32(s >> 32)}
	b.weight[s>>31&1] = float64(math.Float32frombits(uint32(s) &^ (1 << 31)))
	return b
}

// Ranking is a list of samples from which the exact ROC AUC can be computed.
type Ranking []Sample

// Add appends a sample for each row in [from, to) of b that has a positive weight. It stops when the number of samples
// in r reaches the limit.
func (r *Ranking) Add(b *Batch, from, to, limit int) {
	for row := from; row < to && len(*r) < limit; row++ {
		if b.Weight[row] > 0 {
			*r = append(*r, b.sample(row))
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
	slices.Sort(r)
	var c curve
	for i := 0; i < len(r); {
		tied := r[i].bin()
		for i++; i < len(r) && uint32(r[i]>>32) == tied.score; i++ {
			tied.add(r[i].bin())
		}
		c.add(tied)
	}
	return c.area()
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
