package llamacpp

import (
	"errors"
	"fmt"
	"slices"
)

func gemma4Architecture() architecture {
	return architecture{name: "gemma4", activation: "gelu_tanh", positions: gemma4Layers,
		visible: []string{"<|channel>", "<channel|>", "<|tool_call>", "<tool_call|>", "<|tool_response>", "<tool_response|>", `<|"|>`},
		names: map[string]string{"post_attention_layernorm": "post_attention_norm", "layer_scalar": "layer_output_scale.weight",
			"embed_tokens_per_layer": "per_layer_token_embd", "per_layer_model_projection": "per_layer_model_proj", "per_layer_projection_norm": "per_layer_proj_norm",
			"per_layer_input_gate": "inp_gate", "per_layer_projection": "proj", "post_per_layer_input_norm": "post_norm"}}
}

// gemma4Layers adds the metadata of Gemma 4: the sizes of its sliding-window and full attention layers, and how many
// layers reuse the keys and values of earlier layers.
func gemma4Layers(f *File, layers []attention) error {
	local, full, own := layers[0], layers[len(layers)-1], 0 // own counts the layers that compute their own keys.
	var slides []bool
	var kvHeads, inner []int32
	for i, a := range layers {
		like := map[bool]attention{true: local, false: full}[a.window > 0]
		if local.window == 0 {
			return errors.New("GGUF export of Gemma 4 needs a sliding window in the first layer, " +
				"but this model's layer_types starts with full attention")
		}
		if a.width != like.width || a.kvHeads != like.kvHeads {
			return errors.New("GGUF export of Gemma 4 does not support this model's layer_types or per_layer_config. " +
				"All attention layers of the same type must have the same head size and the same number of key-value heads")
		}
		if f.shapeOf(fmt.Sprintf("blk.%d.attn_k.weight", i)) != nil {
			own++
		}
		slides, kvHeads = append(slides, a.window > 0), append(kvHeads, int32(a.kvHeads))
		inner = append(inner, int32(f.inputsOf(fmt.Sprintf("blk.%d.ffn_down.weight", i))))
	}
	switch table := f.shapeOf("per_layer_token_embd.weight"); {
	case own < len(layers) && (own < 2 || !slides[own-2] || slides[own-1]):
		return errors.New("llama.cpp does not support this gemma4 model's layer_types and num_kv_shared_layers. The last two layers " +
			"with their own keys must be a sliding-window layer and then a full attention layer")
	case table != nil && table[0] != f.size("vocab_size"):
		return errors.New("llama.cpp does not support a gemma4 model whose vocab_size_per_layer_input differs from its vocab_size")
	case local.divisors != nil, local.scale != 1, full.scale != 1:
		return errScaledRope
	}
	head := f.model.Entry.Network.Layers[len(f.model.Entry.Network.Layers)-1]
	for key, value := range map[string]any{"feed_forward_length": inner, "attention.head_count_kv": kvHeads, "attention.shared_kv_layers": len(layers) - own,
		"attention.sliding_window": local.window, "attention.sliding_window_pattern": slides, "final_logit_softcapping": number(head.Fields["softcap"]),
		"embedding_length_per_layer_input": f.inputsOf("blk.0.proj.weight"), "rope.freq_base": full.theta, "rope.freq_base_swa": local.theta} {
		f.set(key, value)
	}
	for _, key := range []string{"attention.key_length", "attention.value_length", "rope.dimension_count"} {
		f.set(key, full.width)
		f.set(key+"_swa", local.width)
	}
	divisors := slices.Repeat([]float32{1}, full.width/2)
	for i, d := range full.divisors {
		// Proportional RoPE disables the low frequencies with an infinite divisor, which llama-quantize would reject.
		divisors[i] = min(d, 1e30)
	}
	f.takeDivisors([]attention{{divisors: divisors}}, "rope_freqs.weight")
	f.note(ollamaWindow, local.window)
	if f.model.Chat != nil {
		f.note("Ollama formats chats with Gemma 4 by its own code, not by the Modelfile's TEMPLATE, and turns thinking on; unless the model was trained to think, use --think=false")
	}
	return nil
}
