package weights

import (
	"cmp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/input/startmodel"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The names of the tensors of a LoRA adapter, after that of its layer.
const (
	loraA = ".lora_A.weight"
	loraB = ".lora_B.weight"
)

// adapters returns the fields of the layers that have a LoRA adapter, by the layer's name.
func adapters(plan *nn.Plan) map[string]nn.Args {
	all := map[string]nn.Args{}
	if plan == nil {
		return all
	}
	_, layers := plan.Graph()
	for _, l := range layers {
		if l.Args.Int("lora_rank") > 0 {
			all[l.Name] = l.Args
		}
	}
	return all
}

// sameAdapter reports whether two layers have adapters of equal rank and scale.
func sameAdapter(a, b nn.Args) bool {
	alpha := func(l nn.Args) float64 { return cmp.Or(l.Float("lora_alpha"), float64(l.Int("lora_rank"))) }
	return a.Int("lora_rank") == b.Int("lora_rank") && alpha(a) == alpha(b)
}

// mergeAdapters adds each adapter of the file that the network cannot continue to the weight of its
// layer, so that the layer computes what it did. It returns the tensors without those adapters.
func (r *Report) mergeAdapters(spec *job.Spec, file []safetensors.Tensor, metadata map[string]string, plan *nn.Plan) ([]safetensors.Tensor, error) {
	if !slices.ContainsFunc(file, func(t safetensors.Tensor) bool { return strings.HasSuffix(t.Name, loraA) }) {
		return file, nil
	}
	then, now := adapters(startmodel.Parse(spec, metadata).Plan), adapters(plan)
	byName, inNetwork, merged := map[string]*safetensors.Tensor{}, map[string]bool{}, map[string]bool{}
	for i, t := range file {
		if _, ok := spec.Start.Name(t.Name); ok {
			byName[t.Name] = &file[i]
		}
	}
	for _, t := range plan.Tensors() {
		inNetwork[t.Name] = true
	}
	for _, t := range file {
		layer, isAdapter := strings.CutSuffix(t.Name, loraA)
		w, a, b := byName[layer+".weight"], byName[layer+loraA], byName[layer+loraB]
		name, _ := spec.Start.Name(layer + ".weight")
		adapter, _ := spec.Start.Name(t.Name)
		old, own := then[layer], now[strings.TrimSuffix(name, ".weight")]
		switch {
		case !isAdapter || w == nil || a == nil || b == nil || !inNetwork[name]:
		case own == nil && inNetwork[adapter]: // an ordinary layer has that name
		case own != nil && (old == nil || sameAdapter(old, own)):
		case old == nil || !fitAdapter(w, a, b, old.Int("lora_rank")):
			return nil, bad("start.weights", "%s has a LoRA adapter for %s, which cannot be merged because the file does not describe it; "+
				"give the layer the same lora_rank and lora_alpha, or add the adapters to start.skip", spec.Start.Weights, layer)
		default:
			if err := merge(old, w, *a, *b); err != nil {
				return nil, bad("start.weights", "%v", err)
			}
			r.Merged, merged[a.Name], merged[b.Name] = append(r.Merged, layer), true, true
		}
	}
	return slices.DeleteFunc(file, func(t safetensors.Tensor) bool { return merged[t.Name] }), nil
}

// merge adds the adapter of a layer with some fields to its weight. A weight in a file stays there.
func merge(fields nn.Args, w *safetensors.Tensor, a, b safetensors.Tensor) error {
	a, errA := a.Load()
	b, errB := b.Load()
	widen(&a, &b)
	*w = w.Map(func(t safetensors.Tensor) []float32 {
		if widen(&t); len(t.F32) == 0 { // an outline has no elements
			return t.F32
		}
		return nn.MergeLoRA(fields, t.F32, a.F32, b.F32)
	})
	return cmp.Or(errA, errB)
}

// fitAdapter reports whether the tensors are W (Out, In), A (Rank, In) and B (Out, Rank).
func fitAdapter(w, a, b *safetensors.Tensor, rank int) bool {
	return isFloat(w) && isFloat(a) && isFloat(b) && len(w.Shape) == 2 &&
		slices.Equal(a.Shape, []int{rank, w.Shape[1]}) && slices.Equal(b.Shape, []int{w.Shape[0], rank})
}

func isFloat(t *safetensors.Tensor) bool {
	return t.DType() == safetensors.F32 || t.DType() == safetensors.BF16
}

// widen converts bfloat16 tensors to float32.
func widen(tensors ...*safetensors.Tensor) {
	for _, t := range tensors {
		t.F32, t.BF16 = nn.Tensor{F32: t.F32, BF16: t.BF16}.Widen().F32, nil
	}
}
