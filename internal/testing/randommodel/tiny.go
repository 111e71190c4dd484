package randommodel

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

// tinyVocabulary is the number of embeddings of a tiny model.
const tinyVocabulary = 896

// Gemma4Layers holds the JSON configuration members that match the layer shapes which Tiny generates for Gemma 4.
const Gemma4Layers = `"num_hidden_layers": 5, "layer_types": ["sliding_attention", "sliding_attention", "full_attention", "sliding_attention", "full_attention"], `

// Tiny returns the configuration and random weights of a tiny decoder-only model of the given family. The weights
// include some tensors that the family does not use. The second argument overrides parts of the default configuration.
// It is the text of a JSON object without the braces.
func Tiny(family, members string, random *rand.Rand) (config map[string]any, tensors []safetensors.Tensor, err error) {
	config = map[string]any{"model_type": family, "vocab_size": tinyVocabulary, "hidden_size": 64, "intermediate_size": 96, "num_hidden_layers": 2, "head_dim": 32,
		"num_attention_heads": 4, "num_key_value_heads": 2, "max_position_embeddings": 256, "rope_theta": 500, "tie_word_embeddings": true}
	shapes, inner := tinyShapes(family, strings.Contains(members, `"mlp_bias": true`))
	layers := "layers"
	switch family {
	case "gpt2":
		config, layers = map[string]any{"model_type": "gpt2", "vocab_size": tinyVocabulary, "n_embd": 64, "n_head": 2, "n_layer": 2, "n_positions": 256}, "h"
	case "phi3", "qwen2":
		config["num_attention_heads"], config["num_key_value_heads"] = 2, 1
	case "qwen3_5_text":
		maps.Copy(config, map[string]any{"linear_num_key_heads": 2, "linear_num_value_heads": 6, "linear_key_head_dim": 32, "linear_value_head_dim": 32})
	case "gemma4_text", "gemma4_unified_text":
		delete(config, "rope_theta")
		config["global_head_dim"] = 64
		maps.Copy(shapes, map[string][]int{"embed_tokens_per_layer": {tinyVocabulary, 160}, "per_layer_model_projection": {160, 64}, "per_layer_projection_norm": {32}})
	}
	if err := json.Unmarshal([]byte("{"+members+"}"), &config); err != nil {
		return nil, nil, err
	}
	if tokens, ok := config["vocab_size_per_layer_input"].(float64); ok {
		shapes["embed_tokens_per_layer"][0] = int(tokens)
	}
	if config["tie_word_embeddings"] == false {
		shapes["lm_head"] = shapes["embed_tokens"]
	}
	for i := range 6 {
		layer := maps.Clone(inner)
		maps.Copy(layer, tinyLayer(config, i))
		for name, shape := range layer {
			shapes[fmt.Sprintf("%s.%d.%s", layers, i, name)] = shape
		}
	}
	return config, tinyTensors(family, shapes, random), nil
}

func tinyTensors(family string, shapes map[string][]int, random *rand.Rand) (tensors []safetensors.Tensor) {
	for _, name := range slices.Sorted(maps.Keys(shapes)) {
		shape, outputs := shapes[name], shapes[name][0]
		weights := Values(random, outputs, 3)
		if len(shape) > 1 {
			weights = Values(random, shape[0]*shape[len(shape)-1], 0.5)
			if family == "gpt2" {
				outputs = shape[1]
			}
		}
		if own := name[strings.LastIndexByte(name, '.')+1:]; own == "A_log" || own == "dt_bias" || own == "layer_scalar" {
			// Make all values negative, so that recurrent states decay slowly and no layer's scale is close to 0.
			for i := range weights {
				weights[i] -= 2
			}
			tensors = append(tensors, safetensors.Tensor{Name: name, Shape: shape, F32: weights})
			continue
		}
		tensors = append(tensors, safetensors.Tensor{Name: name + ".weight", Shape: shape, F32: weights},
			safetensors.Tensor{Name: name + ".bias", Shape: []int{outputs}, F32: Values(random, outputs, 0.5)})
	}
	return tensors
}

// tinyShapes returns the tensor shapes of a model family. The first result has the tensors outside the transformer
// layers, and the second has the tensors of each layer.
func tinyShapes(family string, biased bool) (outer, inner map[string][]int) {
	if family == "gpt2" {
		return map[string][]int{"wte": {tinyVocabulary, 64}, "wpe": {256, 64}, "ln_f": {64}},
			map[string][]int{"ln_1": {64}, "ln_2": {64}, "attn.c_attn": {64, 192}, "attn.c_proj": {64, 64}, "mlp.c_fc": {64, 256}, "mlp.c_proj": {256, 64}}
	}
	inner = map[string][]int{"input_layernorm": {64}, "post_attention_layernorm": {64}, "pre_feedforward_layernorm": {64}, "post_feedforward_layernorm": {64},
		"self_attn.q_proj": {128, 64}, "self_attn.k_proj": {64, 64}, "self_attn.v_proj": {64, 64}, "self_attn.o_proj": {64, 128}, "self_attn.q_norm": {32}, "self_attn.k_norm": {32},
		"mlp.gate_proj": {96, 64}, "mlp.up_proj": {96, 64}, "mlp.down_proj": {64, 96}}
	if family == "phi3" { // For this family, llama.cpp requires the attention heads to add up to the hidden size.
		inner["self_attn.qkv_proj"], inner["self_attn.o_proj"], inner["mlp.gate_up_proj"] = []int{128, 64}, []int{64, 64}, []int{192, 64}
	}
	// For these models, as for Phi-3, the sizes of the attention heads must add up to the hidden size.
	if family == "qwen2" || biased {
		maps.Copy(inner, map[string][]int{"self_attn.q_proj": {64, 64}, "self_attn.k_proj": {32, 64}, "self_attn.v_proj": {32, 64}, "self_attn.o_proj": {64, 64}})
	}
	return map[string][]int{"embed_tokens": {tinyVocabulary, 64}, "norm": {64}}, inner
}

// tinyLayer returns the tensor shapes of layer i that extend or override the defaults from tinyShapes.
func tinyLayer(config map[string]any, i int) map[string][]int {
	switch config["model_type"] {
	case "qwen3_5_text":
		return map[string][]int{"self_attn.q_proj": {256, 64}, "linear_attn.in_proj_qkv": {320, 64}, "linear_attn.conv1d": {320, 1, 4}, "linear_attn.in_proj_z": {192, 64},
			"linear_attn.in_proj_a": {6, 64}, "linear_attn.in_proj_b": {6, 64}, "linear_attn.A_log": {6}, "linear_attn.dt_bias": {6}, "linear_attn.norm": {32}, "linear_attn.out_proj": {64, 192}}
	case "gemma4_text", "gemma4_unified_text":
		shapes := map[string][]int{"layer_scalar": {1}, "per_layer_input_gate": {32, 64}, "per_layer_projection": {64, 32}, "post_per_layer_input_norm": {64}}
		if keys := 128; i == 2 || i == 4 {
			if config["attention_k_eq_v"] == true {
				keys = 64
			}
			maps.Copy(shapes, map[string][]int{"self_attn.q_proj": {256, 64}, "self_attn.k_proj": {keys, 64}, "self_attn.v_proj": {keys, 64}, "self_attn.o_proj": {64, 256}, "self_attn.q_norm": {64}, "self_attn.k_norm": {64}})
		}
		if i > 2 && config["use_double_wide_mlp"] == true {
			maps.Copy(shapes, map[string][]int{"mlp.gate_proj": {192, 64}, "mlp.up_proj": {192, 64}, "mlp.down_proj": {64, 192}})
		}
		return shapes
	}
	return nil
}

// Values returns n random numbers, uniformly distributed between -width/2 and width/2.
func Values(random *rand.Rand, n int, width float32) []float32 {
	values := make([]float32, n)
	for i := range values {
		values[i] = width * (float32(random.Float32()) - 0.5)
	}
	return values
}
