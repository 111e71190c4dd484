package tokenizer

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"
)

// unkPenalty is subtracted from the score of the rarest token to get the score of an unknown rune, as in SentencePiece.
const unkPenalty = 10

// unigram is SentencePiece's Unigram model. It uses the Viterbi algorithm to split a word into the tokens with the
// highest sum of log probabilities.
type unigram struct {
	index    *prefixIndex
	scores   []float64
	unk      int32
	unkScore float64
	bytes    byteTokens
}

func newUnigram(m *modelSpec, tokens map[int32]string) (model, vocabulary, error) {
	var entries [][2]any
	if err := json.Unmarshal(m.Vocab, &entries); err != nil {
		return nil, nil, fmt.Errorf("vocab: %w", err)
	}
	u := &unigram{unk: valueOr(m.UnkID, none), scores: make([]float64, len(entries))}
	if u.unk < 0 || int(u.unk) >= len(entries) {
		return nil, nil, errors.New("the Unigram tokenizer has no valid unk_id (the id of the unknown token), which lockstep needs")
	}
	vocab := make(vocabulary, len(entries))
	for id, entry := range entries {
		token, isString := entry[0].(string)
		score, isNumber := entry[1].(float64)
		if !isString || !isNumber {
			return nil, nil, fmt.Errorf("vocab: entry %d is not a pair of a token and its score", id)
		}
		// A token may be listed under several ids. All of them can be decoded, and encoding uses the last one.
		vocab[token], tokens[int32(id)], u.scores[id] = int32(id), token, score
	}
	u.index, u.unkScore, u.bytes = newPrefixIndex(vocab), slices.Min(u.scores)-unkPenalty, newByteTokens(m, vocab)
	return u.tokenize, vocab, nil
}

func (u *unigram) tokenize(pieces []piece, word string) []piece {
	for _, p := range u.viterbi(word) {
		spelled := false
		if p.id == u.unk {
			pieces, spelled = u.bytes.spell(pieces, word, p.start, p.end)
		}
		if !spelled {
			pieces = append(pieces, p)
		}
	}
	return pieces
}

// viterbi returns the most probable tokenization of a word. Adjacent unknown runes are combined into one unknown token.
func (u *unigram) viterbi(word string) []piece {
	type path struct {
		last  piece
		score float64
	}
	best := make([]path, len(word)+1) // best[i] is the best tokenization of word[:i]
	for start, r := range word {
		offer := func(id int32, length int, score float64) {
			score += best[start].score
			if to := &best[start+length]; to.last.end == 0 || score > to.score {
				*to = path{piece{id, start, start + length}, score}
			}
		}
		size, known := utf8.RuneLen(r), false
		u.index.prefixes(word[start:], func(id int32, length int) {
			offer(id, length, u.scores[id])
			known = known || length == size
		})
		if !known {
			offer(u.unk, size, u.unkScore)
		}
	}
	var pieces []piece
	for end := len(word); end > 0; end = best[end].last.start {
		p := best[end].last
		if n := len(pieces); n > 0 && p.id == u.unk && pieces[n-1].id == u.unk {
			pieces[n-1].start = p.start
		} else {
			pieces = append(pieces, p)
		}
	}
	slices.Reverse(pieces)
	return pieces
}
