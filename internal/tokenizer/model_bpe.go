package tokenizer

import (
	"container/heap"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"unicode/utf8"
)

// BPE caches the tokens of the first maxCachedWords distinct words that it sees. Words longer than maxCachedBytes are
// not cached.
const (
	maxCachedWords = 1 << 16
	maxCachedBytes = 64
)

// mergeSpec is one BPE merge in tokenizer.json. It is a pair of tokens, written either as "a b" or as ["a", "b"].
type mergeSpec [2]string

func (m *mergeSpec) UnmarshalJSON(data []byte) error {
	if data[0] == '[' {
		return json.Unmarshal(data, (*[2]string)(m))
	}
	var line string
	err := json.Unmarshal(data, &line)
	m[0], m[1], _ = strings.Cut(line, " ")
	return err
}

// merge is a BPE rule that replaces a pair of tokens with a single token. It holds the rule's rank and the id of the
// resulting token. Rules with lower ranks are applied first.
type merge struct{ rank, id int32 }

// bpe is byte-pair encoding: a word starts as single runes, and neighbours are merged by rank.
type bpe struct {
	vocab                 vocabulary
	merges                map[[2]int32]merge
	prefix, suffix        string
	unk                   int32
	fuseUnk, ignoreMerges bool
	bytes                 byteTokens

	mu    sync.RWMutex
	cache map[string][]piece
}

func newBPE(m *modelSpec, vocab vocabulary) (model, error) {
	if m.Dropout != 0 {
		return nil, errors.New("BPE dropout is not supported; set \"dropout\" to null in the file's \"model\" section")
	}
	b := &bpe{
		vocab: vocab, merges: make(map[[2]int32]merge, len(m.Merges)), prefix: valueOr(m.Prefix, ""), suffix: m.Suffix,
		unk: none, fuseUnk: m.FuseUnk, ignoreMerges: m.IgnoreMerges, bytes: newByteTokens(m, vocab), cache: map[string][]piece{},
	}
	if m.UnkToken != nil {
		b.unk = vocab.id(*m.UnkToken)
	}
	for rank, pair := range m.Merges {
		left, right, both := vocab.id(pair[0]), vocab.id(pair[1]), vocab.id(pair[0]+strings.TrimPrefix(pair[1], b.prefix))
		if left == none || right == none || both == none {
			return nil, fmt.Errorf("the BPE merge of %q and %q needs a token that is not in the vocabulary, so the file is inconsistent; download it again", pair[0], pair[1])
		}
		b.merges[[2]int32{left, right}] = merge{int32(rank), both}
	}
	return b.tokenize, nil
}

func (b *bpe) tokenize(pieces []piece, word string) []piece {
	if b.ignoreMerges {
		if id, ok := b.vocab[word]; ok {
			return append(pieces, piece{id, 0, len(word)})
		}
	}
	b.mu.RLock()
	merged, cached := b.cache[word]
	cacheHasSpace := len(b.cache) < maxCachedWords
	b.mu.RUnlock()
	if !cached {
		merged = b.merge(b.symbols(word))
		if cacheHasSpace && len(word) <= maxCachedBytes {
			b.mu.Lock()
			b.cache[strings.Clone(word)] = merged
			b.mu.Unlock()
		}
	}
	return append(pieces, merged...)
}

// symbols splits a word into its initial tokens for BPE, one per rune. A rune that is not in the vocabulary becomes
// byte tokens or the unknown token. If the model has neither, the rune is dropped.
func (b *bpe) symbols(word string) []piece {
	symbols := make([]piece, 0, len(word))
	afterUnknown := false
	for start, r := range word {
		end := start + utf8.RuneLen(r)
		token := word[start:end]
		if start > 0 {
			token = b.prefix + token
		}
		if end == len(word) {
			token += b.suffix
		}
		id, known := b.vocab[token]
		if known {
			symbols = append(symbols, piece{id, start, end})
		} else {
			symbols, known = b.bytes.spell(symbols, word, start, end)
		}
		switch {
		case known || b.unk == none:
		case afterUnknown && b.fuseUnk:
			symbols[len(symbols)-1].end = end
		default:
			symbols = append(symbols, piece{b.unk, start, end})
		}
		afterUnknown = !known
	}
	return symbols
}

// merge applies the BPE merges to the given tokens, starting with the lowest rank and breaking ties from the left. The
// tokens form a linked list. When a pair is merged, its right token is unlinked, and its id is set to the placeholder
// [none].
func (b *bpe) merge(symbols []piece) []piece {
	n := len(symbols)
	previous, next := make([]int, n+1), make([]int, n)
	for i := range n {
		previous[i], next[i] = i-1, i+1
	}
	rule := func(left int) (merge, bool) {
		if left < 0 || next[left] == n {
			return merge{}, false
		}
		m, ok := b.merges[[2]int32{symbols[left].id, symbols[next[left]].id}]
		return m, ok
	}
	var queue candidates
	offer := func(left int) {
		if m, ok := rule(left); ok {
			heap.Push(&queue, candidate{m, left})
		}
	}
	for i := range n {
		offer(i)
	}
	for len(queue) > 0 {
		c := heap.Pop(&queue).(candidate)
		if m, ok := rule(c.left); !ok || m.id != c.id {
			continue // The entry is stale, because one of its symbols has been merged since.
		}
		right := next[c.left]
		symbols[c.left].id, symbols[c.left].end, symbols[right].id = c.id, symbols[right].end, none
		next[c.left], previous[next[right]] = next[right], c.left
		offer(previous[c.left])
		offer(c.left)
	}
	var merged []piece
	for i := 0; i < n; i = next[i] {
		merged = append(merged, symbols[i])
	}
	return merged
}

type candidate struct {
	merge
	left int
}

// candidates is a min-heap of possible merges, ordered by rank and then by position.
type candidates []candidate

func (q candidates) Len() int      { return len(q) }
func (q candidates) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *candidates) Push(c any)   { *q = append(*q, c.(candidate)) }

func (q candidates) Less(i, j int) bool {
	return q[i].rank < q[j].rank || q[i].rank == q[j].rank && q[i].left < q[j].left
}

func (q *candidates) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}
