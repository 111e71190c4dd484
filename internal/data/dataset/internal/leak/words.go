package leak

import (
	"slices"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// revealingWord returns a word from a text column that reveals the target, or "" if the text does not leak it. The text
// leaks the target if every class, or every class but one, has a word that occurs in its rows and in no others.
func revealingWord(pairs []pair) string {
	sizes, _ := countTargets(pairs)
	if len(sizes) > fewClasses {
		return ""
	}

	type use struct {
		word  string
		class uint64
	}
	inAll, inClass := map[string]int{}, map[use]int{}
	for _, p := range pairs {
		for _, word := range p.x.words() {
			inAll[word]++
			inClass[use{word, p.y.Print}]++
		}
	}

	var words []string
	revealed := map[uint64]bool{}
	for u, rows := range inClass {
		size := sizes[u.class]
		if isConclusive(size-rows+inAll[u.word]-rows, len(pairs), min(size, len(pairs)-size)) {
			words = append(words, u.word)
			revealed[u.class] = true
		}
	}
	if len(revealed) < max(len(sizes)-1, 1) {
		return ""
	}
	return slices.Min(words)
}

// words returns the distinct words of a text cell, in lower case.
func (c Cell) words() []string {
	if c.text == nil {
		return nil
	}
	words := strings.FieldsFunc(unicode15.ToLower(*c.text), func(r rune) bool { return !unicode.In(r, unicode15.L, unicode15.M, unicode15.N) })
	slices.Sort(words)
	return slices.Compact(words)
}
