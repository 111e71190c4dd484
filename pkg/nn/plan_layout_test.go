package nn

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// mobileNetwork has every layer that follows the layout of its input, and every border of a region.
// mark is called behind the convolutions, with the shape of their output, and returns two layers.
func mobileNetwork(mark func(shape ...any) [][]any) []Node {
	conv := func(side, filters int, fields ...any) [][]any {
		return append([][]any{append(l("conv2d", "filters", filters), fields...)}, mark(filters, side, side)...)
	}
	return layers(slices.Concat(
		conv(8, 16, "same", true), [][]any{l("batch_norm"), l("hard_swish", "name", "stem")},
		conv(8, 20, "kernel", 1, "bias", false), [][]any{l("batch_norm"), l("clip")},
		conv(8, 20, "groups", 20, "same", true), [][]any{l("batch_norm", "over", "lane"), l("silu", "name", "x"),
			l("global_avg_pool"), l("dense", "units", 20), l("hard_sigmoid"), l("reshape", "shape", []any{20, 1, 1}, "name", "gate"),
			l("multiply", "from", []string{"x", "gate"}), l("multiply", "value", 0.5)},
		conv(8, 16, "kernel", 1), [][]any{l("batch_norm", "name", "branch"), l("add", "from", []string{"stem", "branch"}), l("relu", "name", "sum"),
			l("concat", "from", []string{"sum", "x"}), l("scale"), l("max_pool", "size", 3, "stride", 1, "padding", 1),
			l("avg_pool", "size", 3, "stride", 2, "padding", 1, "count_include_pad", false)},
		conv(4, 36, "groups", 36, "same", true), [][]any{l("reshape", "shape", []any{36, -1}), l("transpose"), l("layer_norm"), l("dense", "units", 16),
			l("transpose"), l("reshape", "shape", []any{16, 4, 4})}, mark(16, 4, 4),
		conv(4, 16, "groups", 16, "same", true), [][]any{l("permute", "order", []any{1, 2, 0}), l("layer_norm"), l("permute", "order", []any{2, 0, 1})}, mark(16, 4, 4),
		[][]any{l("conv_transpose2d", "filters", 16, "groups", 16)}, mark(16, 8, 8),
		conv(4, 3, "stride", 2, "padding", 1), [][]any{l("tanh"), l("flatten"), l("dense", "units", 5)})...)
}

// layouts lists the layouts of the input and the output of each convolution, and what transposes do.
func layouts(p *Plan) (all []string) {
	for _, n := range p.g.Nodes {
		text := fmt.Sprintf("%+v", n.Layer)
		switch {
		case strings.HasPrefix(n.Kind, "conv"):
			all = append(all, fmt.Sprint(strings.Contains(text, "XLast:true"), strings.Contains(text, "YLast:true")))
		case n.Kind == "transpose" || n.Kind == "permute":
			all = append(all, fmt.Sprint("moves ", !n.Alias))
		}
	}
	return all
}

func TestChannelsLastChangesNoBit(t *testing.T) {
	in := classInput(5, 3, 8, 8)
	last := mustPlan(t, classSpec(2, mobileNetwork(func(...any) [][]any { return [][]any{l("identity"), l("identity")} })), in)
	planes := mustPlan(t, classSpec(2, mobileNetwork(func(shape ...any) [][]any { return [][]any{l("flatten"), l("reshape", "shape", shape)} })), in)
	want := []string{"false true", "true true", "true true", "true true", "true true", "moves false", "moves false",
		"true true", "moves false", "moves false", "true true", "true false"}
	if diff := cmp.Diff(want, layouts(last)); diff != "" {
		t.Errorf("layouts (-want +got):\n%s", diff)
	}
	if got := layouts(planes); slices.ContainsFunc(got, func(s string) bool { return s != "false false" && s != "moves true" }) {
		t.Errorf("flatten needs the logical order, but the layouts are %v", got)
	}
	var trainers []*Trainer
	for i, plan := range []*Plan{planes, last, last} {
		tr, err := NewTrainer(newEngineOf(t, tensor.Config{Threads: max(2*i-1, 1)}), plan, 8, 2)
		if err != nil {
			t.Fatal(err)
		}
		tr.Init()
		for s := range 3 {
			if _, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(in, s, 5, 3)}); err != nil {
				t.Fatal(err)
			}
		}
		trainers = append(trainers, tr)
		sameState(t, trainers[0], tr)
	}
}

// Layers that depend on the logical position of an element, and outputs, get planes.
func TestLogicalOrderIsKept(t *testing.T) {
	depthwise := l("conv2d", "filters", 16, "groups", 16, "same", true)
	for _, between := range [][]any{l("dropout"), l("group_norm"), l("softmax"), l("upsample"), l("layer_norm"), l("scale", "axis", -1),
		l("scale", "bias", true), l("reshape", "shape", []any{16, 4, 4}, "name", "same"), l("relu")} {
		plan := mustPlan(t, classSpec(2, layers(depthwise, between, depthwise, l("flatten"), l("dense", "units", 5))), classInput(5, 16, 4, 4))
		follows := between[0] == "relu" || between[0] == "reshape"
		if diff := cmp.Diff([]string{fmt.Sprint(false, follows), fmt.Sprint(follows, false)}, layouts(plan)); diff != "" {
			t.Errorf("%v (-want +got):\n%s", between, diff)
		}
	}
}

// The permutations of ConvNeXt do move data if they are applied in the opposite order.
func TestPermutationsInTheOtherDirectionMoveData(t *testing.T) {
	depthwise := l("conv2d", "filters", 16, "groups", 16, "same", true)
	plan := mustPlan(t, classSpec(2, layers(depthwise, l("permute", "order", []any{2, 0, 1}), l("layer_norm"), l("permute", "order", []any{1, 2, 0}),
		depthwise, l("flatten"), l("dense", "units", 5))), classInput(5, 16, 4, 4))
	if diff := cmp.Diff([]string{"false false", "moves true", "moves true", "false false"}, layouts(plan)); diff != "" {
		t.Errorf("layouts (-want +got):\n%s", diff)
	}
}

// A strided shortcut does not pass the layout on, so the narrow stages of a network keep their planes.
func TestChannelsLastEndsAtAStride(t *testing.T) {
	for stride, want := range map[int][]string{1: {"false true", "true true", "true false"}, 2: {"false false", "false true", "true false"}} {
		plan := mustPlan(t, classSpec(2, layers(l("conv2d", "filters", 16, "same", true), l("conv2d", "filters", 16, "kernel", 1, "stride", stride),
			l("conv2d", "filters", 16, "groups", 16, "same", true), l("flatten"), l("dense", "units", 5))), classInput(5, 3, 8, 8))
		if diff := cmp.Diff(want, layouts(plan)); diff != "" {
			t.Errorf("stride %d (-want +got):\n%s", stride, diff)
		}
	}
}
