package huggingface

import (
	"fmt"
	"slices"
	"strings"

	nnlayer "github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// These are the name suffixes of a dense layer's tensors.
const (
	weight = ".weight"
	bias   = ".bias"
	loraA  = ".lora_A.weight"
	loraB  = ".lora_B.weight"
)

// addWeights adds the weight files, with each tensor named as the chosen Python class expects.
func (e *export) addWeights() error {
	rest, head, err := e.splitHead()
	if err != nil {
		return err
	}
	if e.hasPooledHead() {
		e.addTensors(pretrained.DenseWeights, named("linear", head))
		head = nil
	} else if head, err = e.nameHead(head); err != nil {
		return err
	}
	rest = e.addProjections(rest)
	if e.Adapter {
		return e.addAdapter(rest, head)
	}
	tensors := head
	for _, t := range e.merge(rest) {
		stored := e.stored(t)
		tensors = append(tensors, stored)
		// PyTorch's batch norm has this extra buffer, which does not affect the results.
		if norm, ok := strings.CutSuffix(stored.Name, ".running_var"); ok {
			tensors = append(tensors, safetensors.Tensor{Name: norm + ".num_batches_tracked", Shape: []int{}, I64: []int64{0}})
		}
	}
	if e.needsPooler() {
		tensors = append(tensors, identity("pooler.dense", e.net.Width)...)
	}
	// DINOv2 has a mask token that only pretraining uses, so zeros suffice.
	if e.net.Family == "dinov2" && e.entry.Config["use_mask_token"] != false {
		name := choose(e.task == "", "", "dinov2.") + "embeddings.mask_token"
		tensors = append(tensors, safetensors.Tensor{Name: name, Shape: []int{1, e.net.Width}, F32: make([]float32, e.net.Width)})
	}
	e.addTensors("model.safetensors", tensors)
	return nil
}

// addProjections adds the weight files of the sentence-transformers Dense modules that project the embedding. It
// returns the remaining tensors.
func (e *export) addProjections(tensors []nn.Tensor) (rest []nn.Tensor) {
	modules := map[string][]safetensors.Tensor{}
	for _, t := range tensors {
		if s, _ := e.net.Source(t.Name); s.Module != "" {
			stored := e.stored(t)
			stored.Name = strings.TrimPrefix(stored.Name, s.Module+".")
			modules[s.Module] = append(modules[s.Module], stored)
		} else {
			rest = append(rest, t)
		}
	}
	for folder, own := range modules {
		e.addTensors(folder+"/model.safetensors", own)
	}
	return rest
}

// needsPooler reports whether the Python class has a pooler layer that our model lacks, so that the export must supply
// placeholder weights.
func (e *export) needsPooler() bool { return e.task == "" && e.net.Pooler }

// identity returns the weight and the bias of a dense layer that computes the identity function.
func identity(name string, width int) []safetensors.Tensor {
	w := make([]float32, width*width)
	for i := range width {
		w[i*width+i] = 1
	}
	return named(name, []safetensors.Tensor{{Name: weight, Shape: []int{width, width}, F32: w}, {Name: bias, Shape: []int{width}, F32: make([]float32, width)}})
}

func named(layer string, tensors []safetensors.Tensor) []safetensors.Tensor {
	for i := range tensors {
		tensors[i].Name = layer + tensors[i].Name
	}
	return tensors
}

// stored converts a tensor to the name and the memory layout that Hugging Face files use.
func (e *export) stored(t nn.Tensor) safetensors.Tensor {
	s, _ := e.net.Source(t.Name)
	out := safetensors.Tensor{Name: s.Name, Shape: s.Shape(t.Shape), F32: t.Widen().F32}
	if e.task != "" {
		out.Name = s.Prefix + s.Name
	}
	if s.Transposed {
		out.F32 = pretrained.Transpose(out.F32, t.Shape[0], t.Shape[1])
	}
	return out
}

// merge returns the tensors with each LoRA adapter merged into its weight matrix. A language model's embeddings and
// output head have no adapters, so they remain tied.
func (e *export) merge(tensors []nn.Tensor) (merged []nn.Tensor) {
	values := map[string][]float32{}
	for _, t := range tensors {
		values[t.Name] = t.F32
	}
	for _, t := range tensors {
		if layer, ok := strings.CutSuffix(t.Name, weight); ok && values[layer+loraA] != nil {
			t = t.Widen()
			t.F32 = nnlayer.MergeLoRA(nn.Args{"lora_rank": e.entry.Rank, "lora_alpha": e.entry.Alpha}, t.F32, values[layer+loraA], values[layer+loraB])
		}
		if !isAdapter(t.Name) {
			merged = append(merged, t)
		}
	}
	return merged
}

func isAdapter(tensor string) bool {
	return strings.HasSuffix(tensor, loraA) || strings.HasSuffix(tensor, loraB)
}

// lastDense returns the name of the last dense layer of a network.
func lastDense(n *pretrained.Network) string {
	for _, l := range slices.Backward(n.Layers) {
		if l.Kind == "dense" {
			return l.Name
		}
	}
	return ""
}

// splitHead separates the last layer of the head from the other tensors. It converts that layer to have one output per
// label, and folds the target's scaling into it, so that the outputs are in the units of the data. The layer's tensors
// are named only by their suffixes, ".weight" and ".bias".
func (e *export) splitHead() (rest []nn.Tensor, head []safetensors.Tensor, err error) {
	if !e.hasHead() {
		return e.Tensors, nil, nil
	}
	var w, b []float32
	layer, width, labels := lastDense(e.net), e.net.Width, len(e.Head.Labels)
	for _, t := range e.Tensors {
		switch t.Name {
		case layer + weight:
			w, width = slices.Clone(t.Widen().F32), t.Shape[1]
		case layer + bias:
			b = slices.Clone(t.Widen().F32)
		default:
			rest = append(rest, t)
		}
	}
	biased := b != nil || e.pooling != ""
	if b == nil {
		b = make([]float32, len(w)/width)
	}
	// Expand a single logit z to two classes, because softmax(0, z) is (1 - sigmoid(z), sigmoid(z)).
	if len(b) == 1 && labels == 2 {
		w, b = append(make([]float32, width), w...), []float32{0, b[0]}
	}
	if len(b) != labels {
		return nil, nil, fmt.Errorf("the head has %d outputs, but the target has %d labels; export it as ONNX instead", len(b), labels)
	}
	for i, scale := range e.Head.Scale {
		b[i] = float32(float64(float64(b[i])*scale) + e.Head.Shift[i])
		for j := i * width; j < (i+1)*width; j++ {
			w[j] = float32(float64(w[j]) * scale)
		}
	}
	head = []safetensors.Tensor{{Name: weight, Shape: []int{labels, width}, F32: w}, {Name: bias, Shape: []int{labels}, F32: b}}
	return rest, head[:choose(biased, 2, 1)], nil
}

// nameHead gives the weight and bias of the head's last layer their full names. It prefixes them with the name that
// this layer has in the model family's standard head.
func (e *export) nameHead(head []safetensors.Tensor) ([]safetensors.Tensor, error) {
	own, err := pretrained.Build(e.entry.Config, pretrained.Options{Output: pretrained.Head, Mode: pretrained.Full, PerToken: e.entry.PerToken})
	if err != nil {
		return nil, err
	}
	return named(lastDense(own), head), nil
}
