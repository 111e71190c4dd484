package tokenizer

import (
	"unicode"
	"unicode/utf8"
)

// EncodeWords tokenizes a text that is already split into words, like is_split_into_words in transformers. For each
// token, origins holds the index of its word, or -1 if the post-processor added the token. A word may produce no
// tokens. A byte-level tokenizer puts a space before each word, as with add_prefix_space.
func (t *Tokenizer) EncodeWords(words []string) (ids []int32, origins []int) {
	for _, s := range t.layout[0] {
		if s.sequence == none {
			ids, origins = append(ids, s.id), append(origins, -1)
			continue
		}
		for i, word := range words {
			for _, token := range t.tokenizeBy(t.preTokenizeWord, word) {
				ids, origins = append(ids, token.id), append(origins, i)
			}
		}
	}
	return ids, origins
}

// forWords returns the pre-tokenizer to use for input that is already split into words. A ByteLevel pre-tokenizer then
// always adds a space before each word.
func (p *preTokenizerSpec) forWords() *preTokenizerSpec {
	if p == nil || p.Type != "ByteLevel" {
		return p
	}
	spaced := *p
	spaced.AddPrefixSpace = nil // nil selects the default, which is true
	return &spaced
}

// SplitWords returns the byte ranges of the words in a text, following BERT's rules. Words are separated by white
// space, and each punctuation mark and each Chinese character is a word by itself.
func SplitWords(text string) (words []Span) {
	inWord := false
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRuneInString(text[i:])
		space, alone := unicode.IsSpace(r), isPunctuation(r) || isChinese(r)
		switch {
		case space:
		case inWord && !alone:
			words[len(words)-1].End += n
		default:
			words = append(words, Span{i, i + n})
		}
		inWord, i = !space && !alone, i+n
	}
	return words
}
