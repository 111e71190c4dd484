package nn

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

var (
	endless   = flag.Bool("endless", false, "train random networks until one fails")
	firstSeed = flag.Uint64("seed", 0, "seed of the first random network")
)

// TestRandomNetworks trains small random networks with odd shapes for ten steps. The bits
// must be the same on every instruction set and with any number of threads.
func TestRandomNetworks(t *testing.T) {
	tier.Compute(t)
	var engines []*tensor.Engine
	for i, isa := range slices.Backward(tensor.ISAs()) {
		engines = append(engines, newEngineOf(t, tensor.Config{ISA: isa, Threads: 1 + i}))
	}
	last := *firstSeed + 40
	if tier.Sampling() {
		last = *firstSeed + 5
	}
	for seed := *firstSeed; seed < last || *endless && !t.Failed(); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			n, plan := randomNetwork(t, seed)
			first, firstErr := trainTen(t, engines[0], n, plan)
			for _, e := range engines[1:] {
				tr, err := trainTen(t, e, n, plan)
				if fmt.Sprint(err) != fmt.Sprint(firstErr) {
					t.Fatalf("%s: %v; %s: %v\n%s", e.ISA(), err, engines[0].ISA(), firstErr, n.describe())
				}
				if name := differing(first, tr); name != "" {
					t.Fatalf("%s differs between %s and %s:\n%s", name, e.ISA(), engines[0].ISA(), n.describe())
				}
			}
		})
	}
}

// trainTen trains a network for ten steps, or until a step fails.
func trainTen(t *testing.T, e *tensor.Engine, n checkedNetwork, plan *Plan) (*Trainer, error) {
	t.Helper()
	tr, err := NewTrainer(e, plan, 12, 2)
	if err != nil {
		t.Fatal(err)
	}
	tr.Init()
	for s := range 10 {
		if _, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(n.in, s, 1+s%7, 5-s%4)}); err != nil {
			return tr, err
		}
	}
	return tr, nil
}

// differing returns the name of a tensor whose bits differ between two trainers, or "". All
// NaN are equal.
func differing(a, b *Trainer) string {
	same := func(x, y float32) bool {
		return math.Float32bits(x) == math.Float32bits(y) || x != x && y != y
	}
	other := b.State()
	for i, s := range a.State() {
		if !slices.EqualFunc(s.F32, other[i].F32, same) || !slices.Equal(s.I32, other[i].I32) {
			return s.Name
		}
	}
	return ""
}

// describe lists the layers.
func (n checkedNetwork) describe() string {
	var b strings.Builder
	fmt.Fprintf(&b, "input %v, %d tokens; %s %v, exact %t\n", n.in.Features[0].Shape, n.in.Features[0].Tokens, n.spec.Optimizer.Kind, n.spec.Optimizer.Fields, n.spec.Exact)
	for _, l := range n.spec.Model {
		fmt.Fprintln(&b, l.Name, l.Kind, l.Fields, l.From)
	}
	return b.String()
}

// randomNetwork returns a network that is quick enough for plain Go.
func randomNetwork(t *testing.T, seed uint64) (checkedNetwork, *Plan) {
	t.Helper()
	for r := rand.New(rand.NewPCG(seed, 1)); ; {
		d := drawing{r: r}
		n := d.network()
		plan, err := NewPlan(n.spec, n.in)
		if err != nil {
			t.Fatalf("%v\n%s", err, n.describe())
		}
		if flops := plan.Flops(); flops < 3e6 && plan.Parameters() < 2e5 && (flops > 1e5 || r.IntN(9) == 0) {
			return n, plan
		}
	}
}

// drawing is a random network under construction.
type drawing struct {
	r      *rand.Rand
	input  Value
	model  []Node
	values []Value // outputs of the layers
}

func (d *drawing) upTo(n int) int { return 1 + d.r.IntN(n) }

// width returns a number of units. Some are above the limits at which kernels change.
func (d *drawing) width() int {
	if d.r.IntN(6) == 0 {
		return 192 + d.r.IntN(70)
	}
	return d.upTo(40)
}

func (d *drawing) network() checkedNetwork {
	in := inputOf(Value{}, Target{Kind: TargetClass, Classes: 1 + d.upTo(20)})
	switch d.r.IntN(6) {
	case 0:
		in.Features[0].Shape = []int{d.upTo(300)}
	case 1:
		in.Features[0].Shape = []int{d.upTo(12), d.upTo(30)}
	case 2:
		in.Features[0].Shape, in.Features[0].Tokens = []int{d.upTo(12)}, 1+d.upTo(30)
	default:
		in.Features[0].Shape = []int{d.upTo(5), d.upTo(19), d.upTo(19)}
	}
	d.input = Value{Shape: in.Features[0].Shape, Tokens: in.Features[0].Tokens}
	if in.Features[0].Tokens > 0 {
		d.add(l("embedding", "dim", d.upTo(20)))
	}
	for layers := d.upTo(4); layers > 0; {
		had := len(d.model)
		if d.add(d.layer()); len(d.model) > had {
			layers--
		}
		if d.r.IntN(2) == 0 {
			d.add(l([]string{"relu", "tanh", "gelu", "silu", "sigmoid", "elu", "softplus"}[d.r.IntN(7)]))
		}
	}
	d.add(l("flatten"))
	d.add(l("dense", "units", in.Targets[0].Classes))
	spec := classSpec(2, d.model)
	spec.Exact = d.r.IntN(4) > 0
	spec.Optimizer = makeNode([]string{"sgd", "adam", "adamw", "lamb", "lion", "rmsprop", "adagrad"}[d.r.IntN(7)])
	return checkedNetwork{spec, in}
}

// add appends a layer if it fits.
func (d *drawing) add(s []any) {
	n, in := makeNode(s...), []Value{d.input}
	n.Name, n.Path = fmt.Sprint("n", len(d.model)), fmt.Sprintf("model[%d].%s", len(d.model), n.Kind)
	if len(d.values) > 0 {
		in[0] = d.values[len(d.values)-1]
	}
	if n.Kind == "add" || n.Kind == "concat" || n.Kind == "multiply" {
		if len(d.values) == 0 {
			return
		}
		i := d.r.IntN(len(d.values))
		in, n.From = append(in, d.values[i]), []string{fmt.Sprint("n", len(d.model)-1), fmt.Sprint("n", i)}
	}
	if _, f, err := layer.FitOne(n, d.input, in...); err == nil && shapes.Size(f.Out) <= 1<<14 {
		d.model, d.values = append(d.model, n), append(d.values, Value{Shape: f.Out})
	}
}

// layer draws a layer, which may not fit.
func (d *drawing) layer() []any {
	pair := func(n int) []any { return []any{d.upTo(n), d.upTo(n)} }
	channels := 1
	if len(d.values) > 0 {
		channels = d.values[len(d.values)-1].Shape[0]
	}
	all := [][]any{
		l("dense", "units", d.width(), "bias", d.r.IntN(2) == 0),
		l("conv2d", "filters", d.width(), "kernel", pair(4), "stride", pair(2), "padding", d.r.IntN(3), "bias", d.r.IntN(2) == 0),
		l("conv2d", "filters", d.width(), "kernel", pair(3), "dilation", pair(2)),
		l("conv2d", "filters", d.width(), "kernel", d.upTo(5), "same", true),
		l("conv2d", "filters", channels*d.upTo(2), "kernel", pair(3), "padding", 1, "groups", channels),
		l("conv2d", "filters", 2*d.upTo(9), "groups", 2),
		l("conv_transpose2d", "filters", d.upTo(9), "kernel", pair(4), "stride", pair(3), "padding", d.r.IntN(2)),
		l("conv1d", "filters", d.width(), "kernel", d.upTo(5), "padding", d.r.IntN(3)),
		l("max_pool", "size", pair(3), "stride", pair(2)),
		l("avg_pool", "size", pair(3), "stride", pair(2)),
		l([]string{"rnn", "lstm", "gru"}[d.r.IntN(3)], "units", d.upTo(40), "bidirectional", d.r.IntN(2) == 0),
		l("attention", "heads", d.upTo(3), "causal", d.r.IntN(2) == 0),
		l([]string{"batch_norm", "layer_norm", "scale", "transpose", "flatten"}[d.r.IntN(5)]),
		l("group_norm", "groups", d.upTo(4)),
		l([]string{"dropout", "spatial_dropout", "gaussian_noise", "channel_shuffle"}[d.r.IntN(4)]),
		l([]string{"add", "concat", "multiply"}[d.r.IntN(3)]),
	}
	return all[d.r.IntN(len(all))]
}
