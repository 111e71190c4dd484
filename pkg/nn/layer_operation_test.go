package nn

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// focalLoss returns -(1-p)^gamma log p, where p is the probability of the target class.
func focalLoss(gamma float64) Node {
	return composed("cross_entropy", l("log_softmax", "name", "all"), l("gather", "from", from("all", "target"), "name", "log"),
		l("exp"), l("multiply", "value", -1), l("add", "value", 1), l("pow", "exponent", gamma, "name", "weight"),
		l("multiply", "from", from("weight", "log")), l("multiply", "value", -1))
}

func composed(like string, specs ...[]any) Node {
	return Node{Kind: objective.CustomLoss, Path: "loss", Fields: map[string]any{"name": "mine", "like": like, "layers": layers(specs...)}}
}

// operationNetworks returns networks with all primitive operations, and with composed losses.
func operationNetworks() map[string]checkedNetwork {
	with := func(loss Node, in Input, model ...[]any) checkedNetwork {
		s := classSpec(2, layers(model...))
		s.Loss, s.Metrics = loss, nil
		return checkedNetwork{s, in}
	}
	mixed := classInput(5, 4)
	mixed.Targets[0].Mixed = true
	return map[string]checkedNetwork{
		"operations": with(focalLoss(2), classInput(5, 3, 4),
			l("dense", "units", 4, "name", "x"), l("parameter", "deviation", 1, "name", "w"), l("subtract", "from", from("x", "w"), "name", "d"),
			l("abs"), l("add", "value", 0.5), l("sqrt"), l("log", "name", "a"), l("exp", "from", from("d")), l("reduce", "kind", "mean", "axis", 0, "name", "e"),
			l("divide", "from", from("a", "e"), "name", "q"), l("maximum", "from", from("q", "x")), l("minimum", "value", 0.7, "name", "m"),
			l("matmul", "from", from("m", "x"), "transposed", true), l("pow", "exponent", 3), l("stop_gradient", "name", "scores"), l("matmul", "from", from("scores", "m"), "name", "y"),
			l("greater", "from", from("x", "w"), "name", "above"), l("where", "from", from("above", "y", "d"), "name", "z"),
			l("reduce", "kind", "max", "name", "top"), l("equal", "from", from("top", "z")), l("reduce", "name", "one"),
			l("gather", "from", from("z", "one"), "name", "second"), l("values", "of", []any{1, -2, 3, 0.5}, "name", "v"),
			l("add", "from", from("second", "v"), "broadcast", true, "name", "s"), l("multiply", "from", from("s", "z")),
			l("reduce", "kind", "logsumexp", "axis", 0), l("flatten"), l("dense", "units", 5)),
		"mixed focal": with(focalLoss(1.5), mixed, l("dense", "units", 5), l("softmax")),
		"log cosh": with(composed("mse", l("subtract", "from", from("output", "target"), "name", "d"), l("multiply", "value", -2), l("softplus", "name", "s"), l("add", "from", from("d", "s"))),
			inputOf(Value{Shape: []int{4}}, Target{Kind: TargetValue, Shape: []int{3}}), l("dense", "units", 3)),
	}
}

// composer draws layers at random. Their values have the shape (2, 3) or broadcast to it, and stay moderate.
type composer struct {
	*rand.Rand
	positions int // 1 if the layers see a sequence of such values
	model     [][]any
	names     []string // of the values that later layers may read
	unread    []string
}

func (c *composer) add(kind string, in []string, fields ...any) string {
	name := fmt.Sprint("v", len(c.model))
	c.model = append(c.model, slices.Concat(l(kind, "name", name, "from", in), fields))
	c.unread = append(slices.DeleteFunc(c.unread, func(u string) bool { return slices.Contains(in, u) }), name)
	return name
}

func (c *composer) one(of ...string) string { return of[c.IntN(len(of))] }

// whole gives a value the shape (2, 3).
func (c *composer) whole(x string) []string {
	return from(c.add("add", from(x, "v0"), "broadcast", true))
}

func (c *composer) draw() string {
	x, y, axis := c.one(c.names...), c.one(c.names...), c.positions+c.IntN(2)
	positive := func() []string { return from(c.add("add", from(c.add("softplus", from(y))), "value", 0.5)) }
	switch c.IntN(11) {
	case 0:
		return c.add(c.one("subtract", "multiply", "maximum", "minimum"), from(x, y))
	case 1:
		return c.add("divide", append(from(x), positive()...))
	case 2:
		return c.add(c.one("log", "sqrt"), positive())
	case 3:
		return c.add("pow", positive(), "exponent", float64(c.IntN(9)-4)/2)
	case 4:
		return c.add(c.one("exp", "abs", "gelu", "hard_sigmoid", "softmax", "log_softmax", "l2_norm", "stop_gradient"), from(c.add("tanh", c.whole(x))))
	case 5:
		return c.add("reduce", c.whole(x), "kind", c.one("sum", "mean", "max", "logsumexp"), "axis", axis)
	case 6:
		return c.add("where", from(c.add("greater", from("v0"), "value", c.Float64()-0.5), x, y))
	case 7:
		w := c.add("parameter", from(x), "shape", []any{1 + c.IntN(2), 1 + 2*c.IntN(2)}, "deviation", 1)
		return c.add("multiply", from(w, y))
	case 8:
		scores := c.add("matmul", slices.Concat(c.whole(x), c.whole(y)), "transposed", true)
		return c.add("tanh", from(c.add("matmul", from(scores, "v0"))))
	case 9:
		rest := c.add("slice", c.whole(x), "axis", axis, "start", 1)
		return c.add("pad", from(rest), "axis", axis, c.one("before", "after"), 1)
	}
	index := c.add("values", from(x), "of", c.IntN(3))
	return c.add("gather", append(c.whole(y), index))
}

// randomComposition returns a network that reads (2, 4) and predicts one of three classes, for a
// record or for each position.
func randomComposition(seed uint64, positions int) Spec {
	c := &composer{Rand: rand.New(rand.NewPCG(seed, 1)), positions: positions}
	c.names = from(c.add("dense", nil, "units", 3))
	for range 3 + c.IntN(8) {
		c.names = append(c.names, c.draw())
	}
	sum := "v0"
	for _, x := range slices.Clone(c.unread) {
		sum = c.add("add", from(sum, x), "broadcast", true)
	}
	s := classSpec(2, layers(append(c.model, l("reshape", "shape", []any{0, 6}[1-positions:]), l("dense", "units", 3))...))
	s.Loss, s.Exact = focalLoss(float64(2+c.IntN(4))/2), false
	return s
}

// Random compositions agree with central differences in float64. On packed sequences they agree with
// those of the network that has every position as a record.
func TestRandomCompositions(t *testing.T) {
	const longest = 3
	in := classInput(3, 2, 4)
	sequences := Input{Features: []Feature{{Name: "x", Value: Value{Shape: []int{longest, 2, 4}, Variable: true}}},
		Targets: []Target{{Name: "y", Kind: TargetClass, Classes: 3, Shape: []int{longest}, Along: "x"}}}
	for seed := range tier.Below(tier.CI, 10, tier.Pick[uint64](30, 60)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			fixed, b := newTrainer(t, mustPlan(t, randomComposition(seed, 0), in), 7, 2), makeBatch(in, int(seed), 4, 3)
			compareGradient(t, fixed, b, tier.Pick(5, 48))
			packed := newTrainer(t, mustPlan(t, randomComposition(seed, 1), sequences), 5, 2)
			positions := &Batch{Lanes: b.Lanes, Rows: []int{0, 3, 5}, Inputs: []Column{{F32: b.Inputs[0].F32, Offsets: []int{0, 3, 3, 4, 6, 7}}}, Targets: []Column{{I32: b.Targets[0].I32}}}
			if got, want := lossAt(t, packed, positions), lossAt(t, fixed, b); got != want || !slices.Equal(packed.grad.Floats, fixed.grad.Floats) {
				t.Errorf("packed: loss %v and gradient %v\nwant %v and %v", got, packed.grad.Floats, want, fixed.grad.Floats)
			}
			if n := alloctest.PerRun(2, func() { _ = packed.Gradient(positions, nil) }); n > 0 {
				t.Errorf("a step allocates %v times", n)
			}
		})
	}
}

// A batch that takes several chunks of a program gives the same bits however it is cut.
func TestChunksOfProgramsChangeNoBit(t *testing.T) {
	n, rows := operationNetworks()["operations"], 3*objective.LossChunk
	n.in.Features[0].Shape = []int{8, 4}
	plan, b := mustPlan(t, n.spec, n.in), makeBatch(n.in, 0, rows, rows+1)
	whole, turns := newTrainer(t, plan, 2*rows+1, 2), newTrainer(t, plan, rows+1, 2)
	for _, tr := range []*Trainer{whole, turns} {
		if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
			t.Fatal(err)
		}
	}
	sameState(t, whole, turns)
}

// The placeholder of a masked target does not reach the loss or the gradient, even as NaN.
func TestComposedLossSkipsMaskedTargets(t *testing.T) {
	spec := classSpec(1, layers(l("dense", "units", 1)))
	spec.Loss, spec.Metrics, spec.Exact = composed("mse", l("divide", "from", from("output", "target")), l("pow", "exponent", 2)), nil, false
	plan := mustPlan(t, spec, Input{Features: []Feature{{Name: "x", Value: Value{Shape: []int{1}}}}, Targets: []Target{{Name: "y", Kind: TargetValue}}})
	var results []string
	for _, rows := range []int{1, 2} {
		tr := newTrainer(t, plan, 2, 1)
		b := &Batch{Lanes: []int{0}, Rows: []int{0, rows}, Inputs: []Column{{F32: []float32{1, 2}[:rows]}},
			Targets: []Column{{F32: []float32{3, 0}[:rows], Mask: []float32{1, 0}[:rows]}}}
		results = append(results, fmt.Sprint(lossAt(t, tr, b), tr.grad.Floats))
	}
	if results[0] != results[1] {
		t.Errorf("loss and gradient are %s, without the masked record %s", results[1], results[0])
	}
}

func TestMistakesInCompositions(t *testing.T) {
	x := l("dense", "units", 3, "name", "x")
	for want, loss := range map[string]Node{
		`no input or earlier layer named "targt"; did you mean "target"`: composed("cross_entropy", l("gather", "from", from("output", "targt"))),
		"dense cannot be part of a loss":                                 composed("cross_entropy", l("dense", "units", 1)),
		"scale cannot be part of a loss":                                 composed("cross_entropy", l("scale")),
		"nothing reads the output of this layer":                         composed("cross_entropy", l("exp"), l("abs", "from", from("output"))),
		`"target" is taken`:                                              composed("cross_entropy", l("exp", "name", "target")),
		"mine has no gradient":                                           composed("cross_entropy", l("greater", "value", 0)),
		"mine needs numbers as target":                                   composed("mse", l("abs")),
		"mine needs two classes":                                         composed("binary_cross_entropy", l("abs")),
		"the shapes (3, 1) and (2, 1)":                                   composed("cross_entropy", l("reshape", "shape", []any{3, 1}, "name", "x"), l("slice", "end", 2, "name", "i"), l("gather", "from", from("x", "i"))),
		"the shapes (3) and (2)":                                         composed("cross_entropy", l("values", "of", []any{1, 2}, "name", "v"), l("divide", "from", from("output", "v"))),
		"one input and the field value":                                  composed("cross_entropy", l("subtract")),
		"matmul cannot multiply":                                         composed("cross_entropy", l("matmul", "from", from("output", "output"))),
		"has no axis 1":                                                  composed("cross_entropy", l("reduce", "axis", 1)),
		"limit of 1073741824 numbers":                                    composed("cross_entropy", l("parameter", "shape", []any{1 << 30, 1 << 30, 1 << 30})),
		"has no layers":                                                  composed("cross_entropy"),
		"belongs to a built-in loss":                                     {Kind: objective.CustomLoss, Fields: map[string]any{"name": "mse", "like": "mse", "layers": layers(l("abs"))}},
	} {
		spec := classSpec(1, layers(x))
		spec.Loss = loss
		if _, err := NewPlan(spec, classInput(3, 4)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}
