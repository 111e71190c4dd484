package language

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

// This file finds the tokens with which the records of a split begin, such as a system prompt. Training can compute
// them once per step instead of once per record (see nn.Spec.Prefix).

const (
	// maxPrefix is the largest number of tokens in a prefix. It bounds the memory of the sample, and the size of the
	// job file that lists the tokens.
	maxPrefix = 8192
	// usualBatch is the number of records in a step that the search assumes. The real one is chosen later.
	usualBatch = 8
	// tokenBytes is the size of a token in a sampled prompt.
	tokenBytes = 4
)

// prompts is a sample of the records' beginnings, each up to the first position that has a loss.
type prompts struct {
	drawn   sample
	encoded []byte // encoded is reused for each prompt.
}

// add offers the record with the given number to the sample. mask has a 1 for each position with a loss.
func (p *prompts) add(number int64, ids []int32, mask []byte) {
	p.encoded = p.encoded[:0]
	for _, id := range ids[:min(max(bytes.IndexByte(mask, 1), 0), maxPrefix)] {
		p.encoded = binary.BigEndian.AppendUint32(p.encoded, uint32(id))
	}
	p.drawn.offer(number, p.encoded)
}

// bestPrefix returns the prefix that saves the most tokens in a step. A step computes the prefix once, and saves it for
// each record that begins with it, so a longer prefix may be worse if fewer records have it. The result has no tokens
// if no prefix saves any.
func (p *prompts) bestPrefix() (best finding.Prefix) {
	var sorted [][]byte
	for _, s := range p.drawn {
		sorted = append(sorted, s.record)
	}
	slices.SortFunc(sorted, bytes.Compare)

	// In sorted order, the prompts with a given prefix are adjacent. What a run of prompts has in common is the least
	// that any two neighbors in it have in common.
	common := make([]int, len(sorted))
	for i := 1; i < len(sorted); i++ {
		common[i] = commonTokens(sorted[i-1], sorted[i])
	}
	var text []byte
	mostSaved := 0
	for first, prompt := range sorted {
		length := maxPrefix
		for last := first + 1; last < len(sorted) && common[last] > 0; last++ {
			length = min(length, common[last])
			records := last - first + 1
			if saved := length * (usualBatch*records - len(sorted)); saved > mostSaved {
				mostSaved, text = saved, prompt[:length*tokenBytes]
				best.Fraction = float64(records) / float64(len(sorted))
			}
		}
	}

	for token := range slices.Chunk(text, tokenBytes) {
		best.Tokens = append(best.Tokens, int32(binary.BigEndian.Uint32(token)))
	}
	return best
}

// commonTokens returns the number of leading tokens in which two sampled prompts agree.
func commonTokens(a, b []byte) int {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n / tokenBytes
}
