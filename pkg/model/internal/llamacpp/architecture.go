package llamacpp

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/gguf"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// architecture describes how llama.cpp implements a model family.
type architecture struct {
	name, activation string
	// biased is a space-separated list of the layers that may have a bias.
	biased string
	// centeredNorms is true if the model's normalization layers multiply by 1 + weight instead of by weight.
	centeredNorms bool
	// names maps further tensor names of the Hugging Face model to their names in llama.cpp, in addition to the common
	// table in File.rename. The field visible lists special tokens that must remain visible in answers, because
	// llama.cpp parses them.
	names   map[string]string
	visible []string
	// positions adds the metadata for rotary embeddings and sliding windows, and any other metadata that are specific
	// to the architecture.
	positions func(f *File, layers []attention) error
	// order, if not nil, permutes the rows of a tensor: it maps a row index in llama.cpp to the row index in our model.
	// edit, if not nil, modifies a row in place before it is written.
	order func(f *File, layer string, row int) int
	edit  func(f *File, layer string, row []float32)
}

func architectures() map[string]architecture {
	llama := architecture{name: "llama", activation: "silu", biased: "attn_q attn_k attn_v attn_output ffn_gate ffn_up ffn_down", positions: llamaPositions, order: interleave}
	return map[string]architecture{
		"llama":        llama,
		"mistral":      llama,
		"qwen2":        {name: "qwen2", activation: "silu", biased: "attn_q attn_k attn_v", positions: plainPositions},
		"qwen3":        {name: "qwen3", activation: "silu", positions: plainPositions},
		"qwen3_5_text": qwen35Architecture(),
		"smollm3":      {name: "smollm3", activation: "silu", positions: smolLM3Positions, order: interleave},
		"gemma3_text": {name: "gemma3", activation: "gelu_tanh", centeredNorms: true, positions: gemma3Positions,
			names: map[string]string{"post_attention_layernorm": "post_attention_norm"}},
		"gemma4_text":         gemma4Architecture(),
		"gemma4_unified_text": gemma4Architecture(),
		"phi3":                {name: "phi3", activation: "silu", positions: phi3Positions},
		"gpt2": {name: "gpt2", activation: "gelu_tanh", biased: "attn_norm attn_qkv attn_output ffn_norm ffn_up ffn_down output_norm",
			positions: func(*File, []attention) error { return nil }},
	}
}

// interleave is the row order for architectures whose rotary embeddings in llama.cpp rotate pairs of adjacent elements.
// Our model pairs the two halves of each head instead, so the query and key rows must be interleaved.
func interleave(f *File, layer string, row int) int {
	if layer != "attn_q" && layer != "attn_k" {
		return row
	}
	width := f.size("attention.key_length")
	return row - row%width + row%2*width/2 + row%width/2
}

// attention holds the settings of an attention layer. A setting that the layer does not have is zero.
type attention struct {
	heads, kvHeads, window, rotated int
	theta, scale, ropeScale         float64
	divisors                        []float32
	width                           int // width is the size of one key head.
	linear                          bool
}

func newAttention(fields map[string]any) attention {
	get := func(key string) float64 { return number(fields[key]) }
	a := attention{int(get("heads")), int(cmp.Or(get("kv_heads"), get("heads"))), int(get("window")), int(get("rope_width")),
		get("rope_theta"), get("scale"), get("rope_scale"), nil, 0, false}
	divisors, _ := fields["rope_divisors"].([]any)
	for _, d := range divisors {
		a.divisors = append(a.divisors, float32(number(d)))
	}
	return a
}

func number(field any) float64 {
	switch x := field.(type) {
	case int:
		return float64(x)
	case int64:
		return float64(x)
	}
	x, _ := field.(float64)
	return x
}

// set writes a GGUF metadata value, with the architecture's name as the prefix of its key. The method size below reads
// an integer value back.
func (f *File) set(key string, value any) { f.metadata[f.arch.name+"."+key] = value }
func (f *File) size(key string) int       { return f.metadata[f.arch.name+"."+key].(int) }

// addArchitecture adds the architecture's metadata, such as the numbers of layers and heads. It reads them from the
// network's layers and not from the configuration, because package pretrained has already resolved all defaults there.
func (f *File) addArchitecture() error {
	net, known := f.model.Entry.Network, false
	f.arch, known = architectures()[net.Family]
	if !known {
		return fmt.Errorf("GGUF export does not support the model family %s; it supports %s", net.Family, strings.Join(slices.Sorted(maps.Keys(architectures())), ", "))
	}
	var layers []attention
	for _, l := range net.Layers {
		switch l.Kind {
		case "dot_product_attention":
			a := newAttention(l.Fields)
			a.width = f.inputsOf(fmt.Sprintf("blk.%d.attn_output.weight", len(layers))) / a.heads
			layers = append(layers, a)
		case "gated_delta_rule":
			get := func(key string) int { return int(number(l.Fields[key])) }
			layers = append(layers, attention{heads: get("heads"), kvHeads: get("key_heads"), width: get("key_width"), linear: true})
		case "rms_norm":
			f.set("attention.layer_norm_rms_epsilon", number(l.Fields["epsilon"]))
		case "layer_norm":
			f.set("attention.layer_norm_epsilon", number(l.Fields["epsilon"]))
		case "gelu", "gelu_tanh", "relu", "silu", "tanh":
			if l.Kind != f.arch.activation {
				return fmt.Errorf("the model uses the activation function %s, but llama.cpp runs %s models only with %s",
					l.Kind, f.arch.name, f.arch.activation)
			}
		}
	}
	at := slices.IndexFunc(layers, func(a attention) bool { return !a.linear })
	if at < 0 {
		return fmt.Errorf("llama.cpp needs at least one full attention layer in a %s model, but this model's layer_types lists none",
			f.arch.name)
	}
	if f.arch.name != "gpt2" && f.arch.name != "smollm3" && slices.ContainsFunc(layers, func(a attention) bool { return !a.linear && a.theta == 0 }) {
		return fmt.Errorf("llama.cpp needs rotary embeddings in a %s model, but this model's rope_theta is 0", f.arch.name)
	}
	first, width := layers[at], layers[at].width
	biased := slices.ContainsFunc(f.model.Tensors, func(t nn.Tensor) bool { return strings.HasSuffix(t.Name, "q_proj.bias") })
	if (biased && strings.Contains(f.arch.biased, "attn_q") || f.arch.name == "phi3") && width*first.heads != net.Width {
		return fmt.Errorf("llama.cpp and Ollama assume that a %s model's head_dim is hidden_size divided by the number of heads, but this model's head_dim differs", f.arch.name)
	}
	f.metadata["general.architecture"] = f.arch.name
	for key, n := range map[string]int{"block_count": len(layers), "context_length": net.MaxLength, "vocab_size": net.Vocabulary,
		"embedding_length": net.Width, "feed_forward_length": f.inputsOf("blk.0.ffn_down.weight"),
		"attention.head_count": first.heads, "attention.head_count_kv": first.kvHeads, "attention.key_length": width, "attention.value_length": width} {
		f.set(key, n)
	}
	if first.theta != 0 {
		f.set("rope.freq_base", first.theta)
		f.set("rope.dimension_count", cmp.Or(first.rotated, width))
	}
	return f.arch.positions(f, layers)
}

const ollamaWindow = "beyond the sliding window of %d tokens, Ollama 0.24 computes different probabilities than training and llama.cpp"

var errScaledRope = errors.New("GGUF export does not support this model's rope_scaling")

// plainPositions handles architectures with unscaled rotary embeddings. llama.cpp ignores sliding windows in these
// architectures, so plainPositions limits the context length to the window size.
func plainPositions(f *File, layers []attention) error {
	for _, a := range layers {
		if a.divisors != nil || a.scale != 0 {
			return errScaledRope
		}
		if a.window > 0 && a.window < f.size("context_length") {
			f.set("context_length", a.window)
			f.note("llama.cpp's %s has no sliding window, so the file limits the context to the window of %d tokens", f.arch.name, a.window)
		}
	}
	return nil
}

// takeDivisors writes the divisors of the rotary frequencies, which all layers share, as one tensor under each of the
// given names. It then removes the divisors from the layers' settings.
func (f *File) takeDivisors(layers []attention, names ...string) {
	divisors := layers[0].divisors
	for i := range layers {
		layers[i].divisors = nil
	}
	for i := 0; i < len(names) && divisors != nil; i++ {
		f.tensors = append(f.tensors, gguf.Tensor{Name: names[i], Shape: []int{len(divisors)}, Rows: f.rows(nn.Tensor{Shape: []int{len(divisors)}, F32: divisors}, "")})
	}
}

func llamaPositions(f *File, layers []attention) error {
	f.takeDivisors(layers, "rope_freqs.weight")
	return plainPositions(f, layers)
}

// phi3Positions adds the rotary embedding metadata of Phi-3. It makes LongRoPE use its short factors at every sequence
// length, as training does.
func phi3Positions(f *File, layers []attention) error {
	f.set("attention.sliding_window", 0)
	f.set("rope.scaling.original_context_length", f.size("context_length"))
	f.set("rope.scaling.attn_factor", cmp.Or(layers[0].ropeScale, 1))
	f.takeDivisors(layers, "rope_factors_long.weight", "rope_factors_short.weight")
	return plainPositions(f, layers)
}

func smolLM3Positions(f *File, layers []attention) error {
	for i, a := range layers {
		if (a.theta == 0) != (i%4 == 3) {
			return errors.New("llama.cpp does not support this model's no_rope_layers. In a smollm3 model, exactly every fourth layer " +
				"must omit rotary embeddings")
		}
	}
	return plainPositions(f, layers)
}

// gemma3Positions adds the rotary embedding and window metadata of Gemma 3. It also checks the model against the
// settings that llama.cpp or Ollama hard-code instead of reading them from the file.
func gemma3Positions(f *File, layers []attention) error {
	const pattern, localTheta, layersOf27B = 6, 1e4, 62
	scaledBy := f.size("attention.key_length")
	if len(layers) == layersOf27B {
		scaledBy = f.size("embedding_length") / layers[0].heads
	}
	f.set("attention.sliding_window", layers[0].window)
	f.note(ollamaWindow, layers[0].window)
	for i, a := range layers {
		switch full := i%pattern == pattern-1; {
		case full != (a.window == 0):
			return errors.New("llama.cpp does not support this model's order of attention layers. " +
				"A gemma3 model must have full attention in every sixth layer, and a sliding window in the others")
		case !full && (a.theta != localTheta || a.divisors != nil):
			return errors.New("llama.cpp does not support this model's rotary embeddings. " +
				"The sliding-window layers of a gemma3 model must have rope_theta 10000, without scaling")
		case math.Abs(a.scale-1/math.Sqrt(float64(scaledBy))) > 1e-9:
			return fmt.Errorf("llama.cpp runs this gemma3 model only with query_pre_attn_scalar %d, but the model uses a different "+
				"attention scale", scaledBy)
		case a.divisors != nil && slices.Min(a.divisors) != slices.Max(a.divisors):
			return errScaledRope
		case a.divisors != nil:
			f.set("rope.scaling.type", "linear")
			f.set("rope.scaling.factor", float64(a.divisors[0]))
			fallthrough
		case full:
			f.set("rope.freq_base", a.theta)
		}
	}
	return nil
}
