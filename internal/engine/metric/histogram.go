package metric

import (
	"cmp"
	"errors"
	"math"
	"slices"
)

// MaxBins is the largest number of distinct scores that a [Histogram] can distinguish.
const MaxBins = 1 << 14

// Histogram holds the scores of any number of classified rows in bounded memory. It has one bin for every distinct score.
// When there are more than MaxBins bins, it repeatedly drops the lowest bit of all scores until the bins fit. The
// resolution therefore adapts to the range of the scores.
//
// Samples in the same bin count as ties. The error of the ROC AUC is at most half the fraction of positive-negative
// pairs that share a bin.
type Histogram struct {
	dropped int   // dropped is the number of low bits that have been removed from the scores.
	bins    []bin // bins has fewer than 2*MaxBins entries. Each entry added since the last compaction is a single sample.
}

// NewHistogram returns an empty histogram. Its memory is preallocated, so Add never allocates.
func NewHistogram() *Histogram { return &Histogram{bins: make([]bin, 0, 2*MaxBins)} }

// Reset removes all samples.
func (h *Histogram) Reset() { h.dropped, h.bins = 0, h.bins[:0] }

// Add adds the scored samples in r to the histogram.
func (h *Histogram) Add(r Ranking) {
	for _, s := range r {
		b := s.bin()
		b.score >>= h.dropped
		h.bins = append(h.bins, b)
		if len(h.bins) == 2*MaxBins {
			h.compact()
		}
	}
}

// compact sorts the bins and merges them into at most MaxBins.
func (h *Histogram) compact() {
	// Break ties by weight. With a total order, the floating-point sums do not depend on the sorting algorithm.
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

// merge drops the given number of low bits from every score, and merges bins whose scores become equal. The bins must
// be sorted.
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

// sortedBins calls f with each bin in ascending order of score. It does not change h.
func (h *Histogram) sortedBins(f func(bin)) {
	sorted := Histogram{bins: slices.Clone(h.bins)}
	sorted.compact()
	for _, b := range sorted.bins {
		f(b)
	}
}

// AUC returns the area under the ROC curve, or NaN unless both classes occur. It does not change h.
func (h *Histogram) AUC() float64 {
	var c curve
	h.sortedBins(c.add)
	return c.area()
}

// binWords is the number of int32 words in an encoded bin: one for the score, and two for each of its float64 weights.
const binWords = 5

// Encode appends the histogram, encoded as int32s, to the given slice and returns the result. The encoding is smaller
// than 640 KiB.
func (h *Histogram) Encode(words []int32) []int32 {
	words = append(words, int32(h.dropped), int32(len(h.bins)))
	for _, b := range h.bins {
		negative, positive := math.Float64bits(b.weight[0]), math.Float64bits(b.weight[1])
		words = append(words, int32(b.score), int32(negative), int32(negative>>32), int32(positive), int32(positive>>32))
	}
	return words
}

// Decode replaces h by the histogram that Encode wrote at the start of the given slice, and returns the rest of the
// slice.
func (h *Histogram) Decode(words []int32) (rest []int32, err error) {
	if len(words) < 2 || uint32(words[0]) >= 32 || uint32(words[1]) >= 2*MaxBins || len(words) < 2+binWords*int(words[1]) {
		return nil, errors.New("the stored histogram of scores is damaged")
	}
	h.dropped, h.bins, rest = int(words[0]), h.bins[:0], words[2:]
	for range words[1] {
		h.bins = append(h.bins, bin{uint32(rest[0]), [2]float64{math.Float64frombits(join(rest[1:])), math.Float64frombits(join(rest[3:]))}})
		rest = rest[binWords:]
	}
	return rest, nil
}
