// Package ranking finds the items with the highest scores, and computes recall and nDCG
// of such a list. Training, the popularity baseline and prediction share it.
package ranking

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// Cutoff is the number of top-ranked items on which recall and nDCG are measured.
const Cutoff = 10

// Top fills dst with the indexes of the highest scores in descending order of score, and returns the filled part of
// dst. In a tie, the lower index comes first.
func Top(dst []int32, scores []float32) []int32 {
	n := 0
	for i, s := range scores {
		if n == len(dst) && !(s > scores[dst[n-1]]) {
			continue
		}
		n = min(n+1, len(dst))
		at := n - 1
		for ; at > 0 && s > scores[dst[at-1]]; at-- {
			dst[at] = dst[at-1]
		}
		dst[at] = int32(i)
	}
	return dst[:n]
}

// Relevant strips the padding from a list of relevant items. Such a list is padded by repeating its first item.
func Relevant(padded []int32) []int32 {
	if n := slices.Index(padded[1:], padded[0]); n >= 0 {
		return padded[:n+1]
	}
	return padded
}

// Recall returns the fraction of the relevant items that appear in the top-ranked list.
func Recall(top, relevant []int32) float64 {
	hits := 0
	for _, item := range top {
		if slices.Contains(relevant, item) {
			hits++
		}
	}
	return float64(hits) / float64(len(relevant))
}

// NDCG returns the normalized discounted cumulative gain of a ranked list, with a gain of 1 for each relevant item.
func NDCG(top, relevant []int32) float64 {
	var gain, ideal float64
	for i, item := range top {
		discount := 1 / detmath.Log(float64(i+2)) // The base of the logarithm cancels out in the ratio.
		if slices.Contains(relevant, item) {
			gain += discount
		}
		if i < len(relevant) {
			ideal += discount
		}
	}
	return gain / ideal
}
