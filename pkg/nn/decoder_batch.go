package nn

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/exec"
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

const (
	// maxTexts is the largest number of texts that DecodeAll generates at once. It is large enough to amortize the cost
	// of reading the weights.
	maxTexts = 64
	// maxPositions is the largest number of tokens that DecodeAll processes in one forward pass.
	maxPositions = 128
	// spareTokens is the largest number of extra tokens for which a KV cache gets capacity each time it grows. Caches
	// grow gradually because most answers end long before their limit.
	spareTokens = 64
)

// Prompt is a text for DecodeAll to continue. It must have at least one token. Limit is the largest number of tokens to
// generate, and must be at least 1.
type Prompt struct {
	Tokens []int32
	Limit  int
}

// DecodeAll continues each prompt with greedy decoding, and returns the new tokens of each. A text ends when it reaches
// its Prompt.Limit or one of the given end tokens, which is included in the result. The tokens are the same as a
// Decoder would choose. The model must be accepted by Plan.NewKVCache.
//
// DecodeAll uses continuous batching: each forward pass computes the next token of every active text, and fills the
// remaining positions with tokens of prompts. A prefix that all prompts share is processed only once. The argument
// memory limits the total size of the KV caches in bytes, except that two caches are always allowed.
func DecodeAll(ctx context.Context, eng *tensor.Engine, params *Parameters, prompts []Prompt, ends []int32, memory float64) ([][]int32, error) {
	if len(prompts) == 0 {
		return nil, nil
	}
	b, err := newBatchDecoder(eng, params, prompts)
	if err != nil {
		return nil, err
	}
	for chunk := range slices.Chunk(sharedPrefix(prompts), exec.PrefillChunk) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		b.exec.ExtendAll([]exec.Part{{Cache: b.prefix, Tokens: chunk}})
	}
	room := int(max(min(memory/b.plan.cacheBytes()-1, maxTexts), 1))
	for next := 0; err == nil && (next < len(prompts) || len(b.texts) > 0); {
		for ; next < len(prompts) && len(b.texts) < room; next++ {
			b.texts = append(b.texts, openText{number: next, limit: prompts[next].Limit, cache: b.prefix, unread: prompts[next].Tokens[b.prefix.Length:]})
		}
		err = ctx.Err()
		if err == nil {
			err = b.pass(ends)
		}
	}
	return b.results, err
}

// sharedPrefix returns the longest common prefix of all prompts that leaves at least one more token in each of them.
func sharedPrefix(prompts []Prompt) []int32 {
	prefix := prompts[0].Tokens
	for _, p := range prompts {
		n := 0
		for n < min(len(prefix), len(p.Tokens)-1) && prefix[n] == p.Tokens[n] {
			n++
		}
		prefix = prefix[:n]
	}
	return prefix
}

// batchDecoder holds the state of DecodeAll.
type batchDecoder struct {
	plan    *Plan
	exec    *exec.Executor
	sampler exec.Sampler
	prefix  *exec.KVCache
	texts   []openText // the texts that are being generated, oldest first
	parts   []exec.Part
	results [][]int32
}

// openText is a text that DecodeAll is still generating.
type openText struct {
	number, limit int
	// cache is the text's KV cache. It starts out as the cache of the prefix that all prompts share, and is later
	// replaced by a private copy.
	cache    *exec.KVCache
	capacity int // capacity is the number of tokens that the text's private KV cache can hold.
	unread   []int32
}

func newBatchDecoder(eng *tensor.Engine, params *Parameters, prompts []Prompt) (*batchDecoder, error) {
	length := 0
	for _, p := range prompts {
		if len(p.Tokens) == 0 || p.Limit < 1 {
			return nil, errNoRoom
		}
		if token, ok := graph.Outside(p.Tokens, params.of.g.Features[0].Tokens); ok {
			return nil, fmt.Errorf("nn: token %d is outside the vocabulary of %d tokens", token, params.of.g.Features[0].Tokens)
		}
		length = max(length, len(p.Tokens)+p.Limit-1)
	}
	params, err := params.WithLength(length)
	if err != nil {
		return nil, err
	}
	prefix, err := exec.NewKVCache(params.of.g)
	if err != nil {
		return nil, err
	}
	e, err := executorOf(eng, params, exec.Workspace{Arena: new(tensor.Arena), Chunk: min(length, maxPositions)}, 1, 1)
	if err != nil {
		return nil, err
	}
	return &batchDecoder{plan: params.of, exec: e.run, sampler: exec.NewSampler(params.of.g, Choice{}, nil), prefix: prefix, results: make([][]int32, len(prompts))}, nil
}

// pass runs one forward pass over as many unread tokens as fit. It then chooses the next token for each text that has
// been read completely, and removes the texts that have ended.
func (b *batchDecoder) pass(ends []int32) error {
	b.parts = b.parts[:0]
	for i, room := 0, b.exec.Mem.Chunk; i < len(b.texts) && room > 0; i++ {
		t := &b.texts[i]
		if needed := t.cache.Length + len(t.unread); needed > t.capacity {
			t.capacity = needed + min(spareTokens, t.limit-len(b.results[t.number])-1)
			t.cache = t.cache.Resized(t.capacity)
		}
		n := min(len(t.unread), room, exec.PrefillChunk)
		b.parts = append(b.parts, exec.Part{Cache: t.cache, Tokens: t.unread[:n], Last: n == len(t.unread)})
		t.unread, room = t.unread[n:], room-n
	}
	b.exec.ExtendAll(b.parts)
	for i, part := range b.parts {
		if !part.Last {
			continue
		}
		token, err := b.sampler.Choose(part.Output)
		if err != nil {
			return err
		}
		t := &b.texts[i]
		result := append(b.results[t.number], token)
		b.results[t.number] = result
		if len(result) < t.limit && !slices.Contains(ends, token) {
			t.unread = result[len(result)-1:]
		}
	}
	b.texts = slices.DeleteFunc(b.texts, func(t openText) bool { return len(t.unread) == 0 })
	return nil
}
