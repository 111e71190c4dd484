// Package randommodel writes models with random weights, in the Hugging Face folder layout. [Llama] writes a language
// model of any size, for tests and memory measurements. [Families] lists tiny language models that imitate the
// peculiarities of published ones. [PublishedModels] lists full-size stand-ins, for benchmarks without a network.
package randommodel

import (
	"bufio"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

// Llama is the shape of a model of the Llama family.
type Llama struct {
	Vocabulary, Width, Inner, Layers, Heads, KVHeads int
	// Tied means that the output layer shares its weights with the embedding table. Qwen2 adds biases to the query, key
	// and value projections.
	Tied, Qwen2 bool
}

// words is the size of the tokenizer's vocabulary: four special tokens, followed by the words w4, w5 and so on.
const words = 40

// Text returns a text with the given number of tokens, which follow a pattern that a model can learn.
func Text(tokens int) string {
	var text strings.Builder
	for i := range tokens {
		fmt.Fprintf(&text, "w%d ", 4+i*i%(words-4))
	}
	return text.String()
}

// Write writes the configuration, a tokenizer for Text, and the weights into a folder.
func (l Llama) Write(dir string) error {
	var numbered []string
	for id := 4; id < words; id++ {
		numbered = append(numbered, fmt.Sprint("w", id))
	}

	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	files := map[string]object{"tokenizer.json": tokenizer(numbered), "tokenizer_config.json": {"eos_token": "[SEP]"}, "config.json": l.config()}
	for name, fields := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(jsonOf(fields)), 0o644); err != nil {
			return err
		}
	}
	return writeWeights(dir, l.tensors())
}

func (l Llama) config() object {
	family := "llama"
	if l.Qwen2 {
		family = "qwen2"
	}
	return object{"model_type": family, "architectures": []string{strings.ToUpper(family[:1]) + family[1:] + "ForCausalLM"},
		"vocab_size": l.Vocabulary, "hidden_size": l.Width, "intermediate_size": l.Inner, "num_hidden_layers": l.Layers,
		"num_attention_heads": l.Heads, "num_key_value_heads": l.KVHeads, "tie_word_embeddings": l.Tied, "dtype": "bfloat16"}
}

func writeWeights(dir string, tensors []safetensors.Tensor) error {
	file, err := os.Create(filepath.Join(dir, "model.safetensors"))
	if err != nil {
		return err
	}
	w := bufio.NewWriter(file)
	return errors.Join(safetensors.Write(w, tensors, nil), w.Flush(), file.Close())
}

// tokenizer returns the contents of a tokenizer.json with four special tokens, followed by the given words.
func tokenizer(words []string) object {
	vocabulary, added := map[string]int{}, []any{}
	for id, token := range []string{"[PAD]", "[UNK]", "[CLS]", "[SEP]"} {
		vocabulary[token] = id
		added = append(added, object{"id": id, "content": token, "special": true, "single_word": false, "lstrip": false, "rstrip": false, "normalized": false})
	}
	for _, word := range words {
		vocabulary[word] = len(vocabulary)
	}
	return object{"added_tokens": added, "pre_tokenizer": object{"type": "BertPreTokenizer"},
		"model": object{"type": "WordPiece", "unk_token": "[UNK]", "continuing_subword_prefix": "##", "max_input_chars_per_word": 100, "vocab": vocabulary}}
}

func (l Llama) tensors() (all []safetensors.Tensor) {
	add := func(name string, shape ...int) {
		r := newRandom(len(all), shape, strings.HasSuffix(name, "norm.weight"), false)
		all = append(all, safetensors.Tensor{Name: name, Shape: shape, BF16: []uint16{}, Stream: r})
	}
	add("model.embed_tokens.weight", l.Vocabulary, l.Width)
	add("model.norm.weight", l.Width)
	for i := range l.Layers {
		p, kvWidth := fmt.Sprintf("model.layers.%d.", i), l.Width/l.Heads*l.KVHeads
		add(p+"input_layernorm.weight", l.Width)
		for k, width := range []int{l.Width, kvWidth, kvWidth} {
			name := p + "self_attn." + "qkv"[k:k+1] + "_proj."
			add(name+"weight", width, l.Width)
			if l.Qwen2 {
				add(name+"bias", width)
			}
		}
		add(p+"self_attn.o_proj.weight", l.Width, l.Width)
		add(p+"post_attention_layernorm.weight", l.Width)
		add(p+"mlp.gate_proj.weight", l.Inner, l.Width)
		add(p+"mlp.up_proj.weight", l.Inner, l.Width)
		add(p+"mlp.down_proj.weight", l.Width, l.Inner)
	}
	if !l.Tied {
		add("lm_head.weight", l.Vocabulary, l.Width)
	}
	return all
}

// random streams the random weights of one tensor. Normalization weights lie between 1 and 2. Other weights have either
// sign, and a magnitude between 1/128 and 1/32.
type random struct {
	seed uint64
	size int
	norm bool
	wide bool // wide means that the tensor is stored as float32 instead of bfloat16.
}

func newRandom(seed int, shape []int, norm, wide bool) random {
	r := random{seed: uint64(seed), size: 1, norm: norm, wide: wide}
	for _, n := range shape {
		r.size *= n
	}
	return r
}

func (r random) Checksum() uint32 { return uint32(r.seed) }

func (r random) Pieces(n int, each func([]float32, []uint16) error) error {
	source, piece := rand.NewPCG(1, r.seed), make([]uint16, n)
	var widened []float32
	for left := r.size; left > 0; left -= n {
		piece = piece[:min(left, n)]
		for i := range piece {
			piece[i] = uint16(source.Uint64())&0x80ff | 0x3c00
			if r.norm {
				piece[i] = piece[i]&0x7f | 0x3f80
			}
		}

		narrow := piece
		if r.wide {
			widened, narrow = widened[:0], nil
			for _, upper := range piece {
				widened = append(widened, math.Float32frombits(uint32(upper)<<16))
			}
		}
		if err := each(widened, narrow); err != nil {
			return err
		}
	}
	return nil
}
