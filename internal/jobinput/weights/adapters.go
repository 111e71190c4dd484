package weights

import (
	"cmp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The two tensors of a LoRA adapter are named by appending these suffixes to the name of the layer.
const (
	loraA = ".lora_A.weight"
	loraB = ".lora_B.weight"
)

// adapters returns the settings of each layer that has a LoRA adapter, keyed by the layer's name.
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

// mergeAdapters handles LoRA adapters in the file that the new network cannot continue to train, because the layer now
// has no adapter or one with a different rank or scale. It merges each such adapter into its layer's weight, so that
// the layer still computes the same function. It returns the file's tensors without the merged adapters.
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
		// The tensor is named like a LoRA adapter, but the network uses that name for an ordinary layer, so keep it.
		case own == nil && inNetwork[adapter]:
		case own != nil && (old == nil || sameAdapter(old, own)):
		case old == nil || !fitAdapter(w, a, b, old.Int("lora_rank")):
			return nil, fieldErrorf("start.weights", "%s has a LoRA adapter for %s, which cannot be merged because the file does not describe it; "+
				"give the layer the same lora_rank and lora_alpha, or add the adapters to start.skip", spec.Start.Weights, layer)
		default:
			if err := merge(old, w, *a, *b); err != nil {
				return nil, fieldErrorf("start.weights", "%v", err)
			}
			r.Merged, merged[a.Name], merged[b.Name] = append(r.Merged, layer), true, true
		}
	}
	return slices.DeleteFunc(file, func(t safetensors.Tensor) bool { return merged[t.Name] }), nil
}

// merge adds the LoRA adapter with the matrices a and b to the weight w. The first argument holds the layer's settings,
// including the adapter's rank and scale. If w is streamed from a file, it is not loaded here, and the adapter is added
// when w is read.
func merge(fields nn.Args, w *safetensors.Tensor, a, b safetensors.Tensor) error {
	a, errA := a.Load()
	b, errB := b.Load()
	widen(&a, &b)
	*w = w.Map(func(t safetensors.Tensor) []float32 {
		widen(&t)
		if len(t.F32) == 0 { // The tensor was read without its values, so there is nothing to merge.
			return t.F32
		}
		return layer.MergeLoRA(fields, t.F32, a.F32, b.F32)
	})
	return cmp.Or(errA, errB)
}

// fitAdapter reports whether w, a and b are floating-point tensors with the shapes of a dense layer's weight and its
// LoRA matrices. For a layer with In inputs and Out outputs, these are w (Out, In), a (rank, In) and b (Out, rank).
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
