package tagged

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
)

// word holds the tokens of one word, and the word's index in its sentence. Words without tokens are not represented.
type word struct {
	index  int
	tokens []int32
}

// windows splits a tokenized sentence into windows with at most the given number of tokens. The first two arguments are
// the results of the tokenizer's EncodeWords. The callback reports whether a word continues the entity of the previous
// word.
//
// Consecutive windows overlap by up to a quarter, so that words have context on both sides. Each word is predicted in
// only one window. The next window takes over near the middle of the overlap and, if possible, not inside an entity.
func windows(ids []int32, origins []int, length int, continues func(word int) bool) (all []core.Window) {
	first := slices.IndexFunc(origins, func(w int) bool { return w >= 0 })
	if first < 0 {
		return nil
	}
	last := len(ids)
	for origins[last-1] < 0 {
		last--
	}
	// Every window repeats the special tokens at both ends of the sentence. capacity is the number of tokens that
	// remain for words.
	capacity := max(length-first-(len(ids)-last), 1)
	words := groupTokens(ids[first:last], origins[first:last], capacity)
	// The window begins at words[start], and predicts the words in words[from:to].
	for start, from := 0, 0; from < len(words); {
		end := start
		for n := 0; end < len(words) && n+len(words[end].tokens) <= capacity; end++ {
			n += len(words[end].tokens)
		}
		next, to := end, end
		if end < len(words) {
			next, to = handOver(words, from, end, capacity, continues)
		}
		w := core.Window{Tokens: slices.Clone(ids[:first]), Words: slices.Clone(origins[:first])}
		for i := start; i < end; i++ {
			at := len(w.Tokens)
			w.Tokens, w.Words = append(w.Tokens, words[i].tokens...), append(w.Words, slices.Repeat([]int{-1}, len(words[i].tokens))...)
			if from <= i && i < to {
				w.Words[at] = words[i].index
			}
		}
		w.Tokens, w.Words = append(w.Tokens, ids[last:]...), append(w.Words, origins[last:]...)
		all, start, from = append(all, w), next, to
	}
	return all
}

// groupTokens groups tokens by the word that they belong to. If a word has more tokens than the given capacity of a
// window, the excess tokens at its end are dropped.
func groupTokens(ids []int32, origins []int, capacity int) (words []word) {
	for i := 0; i < len(ids); {
		end := i + 1
		for end < len(ids) && origins[end] == origins[i] {
			end++
		}
		words, i = append(words, word{origins[i], ids[i:min(end, i+capacity)]}), end
	}
	return words
}

// handOver chooses where the next window of a long sentence begins. The current window ends before words[end], and
// predicts the words starting at words[from].
//
// It returns the index of the next window's first word, and the index of the first word that the next window predicts.
// That window is guaranteed to fit words[end].
func handOver(words []word, from, end, capacity int, continues func(word int) bool) (start, first int) {
	start = end
	for left := min(capacity/4, capacity-len(words[end].tokens)); start > from+1 && len(words[start-1].tokens) <= left; start-- {
		left -= len(words[start-1].tokens)
	}
	middle := (start + end + 1) / 2
	for distance := range end - start + 1 {
		for _, at := range []int{middle + distance, middle - distance} {
			if start <= at && at <= end && !continues(words[at].index) {
				return start, at
			}
		}
	}
	return start, middle
}
