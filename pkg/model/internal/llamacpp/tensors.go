package llamacpp

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	nnlayer "github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/format/gguf"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// rename returns a tensor's name in llama.cpp, such as "blk.7.ffn_up.weight", and the layer part of that name, such as
// "ffn_up". Both are "" if llama.cpp has no such tensor.
func (f *File) rename(tensor string) (name, layer string) {
	names := map[string]string{"embed_tokens": "token_embd", "norm": "output_norm", "lm_head": "output",
		"input_layernorm": "attn_norm", "post_attention_layernorm": "ffn_norm", "self_attn.q_norm": "attn_q_norm", "self_attn.k_norm": "attn_k_norm",
		"self_attn.q_proj": "attn_q", "self_attn.k_proj": "attn_k", "self_attn.v_proj": "attn_v", "self_attn.qkv_proj": "attn_qkv", "self_attn.o_proj": "attn_output",
		"mlp.gate_proj": "ffn_gate", "mlp.up_proj": "ffn_up", "mlp.gate_up_proj": "ffn_up", "mlp.down_proj": "ffn_down",
		"pre_feedforward_layernorm": "ffn_norm", "post_feedforward_layernorm": "post_ffw_norm",
		"wte": "token_embd", "wpe": "position_embd", "ln_f": "output_norm", "ln_1": "attn_norm", "ln_2": "ffn_norm",
		"attn.c_attn": "attn_qkv", "attn.c_proj": "attn_output", "mlp.c_fc": "ffn_up", "mlp.c_proj": "ffn_down"}
	maps.Copy(names, f.arch.names)
	source, _ := f.model.Entry.Network.Source(tensor)
	parts, block := strings.Split(source.Name, "."), ""
	if len(parts) > 2 { // The tensor belongs to a block, as in layers.7.mlp.up_proj.weight.
		parts, block = parts[2:], "blk."+parts[1]+"."
	}
	// For a tensor that is neither a weight nor a bias, the table of llama.cpp names holds the complete name.
	if whole := names[strings.Join(parts, ".")]; whole != "" {
		layer, _, _ = strings.Cut(whole, ".")
		return block + whole, layer
	}
	last := len(parts) - 1
	layer = names[strings.Join(parts[:last], ".")]
	if layer == "" {
		return "", ""
	}
	return block + layer + "." + parts[last], layer
}

// shapeOf returns the shape of the tensor with the given llama.cpp name, or nil if the model has no such tensor.
func (f *File) shapeOf(tensor string) []int {
	for _, t := range f.model.Tensors {
		if name, _ := f.rename(t.Name); name == tensor {
			return t.Shape
		}
	}
	return nil
}

// inputsOf returns the number of columns of the matrix with the given llama.cpp name, or 0 if the model has no such
// matrix.
func (f *File) inputsOf(matrix string) int {
	if shape := f.shapeOf(matrix); shape != nil {
		return shape[len(shape)-1]
	}
	return 0
}

func (f *File) addTensors() error {
	unquantized := 0
	for _, t := range f.model.Tensors {
		name, layer := f.rename(t.Name)
		switch {
		case strings.Contains(t.Name, ".lora_"):
			continue
		case name == "", strings.HasSuffix(name, ".bias") && !slices.Contains(strings.Fields(f.arch.biased), layer):
			return fmt.Errorf("the tensor %s has no counterpart in llama.cpp's %s", t.Name, f.arch.name)
		}
		out := gguf.Tensor{Name: name, Shape: t.Shape, Type: f.model.Type, Rows: f.rows(t, layer)}
		if layer == "ssm_conv1d" { // The shape is (channels, 1, kernel size). Drop the middle axis.
			out.Shape, out.Type = []int{t.Shape[0], t.Shape[2]}, gguf.F32
		} else if len(t.Shape) == 1 || layer == "position_embd" {
			out.Type = gguf.F32
		} else if out.Type == gguf.Q8 && t.Shape[1]%gguf.Block != 0 {
			out.Type = gguf.F16
			unquantized++
		}
		f.tensors = append(f.tensors, out)
	}
	if unquantized > 0 {
		f.note("matrices whose row length is not a multiple of %d cannot be quantized, and stay in f16; the model has %d of them", gguf.Block, unquantized)
	}
	slices.SortFunc(f.tensors, func(a, b gguf.Tensor) int { return strings.Compare(a.Name, b.Name) })
	return nil
}

// rows returns an iterator over the rows of a tensor, in the order and form that llama.cpp expects, and with any LoRA
// adapter merged in. Each element of a vector counts as a row.
func (f *File) rows(t nn.Tensor, layer string) func(each func([]float32) error) error {
	return func(each func([]float32) error) error {
		loaded, err := t.Load()
		if err != nil {
			return err
		}
		a, b, err := f.adapter(t.Name)
		row, rank := make([]float32, (len(loaded.F32)+len(loaded.BF16))/t.Shape[0]), f.model.Entry.Rank
		lora := nn.Args{"lora_rank": rank, "lora_alpha": f.model.Entry.Alpha}
		for i := 0; i < t.Shape[0] && err == nil; i++ {
			from := i
			if f.arch.order != nil {
				from = f.arch.order(f, layer, i)
			}
			copyRow(row, loaded, from)
			if a != nil {
				row = nnlayer.MergeLoRA(lora, row, a, b[from*rank:][:rank])
			} else if f.arch.centeredNorms && strings.HasSuffix(layer, "_norm") && layer != "ssm_norm" {
				row[0]++
			}
			if f.arch.edit != nil {
				f.arch.edit(f, layer, row)
			}
			err = each(row)
		}
		return err
	}
}

func copyRow(row []float32, t nn.Tensor, i int) {
	if t.BF16 == nil {
		copy(row, t.F32[i*len(row):])
		return
	}
	for j, bits := range t.BF16[i*len(row):][:len(row)] {
		row[j] = math.Float32frombits(uint32(bits) << 16)
	}
}

// adapter returns the LoRA matrices A and B of the named weight. Both are nil if the weight has no adapter.
func (f *File) adapter(weight string) (a, b []float32, err error) {
	layer := strings.TrimSuffix(weight, ".weight")
	for _, t := range f.model.Tensors {
		if into := map[string]*[]float32{layer + ".lora_A.weight": &a, layer + ".lora_B.weight": &b}[t.Name]; into != nil {
			if t, err = t.Load(); err != nil {
				return nil, nil, err
			}
			*into = t.Widen().F32
		}
	}
	return a, b, nil
}
