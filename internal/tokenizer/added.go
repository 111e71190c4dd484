package tokenizer

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// addedToken is a token, such as [MASK], that is extracted from the text as a whole before the rest is split into
// tokens.
type addedToken struct {
	ID             int32
	Content        string
	SingleWord     bool `json:"single_word"` // never matches inside a word
	LStrip, RStrip bool // also consumes whitespace on its left or right
	Normalized     bool // is matched after the text has been normalized
	Special        bool // is omitted when Decode skips special tokens
}

// splitAdded splits a text at added tokens such as [MASK], preferring the leftmost and then the longest match. The
// first argument lists the tokens to look for. The first callback receives each added token that is found, and the
// second receives each stretch of other text.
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

// restartOffset returns the last offset in s from which tokenization can safely be restarted. That is the start of an
// added token, or 0 if there is no suitable one.
//
// Appending text to s does not change the tokens before the offset. Tokenizing only the text from the offset onward
// gives the same tokens that this text has within s.
func (t *Tokenizer) restartOffset(s string) (at int) {
	// Only consider matches that start far enough from the end of s. A match closer to the end could still change when
	// text is appended to s.
	last := len(s) - t.longestAdded - utf8.UTFMax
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
