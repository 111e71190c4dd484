package nn

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

const (
	chatLanes  = 8
	chatLength = 90
	// chatTokens is large enough for the logits to be computed in chunks.
	chatTokens = 1024
)

// chatPrefix returns a prompt that is longer than a block of queries.
func chatPrefix() (tokens []int32) {
	for i := range int32(70) {
		tokens = append(tokens, i*7%chatTokens)
	}
	return tokens
}

// chatSpec returns a language model with two attention layers. The first has grouped queries and rotary embeddings, and
// the second a sliding window. The given fields are added to the dense layers.
func chatSpec(width int, dense ...any) Spec {
	project := func(units int) []any { return append(l("dense", "units", units), dense...) }
	spec := classSpec(chatLanes, layers(l("embedding", "dim", width), l("positions", "name", "x"),
		project(2*width), l("dot_product_attention", "heads", 4, "kv_heads", 2, "causal", true, "rope_theta", 100.0, "name", "a"),
		l("add", "from", []string{"x", "a"}), l("rms_norm"),
		project(3*width), l("dot_product_attention", "heads", 2, "causal", true, "window", 40), l("dense")))
	spec.GlobalBatch, spec.Prefix, spec.Metrics = 2*chatLanes, chatPrefix(), []Node{makeNode("perplexity")}
	return spec
}

// chats returns the given lanes of a step's batch. Lane 5 is empty, lane 3 has two records that lack the prefix, and
// lane 6 has a record with a loss on the prefix and one that consists of nothing else.
func chats(step int, lanes ...int) *Batch {
	b := &Batch{Step: step, Lanes: lanes, Rows: []int{0}}
	text, next := Column{Offsets: []int{0}}, Column{}
	for _, lane := range lanes {
		random := rand.New(rand.NewPCG(uint64(step), uint64(lane)))
		records := []int{1, 2, 1, 2, 1, 0, 2, 1}[lane]
		for r := range records {
			tokens := chatPrefix()
			mask := make([]float32, len(tokens))
			for i := range 2 + random.IntN(chatLength-len(tokens)-1) {
				tokens, mask = append(tokens, random.Int32N(chatTokens)), append(mask, float32(min(i, 1)))
			}
			switch {
			case lane == 3:
				tokens[69*r]++
			case lane == 6 && r == 0:
				mask[69] = 1
			case lane == 6:
				tokens, mask = tokens[:70], mask[:70]
			}
			text.I32, next.Mask = append(text.I32, tokens...), append(next.Mask, mask...)
			next.I32 = append(append(next.I32, tokens[1:]...), 1)
			text.Offsets = append(text.Offsets, len(text.I32))
		}
		b.Rows = append(b.Rows, b.Len()+records)
	}
	b.Inputs, b.Targets = []Column{text}, []Column{next}
	return b
}

func allChats(step int) *Batch { return chats(step, 0, 1, 2, 3, 4, 5, 6, 7) }

func chatTrainer(t *testing.T, spec Spec, c tensor.Config, rows int) *Trainer {
	t.Helper()
	tr, err := NewTrainer(newEngineOf(t, c), mustPlan(t, spec, languageInput(chatLength, chatTokens, true)), rows, chatLanes)
	if err != nil {
		t.Fatal(err)
	}
	tr.Init()
	return tr
}

// chatVariants returns the kinds of training that a shared prefix must work with.
func chatVariants() map[string]Spec {
	with := func(spec Spec, change func(*Spec)) Spec {
		change(&spec)
		return spec
	}
	return map[string]Spec{
		"full":       chatSpec(16),
		"lora":       chatSpec(16, "lora_rank", 2),
		"mixed":      with(chatSpec(128), func(s *Spec) { s.Mixed = true }),
		"mixed lora": with(chatSpec(128, "lora_rank", 2), func(s *Spec) { s.Mixed = true }),
		"int8 sums":  with(chatSpec(16), func(s *Spec) { s.GradientBits = 8 }),
		"int8":       with(chatSpec(128, "lora_rank", 2), func(s *Spec) { s.Int8 = true }),
		"muon":       with(chatSpec(16), func(s *Spec) { s.Optimizer = makeNode("muon") }),
		"clipped":    with(chatSpec(16), func(s *Spec) { s.Optimizer = makeNode("adam", "clip_norm", 0.01) }),
		"fast":       with(chatSpec(16), func(s *Spec) { s.Exact = false }),
		"sparse":     with(chatSpec(16), func(s *Spec) { s.Optimizer = makeNode("adam", "lazy", true) }),
	}
}

func TestASharedPrefixKeepsTheGradientAndTheLoss(t *testing.T) {
	for name, spec := range chatVariants() {
		inspect := func(prefix []int32) Inspection {
			spec.Prefix = prefix
			tr := chatTrainer(t, spec, tensor.Config{Threads: 1}, 4)
			poison(tr.exec)
			in, err := tr.Inspect(allChats(0))
			if err != nil {
				t.Fatal(err)
			}
			return in
		}
		want, got := inspect(nil), inspect(chatPrefix())
		if got.Loss != want.Loss || got.InferenceLoss != want.InferenceLoss {
			t.Errorf("%s: the losses of training and evaluation are %v and %v, want %v and %v", name, got.Loss, got.InferenceLoss, want.Loss, want.InferenceLoss)
		}

		// With int8, each of the two gradients has its own quantization errors.
		tolerance := 1e-5
		if spec.Mixed || spec.Int8 || spec.GradientBits == 8 {
			tolerance = 0.1
		}
		differs := false
		for i, w := range want.Gradients {
			var norm, distance float64
			for k, x := range w.F32 {
				norm, distance = math.Hypot(norm, float64(x)), math.Hypot(distance, float64(x-got.Gradients[i].F32[k]))
			}
			differs = differs || distance > 0
			if !(distance <= tolerance*norm) {
				t.Errorf("%s: the gradient of %s is off by %.2g", name, w.Name, distance/norm)
			}
		}
		if !differs {
			t.Errorf("%s: the gradient is bit-identical, so nothing was shared", name)
		}
	}
}

func TestASharedPrefixGivesOneResultOnAnyCluster(t *testing.T) {
	type cluster struct {
		lanes [][]int
		rows  int
		tensor.Config
	}
	one := [][]int{{0, 1, 2, 3, 4, 5, 6, 7}}
	clusters := []cluster{
		{one, 2, tensor.Config{Threads: 8}}, // splits the heads among threads
		{one, 16, tensor.Config{Threads: 3}},
		{[][]int{{1, 7}, {0, 3}, {2, 4, 5, 6}}, 2, tensor.Config{Threads: 1}}, // lane 3 overwrites the activations of the prefix
		{[][]int{{0}, {1}, {2}, {3}, {4}, {5}, {6}, {7}}, 2, tensor.Config{Threads: 1}},
	}
	for _, isa := range tensor.ISAs() {
		clusters = append(clusters, cluster{one, 4, tensor.Config{Threads: 1, ISA: isa}})
	}

	for name, spec := range chatVariants() {
		if !spec.Exact {
			continue
		}
		var first *Trainer
		for _, c := range clusters {
			var ranks []*Trainer
			for range c.lanes {
				ranks = append(ranks, chatTrainer(t, spec, c.Config, c.rows))
			}
			for i := range 2 {
				var parts []*Batch
				for r, lanes := range c.lanes {
					poison(ranks[r].exec)
					parts = append(parts, chats(i, lanes...))
				}
				if _, _, err := step(ranks, parts); err != nil {
					t.Fatalf("%s, %+v: %v", name, c, err)
				}
			}
			if first == nil {
				first = ranks[0]
			}
			if tensor := differing(first, ranks[len(ranks)-1]); tensor != "" {
				t.Errorf("%s, %+v: %s differs", name, c, tensor)
			}
		}
	}
}

// A bucket that was announced before the backward pass of the prefix has reached it would be sent incomplete.
func TestBucketsWaitForTheSharedPrefix(t *testing.T) {
	tr := chatTrainer(t, chatSpec(64), tensor.Config{Threads: 1}, 4)
	if _, _, err := step([]*Trainer{tr}, []*Batch{allChats(0)}); err != nil {
		t.Fatal(err)
	}

	var sent [][]int32
	early, running := 0, false
	tr.WatchBackward(func(now bool) { running = now })
	err := tr.Gradient(allChats(1), func(i int) {
		sent = append(sent, slices.Clone(tr.Buckets()[i].Int))
		if running {
			early++
		}
	})
	if err != nil || early == 0 {
		t.Fatalf("%d buckets overlap with the backward pass; error %v", early, err)
	}
	if !slices.EqualFunc(sent, tr.Buckets(), func(s []int32, b Bucket) bool { return slices.Equal(s, b.Int) }) {
		t.Error("a bucket changed after it was announced")
	}
}

func TestASharedPrefixSurvivesOverflowAndRestoring(t *testing.T) {
	train := func(tr *Trainer, b *Batch) (repeats int) {
		t.Helper()
		_, repeats, err := step([]*Trainer{tr}, []*Batch{b})
		if err != nil {
			t.Fatal(err)
		}
		return repeats
	}
	tr, restored := chatTrainer(t, chatSpec(16), tensor.Config{Threads: 1}, 4), chatTrainer(t, chatSpec(16), tensor.Config{Threads: 1}, 2)
	train(tr, chats(0, 3)) // No record has the prefix, so its exponents stay unknown.
	train(tr, allChats(1))
	for i := range tr.grad.Prefix.Exponents { // Only the sums of the prefix overflow in the next step.
		tr.grad.Prefix.Exponents[i] -= 12
	}
	if repeats := train(tr, allChats(1)); repeats == 0 {
		t.Error("a step whose sums overflowed was not repeated")
	}

	if err := errors.Join(restored.SetState(tr.Checkpoint()), tr.Resize(16, chatLanes)); err != nil {
		t.Fatal(err)
	}
	if repeats := train(tr, allChats(2)) + train(restored, allChats(2)); repeats > 0 {
		t.Errorf("an ordinary step was repeated %d times", repeats)
	}
	sameState(t, tr, restored)

	// The check for underflow borrows the trainer's buffers, and must not disturb the next step.
	if warning, err := tr.Underflow(chats(3, 1, 2)); warning != "" || err != nil {
		t.Errorf("the check for underflow gives %q and %v", warning, err)
	}
	train(tr, allChats(3))
	train(restored, allChats(3))
	sameState(t, tr, restored)
}

func TestAPrefixWithoutAFiniteGradientEndsTheTraining(t *testing.T) {
	tr := chatTrainer(t, chatSpec(16), tensor.Config{Threads: 1}, 4)
	if _, _, err := step([]*Trainer{tr}, []*Batch{allChats(0)}); err != nil {
		t.Fatal(err)
	}
	if err := tr.Gradient(allChats(1), nil); err != nil || !tr.Finite() {
		t.Fatalf("an ordinary step gives the error %v; finite: %t", err, tr.Finite())
	}

	tr.grad.Prefix.Sums[0].Max[0] = float32(math.NaN()) // The losses and all other gradients stay finite.
	if tr.Finite() {
		t.Error("the step counts as finite")
	}
	if _, err := tr.Commit(); !errors.Is(err, ErrNotFinite) {
		t.Errorf("committing the step gives the error %v", err)
	}
}

func TestASharedPrefixSavesNothingInTheOutputLayer(t *testing.T) {
	few := mustPlan(t, chatSpec(16), languageInput(chatLength, chatTokens, true)).Cost(nil)
	many := mustPlan(t, chatSpec(16), languageInput(chatLength, 8*chatTokens, true)).Cost(nil)
	if math.Abs(many.Saved.Forward/few.Saved.Forward-1) > 1e-6 || math.Abs(many.Prefix.Forward/few.Prefix.Forward-1) > 1e-6 || many.Masked < 7*few.Masked {
		t.Errorf("the cost of the prefix depends on the vocabulary: %+v and %+v", few, many)
	}
}

func TestASharedPrefixAllocatesOnlyItsKeysAndValues(t *testing.T) {
	spec, b := chatSpec(64), allChats(0)
	tr := chatTrainer(t, spec, tensor.Config{Threads: 1}, 4)
	if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
		t.Fatal(err)
	}
	if n := alloctest.PerRun(1, func() { _, _ = tr.Gradient(b, nil), tr.Evaluate(b) }); n > 0 {
		t.Errorf("a step allocates %v times", n)
	}

	spec.Prefix = nil
	whole := chatTrainer(t, spec, tensor.Config{Threads: 1}, 4)
	const keysAndValues = 4 * 70 * (64 + 128)
	took, estimate := float64(tr.exec.run.Mem.Arena.Used()-whole.exec.run.Mem.Arena.Used()), tr.plan.Memory(4, chatLanes)-whole.plan.Memory(4, chatLanes)
	if took > 2.2*keysAndValues || math.Abs(estimate-took) > 0.1*took {
		t.Errorf("the prefix took %.0f bytes, estimated %.0f; its keys and values have %d", took, estimate, keysAndValues)
	}
}

func TestAPrefixThatCannotBeSharedIsReported(t *testing.T) {
	insert := func(node ...any) func(*Spec) {
		return func(s *Spec) { s.Model = slices.Insert(s.Model, len(s.Model)-1, makeNode(node...)) }
	}
	for want, change := range map[string]func(*Spec){
		"":                            insert("relu"),
		"(dropout) draws random":      insert("dropout"),
		"attention) draws random":     insert("dot_product_attention", "causal", true, "dropout", 0.1),
		"attention) does not support": insert("dot_product_attention"),
		"(gru) does not support":      insert("gru", "units", 4, "output", "all"),
		"with local_steps":            func(s *Spec) { s.LocalSteps = &Node{Kind: "local_steps", Fields: map[string]any{"steps": 2}} },
		"no record can begin with th": func(s *Spec) { s.Prefix[3] = chatTokens },
		"no record can begin with":    func(s *Spec) { s.Prefix = make([]int32, chatLength) },
	} {
		spec := chatSpec(24)
		change(&spec)
		g := mustPlan(t, spec, languageInput(chatLength, chatTokens, true)).g
		if got := fmt.Sprint(g.Warnings); !strings.Contains(got, want) || (g.Prefix != nil) != (want == "") {
			t.Errorf("warnings %q, want %q; shared: %t", got, want, g.Prefix != nil)
		}
	}
}
