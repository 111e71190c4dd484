package pretrained

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"

	nnlayer "github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The two matrices of a LoRA adapter are named by appending these suffixes to the name of the layer.
const (
	loraA = ".lora_A.weight"
	loraB = ".lora_B.weight"
)

// adapterKey converts the name of a tensor in a PEFT adapter file to its name in the adapted model, by removing the
// parts that PEFT adds.
func adapterKey(name string) string {
	return textName(strings.Replace(strings.TrimPrefix(name, "base_model.model."), ".base_layer.", ".", 1))
}

// key converts a tensor's name in the base model (Source.Name) to the key under which a.shapes lists the adapter's
// tensor. It returns "" if the adapter has no such tensor.
func (a *adapter) key(n *Network, name string) string {
	for _, key := range []string{n.prefix + name, name, n.prefix + n.ModuleName(name), n.ModuleName(name)} {
		if _, ok := a.shapes[key]; ok {
			return key
		}
	}
	return ""
}

// applyAdapter applies the folder's PEFT adapter to the base model's tensors. The last argument holds those tensors,
// and is modified in place.
//
// If the network gives a layer a LoRA adapter with the same rank and scale as the saved adapter, the saved matrices
// become the initial values of the network's adapter. For any other layer they are merged into the layer's weight.
// Complete tensors in the saved adapter, such as those of modules_to_save, replace the base model's tensors.
func (f *Folder) applyAdapter(n *Network, want []nn.Tensor, hash io.Writer, stored map[string]safetensors.Tensor) error {
	config, err := fs.ReadFile(f.files, AdapterConfig)
	if err != nil {
		return err
	}
	_, _ = hash.Write(config) // Writing to a hash never fails.
	file, tensors := map[string]safetensors.Tensor{}, map[string]safetensors.Tensor{}
	if err := f.readTensors(f.adapter.file, safetensors.ReadSized, hash, file); err != nil {
		return err
	}
	for name, t := range file {
		tensors[adapterKey(name)] = t
	}
	if err := f.adapter.check(n); err != nil {
		return err
	}
	for _, w := range want {
		s, ours := n.Source(w.Name)
		if !ours || s.New {
			continue
		}
		if t, saved := tensors[f.adapter.key(n, s.Name)]; saved {
			stored[s.Prefix+s.Name] = t
		}
		if layer, ok := strings.CutSuffix(s.Name, ".weight"); ok && f.adapter.key(n, layer+loraA) != "" {
			if err := f.adapter.apply(n, s, w.Shape, tensors, stored); err != nil {
				return err
			}
		}
	}
	return nil
}

// check returns an error if the adapter has a tensor that would have no effect on the network n. Tensors of an unused
// head, or of the vision and audio parts of a multimodal model, are allowed.
func (a *adapter) check(n *Network) error {
	layers, dense := map[string]bool{}, map[string]bool{}
	for layer := range n.adapted {
		dense[layer], dense[n.ModuleName(layer)] = true, true
	}
	for _, s := range n.sources {
		layers[s.Name], layers[n.ModuleName(s.Name)] = true, true
	}
	for _, key := range slices.Sorted(maps.Keys(a.shapes)) {
		name := strings.TrimPrefix(key, n.prefix)
		layer, isLoRA := strings.CutSuffix(strings.Replace(name, loraB, loraA, 1), loraA)
		if !isLoRA && !layers[layer] {
			layer = strings.TrimSuffix(strings.TrimSuffix(name, ".weight"), ".bias")
		}
		module, _, _ := strings.Cut(name, ".")
		switch {
		case n.tiedTo != nil && (module == "lm_head" || name == n.shared):
			return fmt.Errorf("the adapter changes %s, which is tied between the embeddings and the output head. "+
				"lockstep does not support modules_to_save or target_modules for tied weights. "+
				"Merge the adapter into its base model with PEFT's merge_and_unload", key)
		case slices.Contains([]string{"classifier", "pre_classifier", "pooler", "score", "lm_head", "head"}, module):
		// These modules process images or audio, and lockstep only uses the text model.
		case slices.Contains([]string{"vision_tower", "audio_tower", "visual", "multi_modal_projector", "embed_vision", "embed_audio"}, module):
			continue
		case !layers[layer], isLoRA && !dense[layer]:
			return fmt.Errorf("the adapter's tensor %s does not match any weight or dense layer of this %s model. "+
				"Check that the base model is the right one, or merge the adapter with PEFT's merge_and_unload", key, n.Family)
		}
		if isLoRA && (a.key(n, layer+loraA) == "" || a.key(n, layer+loraB) == "") {
			return fmt.Errorf("the adapter has only one of the two LoRA matrices of %s, so its file is incomplete", layer)
		}
	}
	return nil
}

// apply handles the adapter's two LoRA matrices for one dense layer, whose weight has the shape (outputs, inputs). If
// the network gives that layer an adapter of the same rank and scale, apply stores the matrices unchanged. Otherwise it
// merges them into the weight.
func (a *adapter) apply(n *Network, s Source, shape []int, tensors, stored map[string]safetensors.Tensor) error {
	layer := strings.TrimSuffix(s.Name, ".weight")
	key := a.key(n, layer+loraA)
	down, up, rank := tensors[key], tensors[a.key(n, layer+loraB)], 0
	if len(down.Shape) == 2 {
		rank = down.Shape[0]
	}
	if len(shape) != 2 || rank == 0 || !slices.Equal(down.Shape, []int{rank, shape[1]}) || !slices.Equal(up.Shape, []int{shape[0], rank}) {
		return fmt.Errorf("the LoRA matrices of %s have the shapes %v and %v, which do not fit its weight of shape %v; "+
			"check that the base model is the right one", layer, down.Shape, up.Shape, shape)
	}
	if down.F32 == nil || up.F32 == nil {
		return fmt.Errorf("the LoRA matrices of %s are not floating-point; save the adapter with floating-point weights", layer)
	}
	alpha, err := a.alphaOf(strings.TrimSuffix(key, loraA), rank)
	if err != nil {
		return err
	}
	if n.adapted[layer] && rank == n.rank && alpha == cmp.Or(n.alpha, float64(n.rank)) {
		stored[layer+loraA], stored[layer+loraB] = down, up
		return nil
	}
	w, found := n.find(s, stored)
	if !found || !slices.Equal(w.Shape, s.Shape(shape)) || w.F32 == nil && w.BF16 == nil {
		return nil // The caller reports a missing or mismatched weight.
	}
	// The weight is stored transposed, so the LoRA update B·A must be transposed too. Since (B·A)ᵀ = Aᵀ·Bᵀ, swap the
	// two matrices and transpose each.
	if s.Transposed {
		down.F32, up.F32 = Transpose(up.F32, shape[0], rank), Transpose(down.F32, rank, shape[1])
	}
	stored[s.Prefix+s.Name] = w.Map(func(t safetensors.Tensor) []float32 {
		wide := nn.Tensor{F32: t.F32, BF16: t.BF16}.Widen().F32
		if len(wide) == 0 { // The tensor was read without its values, so there is nothing to merge.
			return []float32{}
		}
		return nnlayer.MergeLoRA(nn.Args{"lora_rank": rank, "lora_alpha": alpha}, wide, down.F32, up.F32)
	})
	return nil
}
