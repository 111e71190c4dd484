package randommodel

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

// Published is a stand-in for a model of the Hugging Face Hub. It has that model's architecture and shapes, so a training
// step takes as long, but its weights are random. Benchmarks use it on machines without a network.
type Published struct {
	Repo string // Repo is the model's name on the Hub, as OWNER/NAME.

	config  object
	more    map[string]any // more holds the contents of further JSON files, by their paths.
	tensors []safetensors.Tensor
	// reads is the kind of the model's input.
	reads input
}

type input int

const (
	images        input = iota
	enclosedTexts       // The tokenizer puts [CLS] before each text, and [SEP] after it.
	plainTexts
)

// PublishedModels returns the stand-ins for the pretrained models of the benchmarks.
func PublishedModels() []Published {
	return []Published{miniLM(), distilBERT(), distilGPT2(), smolLM2(), visionTransformer()}
}

// Write writes the model into a folder. The tokenizer of a text model has one token for each of the given words, which
// must be distinct, in lower case, and fewer than 30,000.
func (p Published) Write(dir string, words []string) error {
	files := map[string]any{"config.json": p.config}
	maps.Copy(files, p.more)
	if p.reads != images {
		t := tokenizer(words)
		t["normalizer"], t["decoder"] = object{"type": "Lowercase"}, object{"type": "WordPiece", "prefix": "##", "cleanup": false}
		if p.reads == enclosedTexts {
			t["post_processor"] = object{"type": "BertProcessing", "cls": []any{"[CLS]", 2}, "sep": []any{"[SEP]", 3}}
		}
		files["tokenizer.json"] = t
		files["tokenizer_config.json"] = object{"tokenizer_class": "PreTrainedTokenizerFast", "eos_token": "[SEP]", "pad_token": "[PAD]"}
	}

	var err error
	for name, content := range files {
		path := filepath.Join(dir, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(jsonOf(content)), 0o644))
	}
	return errors.Join(err, writeWeights(dir, p.tensors))
}

// weights collects the float32 tensors of a model.
type weights []safetensors.Tensor

func (w *weights) add(name string, isNorm bool, shape ...int) {
	*w = append(*w, safetensors.Tensor{Name: name, Shape: shape, F32: []float32{}, Stream: newRandom(len(*w), shape, isNorm, true)})
}

func (w *weights) dense(out, in int, names ...string) {
	for _, name := range names {
		w.add(name+".weight", false, out, in)
		w.add(name+".bias", false, out)
	}
}

func (w *weights) norm(width int, names ...string) {
	for _, name := range names {
		w.add(name+".weight", true, width)
		w.add(name+".bias", false, width)
	}
}

// under returns the names in the space-separated list, each with the given prefix.
func under(prefix, list string) []string {
	names := strings.Fields(list)
	for i := range names {
		names[i] = prefix + names[i]
	}
	return names
}

func miniLM() Published {
	const width, inner, layers, vocabulary = 384, 1536, 6, 30522
	var w weights
	w.add("embeddings.word_embeddings.weight", false, vocabulary, width)
	w.add("embeddings.position_embeddings.weight", false, 512, width)
	w.add("embeddings.token_type_embeddings.weight", false, 2, width)
	w.norm(width, "embeddings.LayerNorm")
	for i := range layers {
		layer := fmt.Sprintf("encoder.layer.%d.", i)
		w.dense(width, width, under(layer+"attention.", "self.query self.key self.value output.dense")...)
		w.dense(inner, width, layer+"intermediate.dense")
		w.dense(width, inner, layer+"output.dense")
		w.norm(width, under(layer, "attention.output.LayerNorm output.LayerNorm")...)
	}

	var modules []object
	for i, kind := range []string{"Transformer", "Pooling", "Normalize"} {
		modules = append(modules, object{"idx": i, "name": fmt.Sprint(i), "path": fmt.Sprint(i, "_", kind), "type": "sentence_transformers.models." + kind})
	}
	modules[0]["path"] = ""

	return Published{Repo: "sentence-transformers/all-MiniLM-L6-v2", tensors: w, reads: enclosedTexts,
		config: object{"model_type": "bert", "architectures": []string{"BertModel"}, "vocab_size": vocabulary, "max_position_embeddings": 512,
			"hidden_size": width, "intermediate_size": inner, "num_hidden_layers": layers, "num_attention_heads": 12},
		more: map[string]any{"modules.json": modules, "sentence_bert_config.json": object{"max_seq_length": 256},
			"1_Pooling/config.json": object{"word_embedding_dimension": width, "pooling_mode_mean_tokens": true}}}
}

func distilBERT() Published {
	const width, inner, layers, vocabulary = 768, 3072, 6, 30522
	var w weights
	w.add("distilbert.embeddings.word_embeddings.weight", false, vocabulary, width)
	w.add("distilbert.embeddings.position_embeddings.weight", false, 512, width)
	w.norm(width, "distilbert.embeddings.LayerNorm")
	for i := range layers {
		layer := fmt.Sprintf("distilbert.transformer.layer.%d.", i)
		w.dense(width, width, under(layer+"attention.", "q_lin k_lin v_lin out_lin")...)
		w.dense(inner, width, layer+"ffn.lin1")
		w.dense(width, inner, layer+"ffn.lin2")
		w.norm(width, under(layer, "sa_layer_norm output_layer_norm")...)
	}

	return Published{Repo: "distilbert/distilbert-base-uncased", tensors: w, reads: enclosedTexts,
		config: object{"model_type": "distilbert", "architectures": []string{"DistilBertForMaskedLM"}, "vocab_size": vocabulary,
			"max_position_embeddings": 512, "dim": width, "hidden_dim": inner, "n_layers": layers, "n_heads": 12}}
}

func distilGPT2() Published {
	const width, layers, vocabulary = 768, 6, 50257
	var w weights
	w.add("transformer.wte.weight", false, vocabulary, width)
	w.add("transformer.wpe.weight", false, 1024, width)
	w.norm(width, "transformer.ln_f")
	for i := range layers {
		layer := fmt.Sprintf("transformer.h.%d.", i)
		w.norm(width, under(layer, "ln_1 ln_2")...)

		// GPT-2 stores its matrices transposed, as (in, out).
		shapes := map[string][]int{"attn.c_attn": {width, 3 * width}, "attn.c_proj": {width, width}, "mlp.c_fc": {width, 4 * width}, "mlp.c_proj": {4 * width, width}}
		for _, name := range slices.Sorted(maps.Keys(shapes)) {
			w.add(layer+name+".weight", false, shapes[name]...)
			w.add(layer+name+".bias", false, shapes[name][1])
		}
	}

	return Published{Repo: "distilbert/distilgpt2", tensors: w, reads: plainTexts,
		config: object{"model_type": "gpt2", "architectures": []string{"GPT2LMHeadModel"}, "vocab_size": vocabulary, "n_positions": 1024,
			"n_embd": width, "n_layer": layers, "n_head": 12, "bos_token_id": 3, "eos_token_id": 3}}
}

func smolLM2() Published {
	shape := Llama{Vocabulary: 49152, Width: 576, Inner: 1536, Layers: 30, Heads: 9, KVHeads: 3, Tied: true}
	config := shape.config()
	config["eos_token_id"] = 3
	return Published{Repo: "HuggingFaceTB/SmolLM2-135M-Instruct", config: config, tensors: shape.tensors(), reads: plainTexts}
}

func visionTransformer() Published {
	const width, inner, layers = 768, 3072, 12
	var w weights
	w.add("vit.embeddings.cls_token", false, 1, 1, width)
	w.add("vit.embeddings.position_embeddings", false, 1, 197, width)
	w.add("vit.embeddings.patch_embeddings.projection.weight", false, width, 3, 16, 16)
	w.add("vit.embeddings.patch_embeddings.projection.bias", false, width)
	w.norm(width, "vit.layernorm")
	for i := range layers {
		layer := fmt.Sprintf("vit.encoder.layer.%d.", i)
		w.dense(width, width, under(layer+"attention.", "attention.query attention.key attention.value output.dense")...)
		w.dense(inner, width, layer+"intermediate.dense")
		w.dense(width, inner, layer+"output.dense")
		w.norm(width, under(layer, "layernorm_before layernorm_after")...)
	}

	half := []float64{0.5, 0.5, 0.5}
	return Published{Repo: "google/vit-base-patch16-224", tensors: w, reads: images,
		config: object{"model_type": "vit", "architectures": []string{"ViTForImageClassification"}, "image_size": 224, "patch_size": 16,
			"hidden_size": width, "intermediate_size": inner, "num_hidden_layers": layers, "num_attention_heads": 12},
		more: map[string]any{"preprocessor_config.json": object{"do_normalize": true, "do_resize": true, "size": 224, "image_mean": half, "image_std": half}}}
}
