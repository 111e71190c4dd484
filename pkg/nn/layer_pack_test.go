package nn

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
)

// inspected returns the gradients and buffers of a first step.
func inspected(t *testing.T, spec Spec, in Input, b *Batch) Inspection {
	t.Helper()
	got, err := newTrainer(t, mustPlan(t, spec, in), b.Len(), spec.Lanes).Inspect(b)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

// A network between pack and unpack has the gradients of one that masks its padding, also those of a trained mask.
func TestPackingEqualsMasking(t *testing.T) {
	const steps = layer.QueryBlock + 6
	in := classInput(3, steps, 2)
	b := makeBatch(in, 0, 2, 2)
	real, length := Column{}, Column{Offsets: []int{0}}
	for _, n := range []int{3, steps, 0, steps - 2} {
		real.F32 = slices.Concat(real.F32, slices.Repeat([]float32{1}, n), make([]float32, steps-n))
		length.I32, length.Offsets = make([]int32, len(length.I32)+n), append(length.Offsets, len(length.I32)+n)
	}
	spec := func(pack, unpack []any) Spec {
		return classSpec(2, layers(l("log", "from", from("real")), l("reshape", "shape", []any{1, 1, steps}, "name", "hidden"),
			l("dense", "units", steps, "from", from("x"), "name", "wide"), l("add", "from", from("wide", "hidden"), "broadcast", true, "name", "mask"),
			pack, l("dense", "units", 12, "name", "qkv"), l("dot_product_attention", "heads", 2, "mask", true, "from", from("qkv", "mask"), "name", "y"),
			unpack, l("flatten"), l("dense", "units", 3)))
	}
	in.Features, b.Inputs = []Feature{{Name: "x", Value: in.Features[0].Value}, {Name: "real", Value: Value{Shape: []int{steps, 1}}}}, append(b.Inputs, real)
	want := inspected(t, spec(l("identity", "from", from("wide")), l("multiply", "from", from("y", "real"))), in, b)
	in.Features, b.Inputs = append(in.Features, Feature{Name: "length", Value: Value{Shape: []int{steps}, Tokens: 1, Variable: true}}), append(b.Inputs, length)
	got := inspected(t, spec(l("pack", "from", from("length", "wide")), l("unpack", "from", from("length", "y"))), in, b)
	for i, w := range want.Gradients {
		if !cmp.Equal(w.F32, got.Gradients[i].F32, cmpopts.EquateApprox(1e-4, 1e-5*float64(slices.Max(w.F32)))) {
			t.Errorf("the gradient of %s differs", w.Name)
		}
	}
	for _, wrong := range [][]any{l("pack", "from", from("wide")), l("pack", "from", from("length", "mask")), l("unpack", "from", from("length", "wide"))} {
		if _, err := NewPlan(spec(wrong, l("unpack", "from", from("length", "y"))), in); err == nil {
			t.Errorf("%v is accepted", wrong)
		}
	}
}

func TestBatchOfOneLeavesRunningStatistics(t *testing.T) {
	in := classInput(3, 2)
	for _, over := range []string{"batch", "lane"} {
		got := inspected(t, classSpec(2, layers(l("batch_norm", "over", over), l("dense", "units", 3))), in, makeBatch(in, 0, 1, 0))
		if mean, variance := got.Buffers[0].F32, got.Buffers[1].F32; mean[0] != 0 || variance[0] != 1 {
			t.Errorf("over %s: mean %v, variance %v", over, mean, variance)
		}
	}
}
