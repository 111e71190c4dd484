package nn

import (
	"maps"
	"math"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// checkedNetwork is a job with a description of its records.
type checkedNetwork struct {
	spec Spec
	in   Input
}

// tripleInput describes records whose target is three numbers.
func tripleInput(shape ...int) Input {
	return inputOf(Value{Shape: shape}, Target{Kind: TargetValue, Shape: []int{3}})
}

// networks returns small networks that together have every layer, activation and loss.
// Each is checked for its gradients and for its independence of lanes.
func networks() map[string]checkedNetwork {
	type network = checkedNetwork
	value := tripleInput
	regression := func(model []Node) Spec {
		s := classSpec(2, model)
		s.Loss, s.Metrics = makeNode("mse"), []Node{makeNode("mae"), makeNode("rmse")}
		return s
	}
	tokens := func(n int, in Input) Input { in.Features[0].Tokens = n; return in }
	mixed := func(in Input) Input { in.Targets[0].Mixed = true; return in }
	withLoss := func(loss Node, width int, in Input) network {
		s := classSpec(2, layers(l("dense", "units", 6), l("tanh"), l("dense", "units", width)))
		s.Loss, s.Metrics = loss, nil
		return network{s, in}
	}
	all := map[string]network{
		"smoothing":     withLoss(makeNode("cross_entropy", "label_smoothing", 0.2), 5, classInput(5, 4)),
		"class weights": withLoss(makeNode("cross_entropy", "class_weights", []any{1, 2.0, 0.5, 0, 3}, "ignore", 2), 5, classInput(5, 4)),
		"binary":        withLoss(makeNode("binary_cross_entropy", "positive_weight", 3.0), 1, classInput(2, 4)),
		"mixed":         withLoss(makeNode("cross_entropy", "label_smoothing", 0.2), 5, mixed(classInput(5, 4))),
		"mixed binary":  withLoss(makeNode("binary_cross_entropy", "positive_weight", 3.0), 1, mixed(classInput(2, 4))),
		"mae":           withLoss(makeNode("mae"), 3, value(4)),
		"huber":         withLoss(makeNode("huber", "delta", 0.3), 3, value(4)),
		"quantile":      withLoss(makeNode("quantile", "quantiles", []any{0.1, 0.7}), 6, value(4)),
		"ensemble": {classSpec(2, layers(l("dense", "units", 4), l("piecewise_linear", "dim", 2, "bins", 3, "limit", 0.5), l("ensemble", "members", 3),
			l("dense", "units", 6), l("tanh"), l("ensemble_head"), l("softmax"))), classInput(5, 4)},
		"averaged ensemble": {regression(layers(l("ensemble", "members", 2), l("ensemble_head", "units", 4), l("tanh"), l("dense", "units", 3))), value(4)},
		"hinge":             withLoss(makeNode("hinge"), 5, classInput(5, 4)),
		"ctc":               withLoss(makeNode("ctc"), 4, inputOf(Value{Shape: []int{7, 3}}, Target{Kind: TargetClass, Classes: 4, Shape: []int{3}})),
		"conv": {classSpec(2, layers(
			l("conv2d", "filters", 4, "kernel", []any{3, 2}, "stride", []any{2, 1}, "padding", 1, "groups", 2), l("softplus"),
			l("conv2d", "filters", 3, "dilation", 2, "same", true), l("gelu"),
			l("max_pool", "size", []any{2, 3}, "stride", 1), l("avg_pool", "size", 2, "padding", 1),
			l("flatten"), l("dense", "units", 5))), classInput(5, 4, 9, 8)},
		"softmax inside": {regression(layers(l("dense", "units", 6), l("softmax"), l("dense", "units", 3, "bias", false))), value(4)},
		"residual": {classSpec(2, layers(
			l("conv2d", "filters", 4, "same", true, "name", "stem"), l("silu", "name", "a"),
			l("conv2d", "filters", 4, "same", true), l("tanh"), l("conv2d", "filters", 4, "same", true, "name", "b"),
			l("add", "from", []string{"a", "b", "a"}, "name", "sum"),
			l("conv2d", "filters", 2, "kernel", 1, "from", []string{"a"}, "name", "c"),
			l("concat", "from", []string{"sum", "c"}), l("global_avg_pool"), l("dense", "units", 5))), classInput(5, 2, 5, 4)},
		"sequence": {classSpec(2, layers(l("dense", "units", 6), l("tanh"), l("reshape", "shape", []any{3, -1}), l("dense", "units", 4))),
			inputOf(Value{Shape: []int{3, 5}}, Target{Kind: TargetClass, Classes: 4, Shape: []int{3}})},
		"autoencoder": {func() Spec {
			s := regression(layers(l("dense", "units", 3), l("elu"), l("dense", "units", 7)))
			s.Recipe = makeNode("autoencoder")
			return s
		}(), inputOf(Value{Shape: []int{7}}, Target{})},
		"grey": {classSpec(2, layers(l("conv2d", "filters", 4, "same", true), l("tanh"), l("conv2d", "filters", 4, "same", true, "groups", 4), l("silu"),
			l("max_pool", "size", 3), l("flatten"), l("dense", "units", 5))), classInput(5, 1, 10, 9)},
		"normalised": {classSpec(2, layers(l("conv2d", "filters", 4, "bias", false), l("batch_norm"), l("silu"), l("conv2d", "filters", 4), l("group_norm", "groups", 2),
			l("spatial_dropout", "rate", 0.3), l("flatten"), l("dense", "units", 6), l("batch_norm"), l("layer_norm"), l("dense", "units", 5))), classInput(5, 2, 6, 7)},
		"enlarging": {regression(layers(l("dense", "units", 12), l("reshape", "shape", []any{3, 2, 2}), l("conv_transpose2d", "filters", 4), l("tanh"),
			l("conv_transpose2d", "filters", 2, "kernel", 3, "output_padding", 1, "groups", 2), l("upsample"), l("global_avg_pool"), l("dense", "units", 3))), value(5)},
		"text": {classSpec(2, layers(l("embedding", "dim", 6), l("transpose"), l("conv1d", "filters", 4, "kernel", 2, "dilation", 2), l("softplus"), l("global_max_pool"), l("dense", "units", 3))),
			tokens(9, classInput(3, 8))},
		"lstm": {classSpec(2, layers(l("embedding", "dim", 5), l("lstm", "units", 6), l("rnn", "units", 5, "bidirectional", true), l("lstm", "units", 3, "bidirectional", true, "output", "last"), l("dense", "units", 3))),
			tokens(7, classInput(3, 6))},
		"gru": {classSpec(2, layers(l("dense", "units", 4), l("gru", "units", 6), l("gru", "units", 3, "bidirectional", true, "output", "last"), l("dense", "units", 3))), classInput(3, 6, 5)},
		"gpt": {func() Spec {
			s := classSpec(2, layers(l("embedding", "dim", 6), l("positions", "name", "x0"),
				l("layer_norm"), l("attention", "heads", 2, "causal", true, "name", "a0"), l("add", "from", []string{"x0", "a0"}, "name", "x1"),
				l("layer_norm"), l("dense", "units", 12), l("gelu"), l("dense", "units", 6, "name", "m0"), l("add", "from", []string{"x1", "m0"}),
				l("attention"), l("layer_norm"), l("dense", "units", 7)))
			s.Metrics = append(s.Metrics, makeNode("perplexity"), makeNode("top_k", "k", 2), makeNode("f1"))
			return s
		}(), tokens(7, inputOf(Value{Shape: []int{5}}, Target{Kind: TargetClass, Classes: 7, Shape: []int{5}}))},
		"long text": {classSpec(2, layers(l("embedding", "dim", 4), l("attention", "heads", 2, "causal", true), l("transpose"), l("global_max_pool"), l("dense", "units", 3))),
			tokens(5, classInput(3, 70))},
		"many inputs": {regression(layers(l("dense", "units", 520), l("tanh"), l("dense", "units", 17), l("tanh"), l("dense", "units", 3))), value(2)},
		"ratings": {func() Spec {
			s := regression(layers(l("embedding", "dim", 4, "column", 0, "name", "user", "from", []string{"input"}), l("embedding", "dim", 4, "column", 1, "name", "film", "from", []string{"input"}),
				l("multiply", "from", []string{"user", "film"}, "name", "product"), l("dot", "from", []string{"user", "film"}, "name", "match"),
				l("embedding", "dim", 1, "column", 0, "name", "bias", "from", []string{"input"}),
				l("concat", "from", []string{"match", "bias", "product"}), l("dense", "units", 3)))
			return s
		}(), tokens(6, value(2))},
		"variational": {func() Spec {
			s := regression(layers(l("dense", "units", 6), l("tanh"), l("gaussian_noise", "deviation", 0.3), l("dense", "units", 4),
				l("gaussian_sample", "beta", 0.7), l("dense", "units", 5)))
			s.Metrics, s.Recipe = nil, makeNode("variational_autoencoder")
			return s
		}(), inputOf(Value{Shape: []int{5}}, Target{})},
		"gan":             {ganSpec("binary_cross_entropy", 0), classInput(3, 1, 4, 4)},
		"gan by squares":  {ganSpec("mse", 0), inputOf(Value{Shape: []int{1, 4, 4}}, Target{})},
		"gan alternating": {ganSpec("binary_cross_entropy", 1), classInput(3, 1, 4, 4)},
		"denoising": {func() Spec {
			s := regression(layers(l("dense", "units", 6), l("tanh"), l("dense", "units", 5), l("sigmoid")))
			s.Recipe, s.Loss = makeNode("denoising_autoencoder", "noise", 0.5, "mask", 0.3), makeNode("binary_cross_entropy")
			return s
		}(), classInput(3, 5)},
		"partly frozen": {classSpec(2, layers(l("conv2d", "filters", 3, "lr_factor", 0), l("relu"), l("batch_norm", "lr_factor", 0), l("conv2d", "filters", 3, "lr_factor", 0.1),
			l("batch_norm", "lr_factor", 0), l("tanh"), l("flatten"), l("dense", "units", 5))), classInput(5, 2, 6, 6)},
		"groups": {func() Spec {
			s := classSpec(2, layers(l("conv2d", "filters", 3, "name", "stem"), l("batch_norm", "name", "norm"), l("relu"), l("conv2d", "filters", 3, "lr_factor", 0.5, "name", "c"),
				l("batch_norm", "name", "later"), l("flatten"), l("dense", "units", 5, "name", "head")))
			s.Optimizer = makeNode("adamw", "weight_decay", 0.1, "l1", 0.01)
			s.Groups = []Group{group("stem.*|norm.*", 0, 1), group("c.bias|later.weight", 0, 1), group(".*bias|later.*", 2, 0)}
			return s
		}(), classInput(5, 2, 6, 6)},
		"padding read": {classSpec(2, layers(l("embedding", "dim", 4), l("gru", "units", 2, "bidirectional", true, "padding", 2), l("attention", "padding", 2),
			l("transpose"), l("conv1d", "filters", 2, "causal", true, "stride", 2), l("flatten"), l("dense", "units", 3))), tokens(4, classInput(3, 6))},
		"padded": {classSpec(2, layers(l("embedding", "dim", 4), l("attention", "heads", 2, "padding", 2), l("lstm", "units", 4, "bidirectional", true, "padding", 2),
			l("gru", "units", 3, "padding", 2), l("rnn", "units", 3, "padding", 2, "output", "last"), l("dense", "units", 3))), tokens(4, classInput(3, 6))},
		"leaky_relu slope": {regression(layers(l("dense", "units", 8), l("leaky_relu", "slope", 0.3), l("dense", "units", 3))), value(5)},
		"elu alpha":        {regression(layers(l("dense", "units", 8), l("elu", "alpha", 0.3), l("dense", "units", 3))), value(5)},
		"dropout":          {classSpec(2, layers(l("dense", "units", 9), l("leaky_relu"), l("dropout", "rate", 0.4), l("dense", "units", 5))), classInput(5, 4)},
	}
	all["multinomial"] = withLoss(makeNode("multinomial"), 6, inputOf(Value{Shape: []int{4}}, Target{Kind: TargetClass, Classes: 6, Shape: []int{4}}))
	all["divergence"] = withLoss(makeNode("kl_divergence"), 3, value(4))
	all["clip"] = network{regression(layers(l("dense", "units", 8), l("clip", "min", -0.25, "max", 0.5), l("dense", "units", 3))), value(5)}
	for _, act := range []string{"log_softmax", "relu", "sigmoid", "tanh", "leaky_relu", "elu", "gelu", "silu", "softplus"} {
		all[act] = network{regression(layers(l("dense", "units", 8), l(act), l("dense", "units", 3))), value(5)}
	}
	for _, more := range []map[string]network{optimizerNetworks(), pooledNetworks(), sumNetworks(), transformerNetworks(), mobileNetworks(), operationNetworks(),
		indexNetworks(), maskNetworks(), rawNetworks()} {
		maps.Copy(all, more)
	}
	return all
}

// optimizerNetworks returns one network for each optimizer.
func optimizerNetworks() map[string]checkedNetwork {
	all := map[string]checkedNetwork{}
	for _, optimizer := range []Node{makeNode("adam"), makeNode("adamw", "clip_value", 0.1), makeNode("lamb", "ema", 0.9), makeNode("lion", "l1", 0.01),
		makeNode("rmsprop", "momentum", 0.5), makeNode("adagrad"), makeNode("sgd", "momentum", 0.5, "nesterov", true, "clip_norm", 0.1)} {
		s := classSpec(2, layers(l("dense", "units", 37), l("tanh"), l("dense", "units", 5)))
		s.Optimizer = optimizer
		all["optimizer "+optimizer.Kind] = checkedNetwork{s, classInput(5, 4)}
	}
	return all
}

// pooledNetworks returns networks that pool sequences, with and without padding.
func pooledNetworks() map[string]checkedNetwork {
	pools := layers(slices.Concat([][]any{l("dense", "units", 4, "name", "x")}, allPools("x"))...)
	all := map[string]checkedNetwork{"sequence pools": {classSpec(2, pools), classInput(3, 5, 2)}}
	for name, model := range textModels() {
		all["padded "+name] = checkedNetwork{classSpec(2, model), paddedInput(7)}
	}
	return all
}

// allPools returns layers that pool the sequence x in every way, and predict three classes.
func allPools(x string) (pools [][]any) {
	kinds := []string{"mean", "max", "first", "last"}
	for _, kind := range kinds {
		pools = append(pools, l("sequence_pool", "kind", kind, "from", from(x), "name", kind))
	}
	return append(pools, l("concat", "from", kinds), l("dense", "units", 3))
}

// mobileNetworks returns networks with the layers of MobileNet v3, ShuffleNet and the
// like.
func mobileNetworks() map[string]checkedNetwork {
	return map[string]checkedNetwork{
		"channels-last": {classSpec(2, layers(
			l("conv2d", "filters", 16, "kernel", 2), l("batch_norm"), l("silu"), l("conv2d", "filters", 16, "groups", 16, "same", true), l("tanh"),
			l("global_avg_pool"), l("dense", "units", 5))), classInput(5, 2, 4, 4)},
		"padded image": {classSpec(2, layers(l("conv2d", "filters", 3, "name", "x"), l("max_pool", "size", 1, "stride", 2), l("pad", "before", 1, "after", 2), l("tanh"),
			l("pad", "axis", -1, "after", 1), l("conv2d", "filters", 2, "kernel", 2), l("flatten"), l("dense", "units", 5))), classInput(5, 2, 7, 6)},
		"squeeze and excite": {classSpec(2, layers(l("conv2d", "filters", 4, "name", "x"), l("global_avg_pool"), l("reshape", "shape", []any{-1, 1, 1}), l("conv2d", "filters", 4, "kernel", 1),
			l("hard_sigmoid", "slope", 0.3, "name", "gate"), l("multiply", "from", []string{"x", "gate"}, "name", "y"), l("slice", "end", 1, "name", "mask"),
			l("multiply", "from", []string{"mask", "y"}), l("hard_swish"), l("flatten"), l("dense", "units", 5))), classInput(5, 2, 6, 5)},
		"shuffled": {classSpec(2, layers(l("conv2d", "filters", 6, "groups", 2, "name", "x"), l("channel_shuffle", "name", "y"), l("slice", "start", 2, "end", 5),
			l("scale", "initial", 0.5, "name", "right"), l("slice", "axis", -1, "start", 1, "from", []string{"y"}), l("conv2d", "filters", 3, "kernel", []any{1, 2}, "padding", []any{0, 1}, "name", "left"),
			l("add", "from", []string{"left", "right"}), l("channel_shuffle", "groups", 3), l("scale", "bias", true, "axis", 1), l("tanh"), l("flatten"), l("scale"), l("dense", "units", 5))), classInput(5, 2, 5, 6)},
		"rest of a window": {classSpec(2, layers(l("conv2d", "filters", 3), l("tanh"), l("max_pool", "ceil_mode", true), l("avg_pool", "size", []any{3, 2}, "stride", 2, "padding", 1, "ceil_mode", true),
			l("avg_pool", "stride", 1, "padding", 1, "count_include_pad", false), l("flatten"), l("dense", "units", 5))), classInput(5, 2, 11, 10)},
	}
}

// sumNetworks returns networks whose sums are fused or share gradients, and some in which
// that is impossible.
func sumNetworks() map[string]checkedNetwork {
	return map[string]checkedNetwork{
		"sums": {classSpec(2, layers(l("dense", "units", 6), l("tanh", "name", "a"), l("add", "from", []string{"a", "a"}, "name", "b"), l("dense", "units", 6, "name", "c"),
			l("add", "from", []string{"c", "b"}, "name", "d"), l("add", "from", []string{"d", "b"}, "name", "e"), l("layer_norm", "name", "f"),
			l("add", "from", []string{"f", "e"}), l("sigmoid", "name", "g"), l("add", "from", []string{"b", "g"}, "name", "h"),
			l("add", "from", []string{"h", "g", "d"}), l("relu"), l("dense", "units", 5))), classInput(5, 4)},
		"residual norms": {classSpec(2, layers(l("conv2d", "filters", 3, "name", "x0"),
			l("batch_norm"), l("tanh"), l("conv2d", "filters", 3, "same", true), l("batch_norm", "name", "b0"),
			l("add", "from", []string{"b0", "x0"}), l("tanh", "name", "x1"),
			l("conv2d", "filters", 2, "kernel", 1, "from", []string{"x1"}), l("batch_norm", "name", "b1"),
			l("conv2d", "filters", 2, "from", []string{"x1"}, "same", true), l("batch_norm", "name", "b2"),
			l("add", "from", []string{"b1", "b2"}, "name", "x2"), l("batch_norm", "name", "b3"),
			l("add", "from", []string{"x2", "b3"}), l("softplus"), l("flatten"), l("dense", "units", 6, "name", "x4"),
			l("batch_norm", "name", "b4"), l("add", "from", []string{"b4", "x4"}), l("sigmoid"), l("dense", "units", 5))), classInput(5, 2, 5, 4)},
	}
}

// lossAt returns the sum of the model's loss over a batch in training, in float64.
func lossAt(t *testing.T, tr *Trainer, b *Batch) float64 { return lossOf(t, tr, b, 0) }

// lossOf returns that sum for a network of a recipe.
func lossOf(t *testing.T, tr *Trainer, b *Batch, net int) float64 {
	t.Helper()
	probe(t, tr, b)
	if err := tr.Gradient(b, nil); err != nil {
		t.Fatal(err)
	}
	tr.stats.Combine(tr.stats.Words, tr.plan.g.Layout.Words)
	return tr.stats.Total[1+2*net]
}

// The gradient of every network equals central differences of its twin, which computes in
// float64. With a step h, rounding adds an error of 2^-53*|loss|/h, and the third
// derivative one of order h². Both are below 1e-9 here. What remains is the rounding of
// the float32 gradient: sums of fewer than 2^10 terms, along fewer than 2^5 layers and
// steps, are wrong by less than 2^-16 of the network's largest gradient.
func TestGradients(t *testing.T) {
	tier.Compute(t)
	for name, n := range tier.SampleKeys(t, tier.CI, 3, networks()) {
		t.Run(name, func(t *testing.T) {
			n.spec.Exact = false
			tr := newTrainer(t, mustPlan(t, n.spec, n.in), 7, 2)
			b := makeBatch(n.in, 1, 4, 3)
			b.Weights = []float32{1, 2, 0, 0.5, 1, 1, 3}
			for r := 0; n.spec.Loss.Kind == "kl_divergence" && r < len(b.Targets[0].F32); r += 3 {
				for i, v := range b.Targets[0].F32[r:][:3] {
					b.Targets[0].F32[r+i] = v * v
				}
				shares(b.Targets[0].F32[r:][:3])
			}
			for range max(1, len(tr.plan.g.Recipe.Alternation)) {
				compareGradient(t, tr, b, tier.Below(tier.CI, 2, tier.Pick(5, 48)))
				tr.opt.Updates[0]++
			}
		})
	}
}

// compareGradient compares the loss, and the gradients of the networks that the next step
// updates, with those of the twin, at a sample of the elements of each parameter.
func compareGradient(t *testing.T, tr *Trainer, b *Batch, elements int) {
	const h = 1e-5
	lossAt(t, tr, b)
	twin := newTwin(tr, b)
	for net := range tr.plan.g.Nets {
		if got, want := tr.stats.Total[1+2*net], twin.loss(net); math.Abs(got-want) > 1e-5*(1+math.Abs(want)) {
			t.Errorf("loss %d is %.9g, that of the twin %.9g", net, got, want)
		}
	}
	most := make([]float64, len(tr.plan.g.Nets))
	for _, j := range tr.plan.g.Order {
		p := tr.plan.g.Params[j]
		for _, g := range tr.grad.Floats[p.Offset:][:p.Size()] {
			most[tr.plan.g.Nodes[p.Node].Net] = max(most[tr.plan.g.Nodes[p.Node].Net], math.Abs(float64(g)))
		}
	}
	for _, j := range tr.plan.g.Order {
		p := tr.plan.g.Params[j]
		net := tr.plan.g.Nodes[p.Node].Net
		for i := 0; i < p.Size(); i += 1 + p.Size()/elements {
			got := float64(tr.grad.Floats[p.Offset+i])
			w := &twin.w[p.Offset+i]
			at := func(x float64) float64 { *w = x; return twin.loss(net) }
			was := *w
			want := (at(was+h) - at(was-h)) / (2 * h)
			*w = was
			if !tr.opt.Due(net) {
				want = 0
			}
			if math.Abs(got-want) > most[net]/(1<<16) {
				t.Errorf("%s[%d]: %.9g, differences give %.9g; the largest is %g", p.FullName, i, got, want, most[net])
			}
		}
	}
}

// Every network computes the same bits on one rank and on two.
func TestEveryNetworkInLanes(t *testing.T) {
	tier.Compute(t)
	for name, n := range tier.SampleKeys(t, tier.CI, 2, networks()) {
		t.Run(name, func(t *testing.T) {
			plan := mustPlan(t, n.spec, n.in)
			whole := newTrainer(t, plan, 8, 2)
			split := []*Trainer{newTrainer(t, plan, 8, 1), newTrainer(t, plan, 8, 1)}
			for s := range 3 {
				b := makeBatch(n.in, s, 5, 3)
				want, _, err := step([]*Trainer{whole}, []*Batch{b})
				if err != nil {
					t.Fatal(err)
				}
				got, _, err := step(split, []*Batch{pick(n.in, b, 0), pick(n.in, b, 1)})
				if err != nil || got.Loss != want.Loss {
					t.Fatalf("%+v %v, want %+v", got, err, want)
				}
				sameState(t, whole, split[1])
			}
		})
	}
}

// Every network computes the same bits on every instruction set that this machine has,
// and with any number of threads, in exact and in fast arithmetic.
func TestMachinesDoNotMatter(t *testing.T) {
	var machines []tensor.Config
	for _, isa := range tensor.ISAs() {
		machines = append(machines, tensor.Config{ISA: isa, Threads: 1}, tensor.Config{ISA: isa, Threads: 3})
	}
	for name, n := range tier.EveryKey(4, networks()) {
		for _, n.spec.Exact = range []bool{true, false} {
			plan := mustPlan(t, n.spec, n.in)
			var trainers []*Trainer
			for _, m := range machines {
				tr, err := NewTrainer(newEngineOf(t, m), plan, 8, 2)
				if err != nil {
					t.Fatal(err)
				}
				tr.Init()
				for s := range 3 {
					if _, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(n.in, s, 5, 3)}); err != nil {
						t.Fatal(name, err)
					}
				}
				trainers = append(trainers, tr)
			}
			for i, tr := range trainers[1:] {
				for j, s := range tr.State() {
					if first := trainers[0].State()[j]; !slices.Equal(s.F32, first.F32) || !slices.Equal(s.I32, first.I32) {
						t.Errorf("%s, exact %v: %s differs between %+v and %+v", name, plan.g.Spec.Exact, s.Name, machines[0], machines[i+1])
						break
					}
				}
			}
		}
	}
}

// ganSpec returns a small GAN for images of 4x4 pixels. Its layers have state, masks and
// statistics of lanes.
func ganSpec(loss string, discriminatorSteps int) Spec {
	s := classSpec(2, layers(l("dense", "units", 8, "bias", false), l("batch_norm"), l("reshape", "shape", []any{2, 2, 2}), l("tanh"),
		l("conv_transpose2d", "filters", 1), l("sigmoid")))
	discriminator := layers(l("conv2d", "filters", 3, "kernel", 3, "padding", 1), l("softplus"), l("spatial_dropout", "rate", 0.3),
		l("conv2d", "filters", 4, "kernel", 2, "stride", 2), l("batch_norm"), l("tanh"), l("flatten"), l("dense", "units", 1))
	s.Recipe = makeNode("gan", "latent", 3, "discriminator", discriminator, "discriminator_steps", discriminatorSteps, "optimizer", makeNode("adam", "lr", 0.002, "ema", 0.5), "smoothing", 0.1)
	s.Loss, s.Metrics = makeNode(loss), nil
	return s
}
