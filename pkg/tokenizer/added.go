package tokenizer

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// addedToken is a token that is cut out of the text before the model sees it.
type addedToken struct {
	ID             int32
	Content        string
	SingleWord     bool `json:"single_word"` // it does not match inside a word
	LStrip, RStrip bool // it absorbs the whitespace on that side
	Normalized     bool // it is matched in normalized text
	Special        bool // Decode can skip it
}

// splitAdded reports the added tokens of index in t, leftmost and longest first, and the text between them.
func (t *Tokenizer) splitAdded(index *prefixIndex, in text, token func(int32, Span), between func(text)) {
	done := 0
	for i := 0; i < len(in.s); {
		id, n := index.longest(in.s[i:])
		start, end := i, i+n
		i += max(n, 1)
		if n == 0 {
			continue
		}
		added := t.added[id]
		if added.SingleWord && touchesWord(in.s[:start], in.s[end:]) {
			continue
		}
		if added.LStrip {
			start = done + len(strings.TrimRightFunc(in.s[done:start], unicode.IsSpace))
		}
		if added.RStrip {
			end += run(in.s[end:], unicode.IsSpace)
		}
		if done < start {
			between(in.slice(done, start))
		}
		token(id, in.span(start, end))
		done, i = end, end
	}
	if done < len(in.s) {
		between(in.slice(done, len(in.s)))
	}
}

// settled returns where an added token begins in s, or 0. However s continues, the text from there on has the
// same tokens by itself as within s, and the tokens before it stay the same.
func (t *Tokenizer) settled(s string) (at int) {
	last := len(s) - t.longestAdded - utf8.UTFMax // whether a token matches before it does not depend on what follows s
	t.splitAdded(t.rawAdded, newText(s), func(id int32, from Span) {
		if from.Start <= last && strings.HasPrefix(s[from.Start:], t.added[id].Content) {
			at = from.Start
		}
	}, func(text) {})
	return at
}

func touchesWord(before, after string) bool {
	last, _ := utf8.DecodeLastRuneInString(before)
	first, _ := utf8.DecodeRuneInString(after)
	return isWord(last) || isWord(first)
}
