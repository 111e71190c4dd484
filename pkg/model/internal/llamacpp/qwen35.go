package llamacpp

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

func qwen35Architecture() architecture {
	return architecture{name: "qwen35", activation: "silu", biased: "ssm_dt", centeredNorms: true, positions: qwen35Layers, order: qwen35Order,
		names: map[string]string{"post_attention_layernorm": "post_attention_norm", "linear_attn.A_log": "ssm_a", "linear_attn.dt_bias": "ssm_dt.bias",
			"linear_attn.in_proj_qkv": "attn_qkv", "linear_attn.in_proj_z": "attn_gate", "linear_attn.in_proj_a": "ssm_alpha", "linear_attn.in_proj_b": "ssm_beta",
			"linear_attn.conv1d": "ssm_conv1d", "linear_attn.norm": "ssm_norm", "linear_attn.out_proj": "ssm_out"},
		edit: func(f *File, layer string, row []float32) {
			switch layer {
			case "ssm_a":
				row[0] = -float32(detmath.Exp(float64(row[0])))
			// The columns of this output projection are grouped by value head, so put them into llama.cpp's order of
			// heads.
			case "ssm_out":
				grouped, width := slices.Clone(row), f.size("ssm.state_size")
				for i := 0; i < len(row); i += width {
					copy(row[i:i+width], grouped[groupedHead(f, i/width)*width:])
				}
			}
		}}
}

// qwen35Layers adds the metadata of Qwen3.5: the sizes of its linear attention layers, and the interval between its
// full attention layers.
func qwen35Layers(f *File, layers []attention) error {
	interval := 1 + slices.IndexFunc(layers, func(a attention) bool { return !a.linear })
	for i, a := range layers {
		if interval == 1 || a.linear == ((i+1)%interval == 0) {
			return errors.New("llama.cpp does not support this model's layer_types. A qwen35 model must have full attention at a fixed " +
				"interval, and linear attention in between")
		}
	}
	linear := layers[0]
	if f.inputsOf("blk.0.ssm_out.weight") != linear.heads*linear.width {
		return errors.New("llama.cpp's qwen35 needs linear_key_head_dim and linear_value_head_dim to be equal")
	}
	for key, n := range map[string]int{"full_attention_interval": interval, "ssm.conv_kernel": f.inputsOf("blk.0.ssm_conv1d.weight"),
		"ssm.state_size": linear.width, "ssm.group_count": linear.kvHeads, "ssm.time_step_rank": linear.heads, "ssm.inner_size": linear.heads * linear.width} {
		f.set(key, n)
	}
	// The rotary pairs alternate among three position axes. For text, all three axes hold the token position.
	pairs := int32(f.size("rope.dimension_count") / 2)
	f.set("rope.dimension_sections", []int32{(pairs + 2) / 3, (pairs + 1) / 3, pairs / 3, 0})
	f.set("rope.mrope_interleaved", true) // This key and the next are for Ollama.
	f.set("ssm.v_head_reordered", true)
	return plainPositions(f, layers)
}

// groupedHead maps the index i of a value head in llama.cpp to the index of that head in our model. In our model,
// consecutive value heads share a key head. In llama.cpp, they cycle through the key heads.
func groupedHead(f *File, i int) int {
	heads, keyHeads := f.size("ssm.time_step_rank"), f.size("ssm.group_count")
	return i%keyHeads*(heads/keyHeads) + i/keyHeads
}

func qwen35Order(f *File, layer string, row int) int {
	// first is the first row that belongs to a value head, and width is the number of rows per head.
	first, width := 0, f.size("ssm.state_size")
	switch layer {
	case "attn_qkv", "ssm_conv1d":
		first = 2 * f.size("ssm.group_count") * width
	case "ssm_a", "ssm_dt", "ssm_alpha", "ssm_beta":
		width = 1
	case "attn_gate":
	default:
		return row
	}
	if row < first {
		return row
	}
	return first + groupedHead(f, (row-first)/width)*width + row%width
}
