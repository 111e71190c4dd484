//go:build linux

package main

import (
	"bufio"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/bench/tokenizers"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

const (
	distinctWords = 100_000
	tokensPerPart = 25_000_000
)

const textJob = `data: {format: language, train: %q, length: 256}
model: [pretrained: {model: ./model, mode: full}]
global_batch: 4
`

// prose makes sentences of random words, whose frequencies follow Zipf's law.
type prose struct {
	words  []string
	length []int64 // length holds the number of tokens in each word.
	draws  []int32 // draws is a sampling table of word indexes, in which frequent words occur more often.
	random *rand.Rand

	tokens, bytes int64 // These count the tokens and bytes generated so far.
}

// newProse builds a vocabulary. The frequent words are tokens of the tokenizer t, and each rare word is a concatenation
// of two frequent ones.
func newProse(t *tokenizer.Tokenizer) *prose {
	p := &prose{random: rand.New(rand.NewPCG(1, 2)), draws: make([]int32, 1<<20)}
	for id := range int32(t.VocabSize()) {
		if word := t.Decode([]int32{id}, false); len(word) > 1 && strings.TrimRight(word, "abcdefghijklmnopqrstuvwxyz") == " " {
			p.words = append(p.words, word)
		}
	}
	for frequent := len(p.words); len(p.words) < distinctWords; {
		p.words = append(p.words, p.words[p.random.IntN(frequent)]+p.words[p.random.IntN(frequent/20)][1:])
	}

	for _, word := range p.words {
		p.length = append(p.length, int64(len(t.Encode(word, tokenizer.Options{NoSpecialTokens: true}).IDs)))
	}
	for i := range p.draws {
		p.draws[i] = int32(math.Pow(distinctWords, float64(i)/float64(len(p.draws)))) - 1
	}
	return p
}

// appendDocument appends a random document of about 700 tokens to text.
func (p *prose) appendDocument(text []byte, newline string) []byte {
	for range 1 + p.random.IntN(60) {
		for range 20 {
			word := p.draws[p.random.IntN(len(p.draws))]
			text = append(text, p.words[word]...)
			p.tokens += p.length[word]
		}
		text = append(append(text, '.'), newline...)
		p.tokens += 2
	}
	return text
}

func (s settings) writeText(ctx context.Context, dir string) (dataset, error) {
	t, err := writeModel(ctx, filepath.Join(dir, "model"))
	if err != nil {
		return dataset{}, err
	}
	p, total := newProse(t), int64(s.millions*1e6)
	train, perFile := "data/train-*.jsonl", int64(tokensPerPart)
	if s.layout == "one" {
		train, perFile = "data/train.txt", total
	}

	for part := 0; p.tokens < total && err == nil; part++ {
		path := filepath.Join(dir, strings.Replace(train, "*", fmt.Sprintf("%05d", part), 1))
		err = writeFile(ctx, path, func(w *bufio.Writer) (err error) {
			var text []byte
			for end := min(p.tokens+perFile, total); p.tokens < end && err == nil; p.bytes += int64(len(text)) {
				if s.layout == "one" {
					text = p.appendDocument(text[:0], "\n")
				} else {
					text = append(p.appendDocument(append(text[:0], `{"text": "`...), `\n`), "\"}\n"...)
				}
				_, err = w.Write(text)
			}
			return err
		})
	}
	return dataset{fmt.Sprintf("%g million tokens, %.2f GB", s.millions, float64(p.bytes)/1e9), fmt.Sprintf(textJob, train), p.bytes}, err
}

// writeModel writes a tiny Llama with the tokenizer of GPT-2.
func writeModel(ctx context.Context, dir string) (*tokenizer.Tokenizer, error) {
	t, err := tokenizers.Load(ctx, "distilbert/distilgpt2")
	if err != nil {
		return nil, err
	}

	model := randommodel.Llama{Vocabulary: t.VocabSize(), Width: 8, Inner: 16, Layers: 1, Heads: 1, KVHeads: 1, Tied: true}
	if err := model.Write(dir); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(dir, "tokenizer.json"), []byte(t.Files()["tokenizer.json"]), 0o644); err != nil {
		return nil, err
	}
	return t, os.WriteFile(filepath.Join(dir, "tokenizer_config.json"), []byte(`{"eos_token": "<|endoftext|>"}`), 0o644)
}
