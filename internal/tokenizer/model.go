package tokenizer

import (
	"encoding/json"
	"fmt"
	"slices"
	"sort"
	"strings"
)

// none is a placeholder id for a token that is not in the vocabulary.
const none = -1

// piece is one token of a word, with the byte range [start, end) that it covers in the word.
type piece struct {
	id         int32
	start, end int
}

// model is a tokenization algorithm, such as BPE. It splits a word into tokens, and appends them to the given slice. It
// is safe for concurrent use.
type model func(pieces []piece, word string) []piece

type modelSpec struct {
	Type         string
	Vocab        json.RawMessage
	Merges       []mergeSpec
	UnkToken     *string `json:"unk_token"`
	UnkID        *int32  `json:"unk_id"`
	Prefix       *string `json:"continuing_subword_prefix"`
	Suffix       string  `json:"end_of_word_suffix"`
	MaxChars     *int    `json:"max_input_chars_per_word"`
	Dropout      float64
	FuseUnk      bool `json:"fuse_unk"`
	ByteFallback bool `json:"byte_fallback"`
	IgnoreMerges bool `json:"ignore_merges"`
}

// kind returns the type of the model, such as "BPE". Older files do not state the type, so it is then inferred from the
// other fields.
func (m *modelSpec) kind() string {
	switch {
	case m.Type != "":
		return m.Type
	case m.Merges != nil:
		return "BPE"
	case m.MaxChars != nil:
		return "WordPiece"
	case len(m.Vocab) > 0 && m.Vocab[0] == '[':
		return "Unigram"
	}
	return "WordLevel"
}

// build returns the tokenization model and its vocabulary. It also fills the given map with the token for each id.
func (m *modelSpec) build(tokens map[int32]string) (model, vocabulary, error) {
	build := newBPE
	switch m.kind() {
	case "BPE":
	case "WordPiece":
		build = newWordPiece
	case "Unigram":
		return newUnigram(m, tokens)
	default:
		return nil, nil, fmt.Errorf("the tokenizer model %q is not supported", m.kind())
	}
	var vocab vocabulary
	if err := json.Unmarshal(m.Vocab, &vocab); err != nil {
		return nil, nil, fmt.Errorf("vocab: %w", err)
	}
	for token, id := range vocab {
		// If several tokens share an id, pick one deterministically instead of depending on map order.
		tokens[id] = max(tokens[id], token)
	}
	model, err := build(m, vocab)
	return model, vocab, err
}

// vocabulary maps tokens to their ids.
type vocabulary map[string]int32

func (v vocabulary) id(token string) int32 {
	if id, ok := v[token]; ok {
		return id
	}
	return none
}

// byteTokens holds the ids of the tokens <0x00> to <0xFF>. Byte fallback uses them to encode text that is not in the
// vocabulary.
type byteTokens []int32

// newByteTokens looks up the ids of the tokens <0x00> to <0xFF>. It returns nil if the model has no byte fallback.
func newByteTokens(m *modelSpec, vocab vocabulary) (ids byteTokens) {
	for b := 0; m.ByteFallback && b < 256; b++ {
		ids = append(ids, vocab.id(fmt.Sprintf("<0x%02X>", b)))
	}
	return ids
}

// spell appends a byte token for each byte of word[start:end]. If any of the bytes has no token, it appends nothing and
// returns false.
func (ids byteTokens) spell(pieces []piece, word string, start, end int) ([]piece, bool) {
	before := len(pieces)
	for i := start; i < end; i++ {
		if ids == nil || ids[word[i]] == none {
			return pieces[:before], false
		}
		pieces = append(pieces, piece{ids[word[i]], i, i + 1})
	}
	return pieces, true
}

// prefixIndex finds the tokens that are prefixes of a string. It uses binary search in the sorted list of tokens.
type prefixIndex struct {
	entries []indexEntry
	// first locates the tokens in the sorted list by their first byte. The tokens that start with the byte b are
	// entries[first[b]:first[b+1]].
	first [257]int
}

type indexEntry struct {
	token string
	id    int32
}

func newPrefixIndex(vocab vocabulary) *prefixIndex {
	x := &prefixIndex{entries: make([]indexEntry, 0, len(vocab))}
	for token, id := range vocab {
		if token != "" {
			x.entries = append(x.entries, indexEntry{token, id})
		}
	}
	slices.SortFunc(x.entries, func(a, b indexEntry) int { return strings.Compare(a.token, b.token) })
	for b := range x.first {
		x.first[b] = sort.Search(len(x.entries), func(i int) bool { return int(x.entries[i].token[0]) >= b })
	}
	return x
}

// prefixes invokes the callback for each token that is a prefix of s, shortest first. s must not be empty.
func (x *prefixIndex) prefixes(s string, found func(id int32, length int)) {
	// In each iteration, entries holds the tokens that start with s[:n].
	entries := x.entries[x.first[s[0]]:x.first[int(s[0])+1]]
	for n := 1; len(entries) > 0; n++ {
		if len(entries[0].token) == n {
			found(entries[0].id, n)
			entries = entries[1:]
		}
		if n == len(s) {
			return
		}
		entries = entries[sort.Search(len(entries), func(i int) bool { return entries[i].token[n] >= s[n] }):]
		entries = entries[:sort.Search(len(entries), func(i int) bool { return entries[i].token[n] > s[n] })]
	}
}

// longest returns the id and the length of the longest token that is a prefix of s. The length is 0 if there is no such
// token.
func (x *prefixIndex) longest(s string) (id int32, length int) {
	x.prefixes(s, func(i int32, n int) { id, length = i, n })
	return id, length
}
