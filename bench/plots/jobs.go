package main

import (
	"bytes"
	"errors"
	"fmt"
	"image"
	"image/png"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

// plot is a job whose speedups are drawn.
type plot struct {
	name, title, about string
	file               string   // the job file
	set                []string // its overrides
	variants           []variant
}

// variant is a further line of a plot: the job with other settings, at 1 Gbit/s.
type variant struct {
	name string
	set  []string
}

func plots() []plot {
	return []plot{
		{"resnet50", "ResNet-50 on images of 224 x 224", "Trained from scratch, with `batch_norm` over the batch.",
			"bench/large/jobs/resnet50.yaml", []string{"global_batch=256", "lanes=64"},
			[]variant{{"gradients: int16", []string{"gradients=int16"}}}},
		{"minilm", "MiniLM, fully fine-tuned", "The default job for 100,000 texts with a median of 40 tokens.",
			"bench/plots/minilm.yaml", nil,
			[]variant{{"mode: lora", []string{"model.mode=lora"}}}},
		{"lora", "LoRA on a Llama of 1.2 billion parameters", "The default job for 10,000 chats with a median of 250 tokens, and at most 1,024.",
			"bench/plots/lora.yaml", nil,
			[]variant{{"8 lanes", []string{"lanes=8"}}}},
	}
}

// The configurations of all-MiniLM-L6-v2 and Llama-3.2-1B, and a tokenizer that makes a token of every "w".
const (
	minilm = `{"model_type": "bert", "vocab_size": 30522, "hidden_size": 384, "intermediate_size": 1536, "num_hidden_layers": 6,
		"num_attention_heads": 12, "max_position_embeddings": 512, "type_vocab_size": 2, "hidden_act": "gelu"}`
	llama = `{"model_type": "llama", "vocab_size": 128256, "hidden_size": 2048, "intermediate_size": 8192, "num_hidden_layers": 16,
		"num_attention_heads": 32, "num_key_value_heads": 8, "head_dim": 64, "max_position_embeddings": 131072, "tie_word_embeddings": true}`
	tokenizer = `{"added_tokens": [{"id": 0, "content": "[END]", "special": true}], "pre_tokenizer": {"type": "BertPreTokenizer"},
		"model": {"type": "WordPiece", "unk_token": "[END]", "continuing_subword_prefix": "##", "max_input_chars_per_word": 9, "vocab": {"[END]": 0, "w": 1}}}`
)

// writeInputs writes the data and the models of all jobs. The models have their real shapes, but no weights.
func writeInputs(root string) error {
	var weights, photo, texts, chats bytes.Buffer
	err := errors.Join(safetensors.Write(&weights, []safetensors.Tensor{{Name: "none", Shape: []int{1}, F32: []float32{0}}}, nil),
		png.Encode(&photo, image.NewNRGBA(image.Rect(0, 0, 8, 8))))
	write := func(name string, content []byte) {
		path := filepath.Join(root, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644))
	}
	for name, config := range map[string]string{"minilm": minilm, "llama": llama} {
		write(name+"/config.json", []byte(config))
		write(name+"/tokenizer.json", []byte(tokenizer))
		write(name+"/tokenizer_config.json", []byte(`{"eos_token": "[END]"}`))
		write(name+"/model.safetensors", weights.Bytes())
	}
	for i := range 256 {
		write(fmt.Sprintf("photos/%d/%d.png", i%10, i), photo.Bytes())
	}
	random := rand.New(rand.NewPCG(1, 1))
	words := func(median, sigma, most float64) string { // of log-normal length
		return strings.Repeat("w ", int(min(median*math.Exp(sigma*random.NormFloat64()), most))+1)
	}
	texts.WriteString("text,category\n")
	for i := range 100_000 {
		fmt.Fprintf(&texts, "%s,c%d\n", words(40, 0.5, 250), i%10)
	}
	for range 10_000 {
		fmt.Fprintf(&chats, "{\"prompt\": \"w\", \"completion\": %q}\n", words(250, 0.8, 1020))
	}
	write("texts.csv", texts.Bytes())
	write("chats.jsonl", chats.Bytes())
	return err
}
