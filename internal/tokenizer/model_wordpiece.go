package tokenizer

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// newWordPiece returns BERT's WordPiece model, which greedily takes the longest matching token at each position of a
// word. If no token matches at some position, the whole word becomes the unknown token.
func newWordPiece(m *modelSpec, vocab vocabulary) (model, error) {
	unkToken, maxChars := valueOr(m.UnkToken, "[UNK]"), valueOr(m.MaxChars, 100)
	unk := vocab.id(unkToken)
	if unk == none {
		return nil, fmt.Errorf("the unk_token %q is not in the vocabulary", unkToken)
	}
	continuations := vocabulary{}
	for token, id := range vocab {
		if rest, ok := strings.CutPrefix(token, valueOr(m.Prefix, "##")); ok {
			continuations[rest] = id
		}
	}
	first, later := newPrefixIndex(vocab), newPrefixIndex(continuations)
	return func(pieces []piece, word string) []piece {
		unknown := piece{unk, 0, len(word)}
		if utf8.RuneCountInString(word) > maxChars {
			return append(pieces, unknown)
		}
		before := len(pieces)
		for i, index := 0, first; i < len(word); index = later {
			id, n := index.longest(word[i:])
			if n == 0 {
				return append(pieces[:before], unknown)
			}
			pieces = append(pieces, piece{id, i, i + n})
			i += n
		}
		return pieces
	}, nil
}
