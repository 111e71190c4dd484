package metric

import (
	"math"
	"slices"
)

// Sample is a row of a binary classification. Samples sort by their scores: the score is in the
// high half, and the weight, with the class as its sign, in the low half. No sample is 0.
type Sample uint64

// sample returns the Sample of a row. A score that is NaN ranks lowest.
func (b *Batch) sample(row int) Sample {
	x := b.logits(row)
	score := x[len(x)-1]
	if len(x) == 2 {
		score -= x[0]
	}
	var order uint32
	if bits := math.Float32bits(score + 0); score < 0 { // + 0 turns -0 into 0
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

// Ranking lists samples, from which it computes the exact ROC AUC.
type Ranking []Sample

// Add appends those rows from to to, exclusive, that have a weight, until r has limit samples.
func (r *Ranking) Add(b *Batch, from, to, limit int) {
	for row := from; row < to && len(*r) < limit; row++ {
		if b.Weight[row] > 0 {
			*r = append(*r, b.sample(row))
		}
	}
}

// Put stores every sample in two words.
func (r Ranking) Put(words []int32) {
	for i, s := range r {
		words[2*i], words[2*i+1] = int32(s), int32(s>>32)
	}
}

// Take appends the samples that Put stored. It skips words that are 0.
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

// bin holds the total weight of either class at one score.
type bin struct {
	score  uint32
	weight [2]float64
}

func (b *bin) add(other bin) {
	b.weight[0] += other.weight[0]
	b.weight[1] += other.weight[1]
}

// curve integrates a ROC curve over bins of ascending scores. The area is the fraction of the
// pairs of a positive and a negative in which the positive scores higher. Ties count half.
type curve struct{ negatives, positives, ordered float64 }

func (c *curve) add(b bin) {
	c.ordered += float64(b.weight[1] * (c.negatives + float64(b.weight[0]/2)))
	c.negatives += b.weight[0]
	c.positives += b.weight[1]
}

func (c *curve) area() float64 { return c.ordered / (c.negatives * c.positives) }
