package language

import (
	"strings"
	"unicode"
)

// chrF (Popović 2015) is the F-score of character n-grams. It has the defaults of sacrebleu: n up to 6, recall
// weighted by β = 2, no word n-grams, white space removed, case kept, and counts summed over the corpus.
const (
	chrfOrders = 6
	// chrfCounts is the number of counters that chrF needs. For each n, it counts the n-grams in the answers, the
	// n-grams in the references, and the matches.
	chrfCounts = 3 * chrfOrders
)

// addChrF adds the n-gram counts of one answer and its reference to counts.
func addChrF(counts []int32, answer, reference string) {
	a, r := withoutSpace(answer), withoutSpace(reference)
	for n := 1; n <= min(chrfOrders, len(r)); n++ {
		c, left := counts[3*(n-1):], map[string]int{}
		for i := n; i <= len(r); i++ {
			left[string(r[i-n:i])]++
			c[1]++
		}
		for i := n; i <= len(a); i++ {
			c[0]++
			if gram := string(a[i-n : i]); left[gram] > 0 {
				left[gram]--
				c[2]++
			}
		}
	}
}

// withoutSpace removes what Python's str.split takes for white space.
func withoutSpace(text string) []rune {
	return []rune(strings.Join(strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || r >= 0x1c && r <= 0x1f }), ""))
}

// chrF computes the chrF score, from 0 to 100, from the accumulated n-gram counts.
func chrF(counts []int32) float64 {
	var precision, recall, orders float64
	for c := counts[:chrfCounts]; len(c) > 0; c = c[3:] {
		if c[0] > 0 && c[1] > 0 {
			precision, recall, orders = precision+float64(c[2])/float64(c[0]), recall+float64(c[2])/float64(c[1]), orders+1
		}
	}
	if precision == 0 {
		return 0
	}
	precision, recall = precision/orders, recall/orders
	return 500 * precision * recall / (float64(4*precision) + recall)
}
