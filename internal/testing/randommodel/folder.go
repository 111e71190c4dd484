package randommodel

import (
	"bytes"
	"compress/gzip"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

//go:embed testdata/templates.json.gz
var packedTemplates []byte

type object = map[string]any

func jsonOf(v any) string {
	text, _ := json.Marshal(v) // Marshal cannot fail for the values that this package passes.
	return string(text)
}

// Write writes the model's configuration, tokenizer and weights into dir, in the Hugging Face layout.
func (f Family) Write(dir string) error {
	var templates map[string]string
	r, err := gzip.NewReader(bytes.NewReader(packedTemplates))
	if err != nil {
		return err
	}
	var settings, outer object
	config, tensors, err := Tiny(f.Type, f.config, rand.New(rand.NewPCG(1, 2)))
	err = errors.Join(err, json.NewDecoder(r).Decode(&templates), json.Unmarshal([]byte("{"+f.settings+"}"), &settings), json.Unmarshal([]byte("{"+f.multimodal+"}"), &outer))
	if err != nil {
		return fmt.Errorf("%s: %w", f.Name, err)
	}
	makeTrainable(tensors)
	if f.multimodal != "" {
		outer["text_config"], config, tensors = config, outer, nested(tensors)
	}
	tokenizer, ids := f.tokenizer()
	files := map[string]string{"config.json": jsonOf(config), "tokenizer.json": jsonOf(tokenizer)}
	if f.ownFile {
		files["chat_template.jinja"] = templates[f.template]
	} else if f.Chats() {
		settings["chat_template"] = templates[f.template]
	}
	var ends []int
	for end := range strings.FieldsSeq(f.ends) {
		ends = append(ends, ids[end])
		files["generation_config.json"] = jsonOf(object{"eos_token_id": ends, "do_sample": true, "top_p": 0.95})
	}
	var weights strings.Builder
	err = safetensors.Write(&weights, tensors, nil)
	files["tokenizer_config.json"], files["model.safetensors"] = jsonOf(settings), weights.String()
	err = errors.Join(err, os.MkdirAll(dir, 0o755))
	for name, text := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	return err
}

// makeTrainable rescales random weights to the sizes with which training usually begins. Matrices and biases become
// small, and normalization weights become close to 1.
func makeTrainable(tensors []safetensors.Tensor) {
	for _, t := range tensors {
		for i, x := range t.F32 {
			switch {
			case len(t.Shape) > 1, strings.HasSuffix(t.Name, ".bias"):
				t.F32[i] = x / 4
			case strings.HasSuffix(t.Name, ".weight"), strings.HasSuffix(t.Name, "layer_scalar"):
				t.F32[i] = 1 + float32(x/32)
			}
		}
	}
}

// nested renames a text model's tensors as they appear inside a multimodal model, and adds a dummy vision tensor.
func nested(tensors []safetensors.Tensor) []safetensors.Tensor {
	for i, t := range tensors {
		if !strings.HasPrefix(t.Name, "lm_head") {
			tensors[i].Name = "model.language_model." + t.Name
		}
	}
	return append(tensors, safetensors.Tensor{Name: "model.vision_tower.norm.weight", Shape: []int{1}, F32: []float32{1}})
}

// These are the regular expressions with which byte-level tokenizers split a text into words.
const (
	contractions = `(?i:'s|'t|'re|'ve|'m|'ll|'d)`
	spaces       = `|\s*[\r\n]+|\s+(?!\S)|\s+`
	llama3Words  = contractions + `|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}{1,3}| ?[^\s\p{L}\p{N}]+[\r\n]*` + spaces
	qwenWords    = contractions + `|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}| ?[^\s\p{L}\p{N}]+[\r\n]*` + spaces
	qwen35Words  = contractions + `|[^\r\n\p{L}\p{N}]?[\p{L}\p{M}]+|\p{N}| ?[^\s\p{L}\p{M}\p{N}]+[\r\n]*` + spaces
	upper, lower = `[^\r\n\p{L}\p{N}]?[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}]`, `[\p{Ll}\p{Lm}\p{Lo}\p{M}]`
	o200kWords   = upper + "*" + lower + "+" + contractions + "?|" + upper + "+" + lower + "*" + contractions + `?|\p{N}{1,3}| ?[^\s\p{L}\p{N}]+[\r\n/]*` + spaces
)

// pipeline is a BPE tokenizer without its added tokens.
type pipeline struct {
	normalizer, preTokenizer, decoder object
	alphabet                          []string
	merges                            [][2]string
	byteFallback, ignoreMerges        bool
}

func sequence(key string, stages ...object) object { return object{"type": "Sequence", key: stages} }

func replace(old, with string) object {
	return object{"type": "Replace", "pattern": object{"String": old}, "content": with}
}

// byteLevel returns a byte-level BPE tokenizer that splits text into words with the given regular expression. If the
// expression is "", it uses GPT-2's.
func byteLevel(words string, ignoreMerges bool) pipeline {
	stage := object{"type": "ByteLevel", "add_prefix_space": false, "trim_offsets": false, "use_regex": words == ""}
	p := pipeline{preTokenizer: stage, decoder: stage, ignoreMerges: ignoreMerges, merges: [][2]string{{"Ċ", "Ċ"}, {"Ġ", "t"}, {"e", "r"}, {"Ġ", "Ġ"}}}
	if words != "" {
		p.preTokenizer = sequence("pretokenizers", object{"type": "Split", "pattern": object{"Regex": words}, "behavior": "Isolated", "invert": false}, stage)
	}
	for c := '!'; c < 324; c++ { // Add the 256 printable characters that represent bytes in byte-level BPE.
		if c < 127 || c > 160 && c != 173 {
			p.alphabet = append(p.alphabet, string(c))
		}
	}
	return p
}

// sentencePiece returns a SentencePiece-style tokenizer with a token for each byte and for each visible ASCII
// character. The last argument is true if the tokenizer prepends a space to each text, which the decoder must strip.
func sentencePiece(normalizer, preTokenizer object, prefixed bool) pipeline {
	p := pipeline{normalizer: normalizer, preTokenizer: preTokenizer, byteFallback: true, alphabet: []string{"▁"}, merges: [][2]string{{"▁", "t"}, {"e", "r"}, {"▁", "▁"}}}
	decoders := []object{replace("▁", " "), {"type": "ByteFallback"}, {"type": "Fuse"}}
	if prefixed {
		decoders = append(decoders, object{"type": "Strip", "content": " ", "start": 1, "stop": 0})
	}
	p.decoder = sequence("decoders", decoders...)
	for b := range 256 {
		p.alphabet = append(p.alphabet, fmt.Sprintf("<0x%02X>", b))
		if b > ' ' && b < 127 {
			p.alphabet = append(p.alphabet, string(rune(b)))
		}
	}
	return p
}

// tokenizer returns the content of tokenizer.json, and the id of each token. The vocabulary is smaller than the model's
// embedding table.
func (f Family) tokenizer() (file object, ids map[string]int) {
	p, ids := f.pipeline, map[string]int{}
	var added []object
	for kind, tokens := range []string{f.special, f.stripping, f.plain} {
		for token := range strings.FieldsSeq(tokens) {
			added = append(added, object{"id": len(ids), "content": token, "special": kind < 2, "rstrip": kind == 1, "normalized": false})
			ids[token] = len(ids)
		}
	}
	if f.spare != "" {
		added = append(added, object{"id": tinyVocabulary, "content": f.spare, "special": true, "normalized": false})
	}
	tokens := slices.Clone(p.alphabet)
	for _, m := range p.merges {
		tokens = append(tokens, m[0]+m[1])
	}
	for _, token := range tokens {
		ids[token] = len(ids)
	}
	file = object{"added_tokens": added, "normalizer": p.normalizer, "pre_tokenizer": p.preTokenizer, "decoder": p.decoder,
		"model": object{"type": "BPE", "vocab": ids, "merges": p.merges, "byte_fallback": p.byteFallback, "ignore_merges": p.ignoreMerges}}
	if f.start != "" {
		single := []object{{"SpecialToken": object{"id": f.start}}, {"Sequence": object{"id": "A"}}}
		file["post_processor"] = object{"type": "TemplateProcessing", "single": single, "pair": append(single, object{"Sequence": object{"id": "B"}}),
			"special_tokens": object{f.start: object{"id": f.start, "ids": []int{ids[f.start]}}}}
	}
	return file, ids
}
