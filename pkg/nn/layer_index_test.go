package nn

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// tensorsOf returns the value of the field tensors, from pairs of names.
func tensorsOf(pairs ...string) map[string]any {
	m := map[string]any{}
	for pair := range slices.Chunk(pairs, 2) {
		m[pair[0]] = pair[1]
	}
	return m
}

func tokenInput(tokens int, shape ...int) Input {
	return inputOf(Value{Shape: shape, Tokens: tokens}, Target{Kind: TargetClass, Classes: 5})
}

// indexNetworks returns networks that move axes, compute with ids, and share tensors by name.
func indexNetworks() map[string]checkedNetwork {
	table, norm := tensorsOf("weight", "table[0:5]"), func(name string) map[string]any {
		return tensorsOf("weight", "norm.w", "bias", "norm.b", "running_mean", name+".mean", "running_var", name+".var")
	}
	return map[string]checkedNetwork{
		"indices": {classSpec(2, layers(l("reshape", "shape", []any{6}), l("embedding", "dim", 4, "tensors", table, "name", "words"),
			l("to_numbers", "from", from("input")), l("divide", "value", 2), l("floor", "name", "half"), l("embedding", "dim", 4, "tokens", 3), l("reshape", "shape", []any{6, 4}, "name", "groups"),
			l("add", "from", from("words", "groups")), l("reshape", "shape", []any{2, 3, 4}), l("permute", "order", []any{2, 0, 1}, "name", "x"),
			l("gather", "from", from("x", "half")), l("sin", "name", "s"), l("reduce", "from", from("x"), "axis", 1), l("cos"), l("expand", "shape", []any{0, 2, 3}, "name", "c"),
			l("multiply", "from", from("s", "c")), l("erf"), l("reshape", "shape", []any{6, 4}), l("dense", "units", 5, "tensors", table, "name", "logits"),
			l("parameter", "shape", []any{5, 4}, "tensors", table, "from", from("input")), l("reduce"), l("flatten", "name", "sums"),
			l("add", "from", from("logits", "sums"), "broadcast", true), l("reduce", "kind", "mean", "axis", 0), l("flatten"))), tokenInput(5, 2, 3)},
		"plain norms": {classSpec(2, layers(l("batch_norm", "affine", false), l("conv2d", "filters", 4, "kernel", 1, "bias", false), l("batch_norm", "affine", false), l("silu", "name", "x"),
			l("batch_norm", "tensors", norm("a")), l("tanh"), l("batch_norm", "tensors", norm("b")), l("group_norm", "groups", 2, "affine", false), l("tanh"),
			l("batch_norm", "affine", false, "over", "lane", "name", "y"), l("add", "from", from("x", "y")), l("batch_norm", "affine", false, "lr_factor", 0), l("flatten"),
			l("layer_norm", "affine", false), l("dense", "units", 6), l("rms_norm", "affine", false, "zero_centered", true), l("dense", "units", 5))), classInput(5, 2, 2, 3)},
		// The first dense layer gets no gradient at all.
		"detached": {classSpec(2, layers(l("dense", "units", 3), l("tanh"), l("greater", "value", 0), l("embedding", "dim", 3, "tokens", 2, "column", 1, "name", "e"),
			l("dense", "units", 3, "from", from("input"), "name", "x"), l("parameter", "deviation", 1, "lr_factor", 0, "name", "c"), l("add", "from", from("e", "x", "c")), l("dense", "units", 5))), classInput(5, 4)},
	}
}

// applied returns an executor of layers that make an output of some size.
func applied(t *testing.T, in Value, size int, model ...[]any) *Executor {
	t.Helper()
	spec := classSpec(1, layers(model...))
	spec.Loss, spec.Metrics = makeNode("mse"), nil
	return newTrainer(t, mustPlan(t, spec, inputOf(in, Target{Kind: TargetValue, Shape: []int{size}})), 2, 1).Executor()
}

func counting(n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(i)
	}
	return x
}

// The lengths reach every way in which a view is read: by a table of places, by runs and by matrices.
func TestPermuteMovesEveryElement(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		order := random.Perm(1 + random.IntN(5))
		shape, out := make([]int, len(order)), make([]int, len(order))
		for i := range shape {
			shape[i] = []int{1, 2, 3, 9, 17}[random.IntN(5-len(order)/5)]
		}
		for i, axis := range order {
			out[i] = shape[axis]
		}
		n := shapes.Size(shape)
		y, err := applied(t, Value{Shape: shape}, n, l("permute", "order", order), l("flatten")).Predict(&Batch{Inputs: []Column{{F32: counting(2 * n)}}}, 2)
		if err != nil {
			t.Fatal(err)
		}
		for at, got := range y {
			want := at / n * n
			for i, index := range unravel(at%n, out) {
				want += index * shapes.Size(shape[order[i]+1:])
			}
			if got != float32(want) {
				t.Fatalf("%v in the order %v: element %d is %v, want %d", shape, order, at, got, want)
			}
		}
	}
}

func TestGatherBroadcasts(t *testing.T) {
	for _, c := range []struct {
		x, index []int
		of       []float64
		want     []float32
	}{
		{[]int{6}, []int{7}, []float64{5, 5, 1, 6, -1, 1.5, 1e30}, []float32{5, 5, 1, 0, 0, 0, 0}},
		{[]int{6}, []int{2, 2}, []float64{5, 4, 1, 2}, []float32{5, 4, 1, 2}},
		{[]int{2, 3}, []int{2}, []float64{2, 1}, []float32{2, 1, 5, 4}},
		{[]int{2, 1, 3}, []int{2, 1}, []float64{2, 1}, []float32{2, 1, 5, 4}},
		{[]int{2, 3}, []int{2, 2, 1}, []float64{0, 1, 2, 0}, []float32{0, 4, 2, 3}},
	} {
		y, err := applied(t, Value{Shape: c.x}, len(c.want), l("values", "of", c.of), l("reshape", "shape", c.index, "name", "i"), l("gather", "from", from("input", "i")), l("flatten")).
			Predict(&Batch{Inputs: []Column{{F32: counting(6)}}}, 1)
		if err != nil || !slices.Equal(y, c.want) {
			t.Errorf("%v at %v: %v, want %v; error %v", c.x, c.index, y, c.want, err)
		}
	}
}

func TestRareFunctionsAreAccurate(t *testing.T) {
	x := []float32{0, 1e-30, math.Pi, 1e5, -3e6, 1 << 24, float32(math.Inf(1)), float32(math.Inf(-1)), float32(math.NaN())}
	for v := float32(-7); v < 7; v += 1. / 1021 {
		x = append(x, v)
	}
	for kind, f := range map[string]func(float64) float64{"sin": math.Sin, "cos": math.Cos, "erf": math.Erf, "floor": math.Floor} {
		y, err := applied(t, Value{Shape: []int{len(x)}}, len(x), l(kind)).Predict(&Batch{Inputs: []Column{{F32: x}}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		for i, v := range x {
			if got, want := float64(y[i]), f(float64(v)); math.IsNaN(got) != math.IsNaN(want) || math.Abs(got-want) > 3e-7*math.Abs(want) {
				t.Fatalf("%s(%v) = %v, want %v", kind, v, got, want)
			}
		}
	}
}

// Scores that a mask hides change neither the loss nor the gradient, however the mask is applied.
func TestInfiniteMasksGiveNoNaN(t *testing.T) {
	var first []float32
	for _, hidden := range []float32{-1e9, -math.MaxFloat32, float32(math.Inf(-1))} {
		for _, masking := range [][]any{l("add", "from", from("x", "mask"), "broadcast", true), l("where", "from", from("mask", "mask", "x"))} {
			spec, in := classSpec(1, layers(l("dense", "units", 3, "name", "x"), l("parameter", "lr_factor", 0, "name", "mask"), append(masking, "name", "scores"),
				l("softmax", "name", "a"), l("log_softmax", "from", from("scores")), l("exp", "name", "b"), l("reduce", "kind", "max", "from", from("scores"), "name", "c"),
				l("concat", "from", from("a", "b", "c"), "axis", -1), l("flatten"), l("dense", "units", 5))), classInput(5, 2, 4)
			spec.Exact = false
			plan, err := mustPlan(t, spec, in).StartFrom([]Tensor{{Name: "mask.weight", Shape: []int{3}, F32: []float32{0, hidden, 0}}})
			if err != nil {
				t.Fatal(err)
			}
			tr := newTrainer(t, plan, 4, 1)
			got := append([]float32{float32(lossAt(t, tr, makeBatch(in, 0, 4)))}, tr.grad.Floats...)
			if first == nil {
				first = got
			}
			if !slices.Equal(got, first) {
				t.Errorf("%s with %v: loss and gradient %v, want %v", masking[0], hidden, got, first)
			}
		}
	}
}

func TestComputedIdsAreChecked(t *testing.T) {
	in := classInput(5, 2)
	tr := newTrainer(t, mustPlan(t, classSpec(1, layers(l("embedding", "dim", 2, "tokens", 3), l("relu"), l("flatten"), l("dense", "units", 5))), in), 2, 1)
	for _, id := range []float32{3, -1, 0.5, 1e30, float32(math.NaN()), 2} {
		b := makeBatch(in, 0, 2)
		b.Inputs[0].F32 = []float32{0, 1, 2, id}
		_, predicted := tr.Executor().Predict(b, 2)
		for _, err := range []error{predicted, tr.Gradient(b, nil)} {
			if (err == nil) != (id == 2) || err != nil && !strings.Contains(err.Error(), "model[0].embedding: the input has the id") {
				t.Errorf("id %v: error %v", id, err)
			}
		}
	}
}

func TestMistakesWithAxesAndIds(t *testing.T) {
	numbers, tokens := classInput(5, 2, 3), tokenInput(1<<24+1, 5)
	sequences := Input{Features: []Feature{{Name: "x", Value: Value{Shape: []int{4, 2, 1}, Variable: true}}}, Targets: numbers.Targets}
	for want, c := range map[string]struct {
		in    Input
		layer []any
	}{
		"must list every axis once":                 {numbers, l("permute", "order", []any{1, 1})},
		"has 3 numbers, but the input has 2 axes":   {numbers, l("permute", "order", []any{2, 0, 1})},
		"(0, 0, 1) leaves out an axis":              {sequences, l("permute", "order", []any{0, 0, 1})},
		"must begin with 0":                         {sequences, l("expand", "shape", []any{4, 2, 3})},
		"cannot change an axis of length 3 to 6":    {numbers, l("expand", "shape", []any{2, 6})},
		"limit of 1073741824 numbers":               {classInput(5, 1, 1), l("expand", "shape", []any{1 << 30, 2})},
		"set the layer's field tokens":              {numbers, l("embedding", "dim", 2)},
		"the limit is 16777216":                     {numbers, l("embedding", "dim", 2, "tokens", 1<<25)},
		"to_numbers can represent at most 16777216": {tokens, l("to_numbers")},
		"output is token ids":                       {tokens, l("flatten")},
		"permute works on numbers":                  {tokens, l("permute", "order", 0)},
	} {
		if _, err := NewPlan(classSpec(1, layers(c.layer)), c.in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}
