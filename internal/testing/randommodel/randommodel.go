// Package randommodel writes language models with random weights, in the Hugging Face folder layout. [Llama] writes a
// model of any size, for tests and memory measurements. [Families] lists tiny models that imitate the peculiarities of
// published models.
package randommodel

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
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
	family := "llama"
	if l.Qwen2 {
		family = "qwen2"
	}
	files := map[string]map[string]any{"tokenizer.json": tokenizer(), "tokenizer_config.json": {"eos_token": "[SEP]"},
		"config.json": {"model_type": family, "architectures": []string{strings.ToUpper(family[:1]) + family[1:] + "ForCausalLM"},
			"vocab_size": l.Vocabulary, "hidden_size": l.Width, "intermediate_size": l.Inner, "num_hidden_layers": l.Layers,
			"num_attention_heads": l.Heads, "num_key_value_heads": l.KVHeads, "tie_word_embeddings": l.Tied, "dtype": "bfloat16"}}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, fields := range files {
		text, err := json.Marshal(fields)
		if err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), text, 0o644)); err != nil {
			return err
		}
	}
	file, err := os.Create(filepath.Join(dir, "model.safetensors"))
	if err != nil {
		return err
	}
	w := bufio.NewWriter(file)
	return errors.Join(safetensors.Write(w, l.tensors(), nil), w.Flush(), file.Close())
}

func tokenizer() map[string]any {
	vocabulary, added := map[string]int{}, []any{}
	for id, token := range []string{"[PAD]", "[UNK]", "[CLS]", "[SEP]"} {
		vocabulary[token], added = id, append(added, map[string]any{"id": id, "content": token, "special": true})
	}
	for id := len(added); id < words; id++ {
		vocabulary[fmt.Sprint("w", id)] = id
	}
	return map[string]any{"added_tokens": added, "pre_tokenizer": map[string]any{"type": "BertPreTokenizer"},
		"model": map[string]any{"type": "WordPiece", "unk_token": "[UNK]", "continuing_subword_prefix": "##", "max_input_chars_per_word": 100, "vocab": vocabulary}}
}

func (l Llama) tensors() (all []safetensors.Tensor) {
	add := func(name string, shape ...int) {
		r := random{seed: uint64(len(all)), size: shape[0], norm: strings.HasSuffix(name, "norm.weight")}
		if len(shape) > 1 {
			r.size *= shape[1]
		}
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

// random streams the random bfloat16 weights of one tensor. Normalization weights lie between 1 and 2. Other weights
// have either sign, and a magnitude between 1/128 and 1/32.
type random struct {
	seed uint64
	size int
	norm bool
}

func (r random) Checksum() uint32 { return uint32(r.seed) }

func (r random) Pieces(n int, each func([]float32, []uint16) error) error {
	source, piece := rand.NewPCG(1, r.seed), make([]uint16, n)
	for left := r.size; left > 0; left -= n {
		piece = piece[:min(left, n)]
		for i := range piece {
			piece[i] = uint16(source.Uint64())&0x80ff | 0x3c00
			if r.norm {
				piece[i] = piece[i]&0x7f | 0x3f80
			}
		}
		if err := each(nil, piece); err != nil {
			return err
		}
	}
	return nil
}
