package metric

import (
	"cmp"
	"errors"
	"math"
	"slices"
)

// MaxBins is the number of distinct scores that a Histogram tells apart.
const MaxBins = 1 << 14

// Histogram computes the ROC AUC of any number of samples in bounded memory. It has a bin for
// every score that occurs. When there are more than MaxBins, it drops the lowest bit of all scores
// until they fit, so the resolution follows the scores wherever they lie. Samples in one bin count
// as tied: the error is at most half the fraction of positive-negative pairs that share a bin.
type Histogram struct {
	dropped int   // low bits of the scores
	bins    []bin // fewer than 2*MaxBins; those since the last compaction are single samples
}

// NewHistogram returns an empty histogram to which Add allocates nothing.
func NewHistogram() *Histogram { return &Histogram{bins: make([]bin, 0, 2*MaxBins)} }

// Reset removes all samples.
func (h *Histogram) Reset() { h.dropped, h.bins = 0, h.bins[:0] }

// Add adds the samples of a ranking.
func (h *Histogram) Add(r Ranking) {
	for _, s := range r {
		b := s.bin()
		b.score >>= h.dropped
		if h.bins = append(h.bins, b); len(h.bins) == 2*MaxBins {
			h.compact()
		}
	}
}

// compact sorts the bins and merges them into at most MaxBins.
func (h *Histogram) compact() {
	// The order is total, so that the sums do not depend on the sorting algorithm.
	slices.SortFunc(h.bins, func(a, b bin) int {
		if a.score != b.score {
			return cmp.Compare(a.score, b.score)
		}
		return slices.Compare(a.weight[:], b.weight[:])
	})
	for h.merge(0); len(h.bins) > MaxBins; {
		h.merge(1)
	}
}

// merge drops more bits of the sorted scores, and merges the bins that are then equal.
func (h *Histogram) merge(bits int) {
	merged := h.bins[:0]
	for _, b := range h.bins {
		b.score >>= bits
		if n := len(merged); n > 0 && merged[n-1].score == b.score {
			merged[n-1].add(b)
		} else {
			merged = append(merged, b)
		}
	}
	h.dropped, h.bins = h.dropped+bits, merged
}

// AUC returns the area under the ROC curve, or NaN unless both classes occur. It does not change h.
func (h *Histogram) AUC() float64 {
	sorted := Histogram{bins: slices.Clone(h.bins)}
	sorted.compact()
	var c curve
	for _, b := range sorted.bins {
		c.add(b)
	}
	return c.area()
}

// binWords is the size of an encoded bin: its score and two float64s.
const binWords = 5

// Encode appends h to words. It takes less than 640 KiB.
func (h *Histogram) Encode(words []int32) []int32 {
	words = append(words, int32(h.dropped), int32(len(h.bins)))
	for _, b := range h.bins {
		negative, positive := math.Float64bits(b.weight[0]), math.Float64bits(b.weight[1])
		words = append(words, int32(b.score), int32(negative), int32(negative>>32), int32(positive), int32(positive>>32))
	}
	return words
}

// Decode replaces h by the histogram that Encode wrote at the start of words, and returns the rest.
func (h *Histogram) Decode(words []int32) (rest []int32, err error) {
	if len(words) < 2 || uint32(words[0]) >= 32 || uint32(words[1]) >= 2*MaxBins || len(words) < 2+binWords*int(words[1]) {
		return nil, errors.New("invalid histogram of scores")
	}
	h.dropped, h.bins, rest = int(words[0]), h.bins[:0], words[2:]
	for range words[1] {
		h.bins = append(h.bins, bin{uint32(rest[0]), [2]float64{math.Float64frombits(join(rest[1:])), math.Float64frombits(join(rest[3:]))}})
		rest = rest[binWords:]
	}
	return rest, nil
}
