package nn

import (
	"encoding/json"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// triplets is testdata/contrastive.json.
type triplets struct {
	Texts              [][][]int32 // (input, record, position)
	Weights            []float32
	Start, End         map[string][]float32
	Losses, Accuracies []float64
}

func readTriplets(t *testing.T) (g triplets) {
	text, err := os.ReadFile("testdata/contrastive.json")
	if err == nil {
		err = json.Unmarshal(text, &g)
	}
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// batch returns some of four lanes, which have 3, 2, 0 and 2 records.
func (g triplets) batch(lanes ...int) *Batch {
	b := &Batch{Lanes: lanes, Rows: []int{0}, Inputs: []Column{{Offsets: []int{0}}, {Offsets: []int{0}}, {Offsets: []int{0}}}}
	for _, lane := range lanes {
		for _, r := range [][]int{{0, 1, 2}, {3, 4}, {}, {5, 6}}[lane] {
			for i := range b.Inputs {
				c := &b.Inputs[i]
				c.I32 = append(c.I32, g.Texts[i][r]...)
				c.Offsets = append(c.Offsets, len(c.I32))
			}
			b.Weights = append(b.Weights, g.Weights[r])
		}
		b.Rows = append(b.Rows, len(b.Weights))
	}
	return b
}

func textInputs(names ...string) (in Input) {
	for _, name := range names {
		in.Features = append(in.Features, Feature{Name: name, Value: Value{Shape: []int{4}, Tokens: 9, Variable: true}})
	}
	return in
}

func tripletInput() Input { return textInputs("anchor", "negative", "positive") }

func towerSpec(between ...any) Spec {
	s := classSpec(4, layers(l("embedding", "dim", 4), l("sequence_pool"), between, l("dense", "units", 3)))
	s.Loss, s.Metrics = makeNode("contrastive", "scale", 5.0), []Node{makeNode("retrieval_accuracy", "k", 4)}
	s.Optimizer, s.GlobalBatch = makeNode("sgd", "lr", 0.1), 10
	return s
}

func TestContrastiveFollowsPyTorch(t *testing.T) {
	g := readTriplets(t)
	tr := newTrainer(t, mustPlan(t, towerSpec("tanh"), tripletInput()), 7, 4)
	tensors := tr.ParamTensors()
	for i, p := range tensors {
		tensors[i].F32 = g.Start[p.Name]
	}
	if err := tr.SetParams(tensors); err != nil {
		t.Fatal(err)
	}
	for s, want := range g.Losses {
		o, _, err := step([]*Trainer{tr}, []*Batch{g.batch(0, 1, 2, 3)})
		if err != nil || math.Abs(o.Loss-want) > 1e-5 || math.Abs(o.Metrics[0]-g.Accuracies[s]) > 1e-9 {
			t.Errorf("step %d: loss %v and accuracy %v, want %v and %v: %v", s, o.Loss, o.Metrics, want, g.Accuracies[s], err)
		}
	}
	for _, p := range tr.ParamTensors() {
		if !slices.EqualFunc(p.F32, g.End[p.Name], func(a, b float32) bool { return math.Abs(float64(a-b)) < 1e-5 }) {
			t.Errorf("%s is %v, want %v", p.Name, p.F32, g.End[p.Name])
		}
	}
}

// Equal tokens are a duplicate if they are known, and a tie if they are not.
func TestUnknownTextsTie(t *testing.T) {
	in, spec := textInputs("anchor", "positive"), towerSpec("tanh")
	in.Features[0].Unknown, in.Features[1].Unknown, spec.Metrics = []int32{1}, []int32{1}, []Node{makeNode("retrieval_accuracy")}
	for _, c := range []struct {
		document       []int32
		loss, accuracy float64
	}{{[]int32{2, 3, 4, 5}, 0, 1}, {[]int32{2, 3, 4, 1}, 0, 1}, {[]int32{2, 1, 1, 5}, math.Log(3), 0}} {
		b := &Batch{Lanes: []int{0, 1, 2, 3}, Rows: []int{0, 3, 3, 3, 3}, Inputs: []Column{
			{I32: []int32{6, 7, 8}, Offsets: []int{0, 1, 2, 3}}, {I32: slices.Repeat(c.document, 3), Offsets: []int{0, 4, 8, 12}}}}
		o, _, err := step([]*Trainer{newTrainer(t, mustPlan(t, spec, in), 3, 4)}, []*Batch{b})
		if err != nil || math.Abs(o.Loss-c.loss) > 1e-5 || o.Metrics[0] != c.accuracy {
			t.Errorf("%+v: loss %v, accuracy %v: %v", c, o.Loss, o.Metrics, err)
		}
	}
}

// The update of plain SGD is the gradient of the loss, by finite differences.
func TestContrastiveGradient(t *testing.T) {
	spec := towerSpec("dense", "units", 5, "lora_rank", 2)
	spec.Optimizer = makeNode("sgd", "lr", 1.0)
	tr, b := newTrainer(t, mustPlan(t, spec, tripletInput()), 7, 4), readTriplets(t).batch(0, 1, 2, 3)
	lossAt := func(i int, delta float32) float64 {
		tr.Init()
		tr.params.Flat[i] += delta
		o, _, err := step([]*Trainer{tr}, []*Batch{b})
		if err != nil {
			t.Fatal(err)
		}
		return o.Loss
	}
	start := slices.Clone(tr.params.Flat)
	lossAt(0, 0)
	for i, w := range slices.Clone(tr.params.Flat[:tr.plan.g.Trained]) {
		const h = 1e-3
		if got, want := float64(start[i]-w), (lossAt(i, h)-lossAt(i, -h))/(2*h); math.Abs(got-want) > 2e-3*(1+math.Abs(want)) {
			t.Errorf("gradient %d is %v, want %v", i, got, want)
		}
	}
}

func TestContrastiveGivesTheSameBitsOnAnyRanks(t *testing.T) {
	g, plan := readTriplets(t), mustPlan(t, towerSpec("dropout", "rate", 0.25), tripletInput())
	train := func(lanes ...[]int) (*Trainer, float64) {
		var ranks []*Trainer
		var parts []*Batch
		for _, own := range lanes {
			tr, err := NewTrainer(newEngineOf(t, tensor.Config{Threads: len(lanes)}), plan, 7, 4)
			if err != nil {
				t.Fatal(err)
			}
			tr.Init()
			ranks, parts = append(ranks, tr), append(parts, g.batch(own...))
		}
		for range 3 {
			if _, _, err := step(ranks, parts); err != nil {
				t.Fatal(err)
			}
		}
		if err := together(ranks, func(r int) error { return ranks[r].Evaluate(parts[r]) }); err != nil {
			t.Fatal(err)
		}
		stats := ranks[0].EvalStats()
		for _, other := range ranks[1:] {
			addTo(stats, other.EvalStats())
		}
		loss, _, err := ranks[0].EvalResult()
		if err != nil {
			t.Fatal(err)
		}
		return ranks[0], loss
	}
	one, want := train([]int{0, 1, 2, 3})
	three, got := train([]int{0, 3}, []int{1}, []int{2}) // the last has no records
	if sameState(t, one, three); got != want {
		t.Errorf("three ranks evaluate a loss of %v, one %v", got, want)
	}
	b := g.batch(0, 1, 2, 3)
	if n := alloctest.PerRun(3, func() { _ = one.Gradient(b, nil); _, _ = one.Commit() }); n > 0 {
		t.Errorf("a step allocates %v times", n)
	}
	if err := newTrainer(t, plan, 3, 4).Evaluate(b); err == nil || !strings.Contains(err.Error(), "at once") {
		t.Errorf("lanes in turns: %v", err)
	}
}

func TestOneTowerHasTheTensorsAndEmbeddingsOfAll(t *testing.T) {
	spec, b := towerSpec("tanh"), readTriplets(t).batch(0)
	tr := newTrainer(t, mustPlan(t, spec, tripletInput()), 3, 1)
	all, err := tr.Predict(b, 3)
	if err != nil {
		t.Fatal(err)
	}
	tower := newTrainer(t, mustPlan(t, spec, textInputs("anchor")), 3, 1)
	if err := tower.SetParams(tr.ParamTensors()); err != nil {
		t.Fatal(err)
	}
	b.Inputs = b.Inputs[2:]
	if got, err := tower.Predict(b, 1); err != nil || !slices.Equal(got, all[3:6]) {
		t.Errorf("the positive's embedding is %v, want %v: %v", got, all[3:6], err)
	}
	if err := tower.Gradient(b, nil); err == nil {
		t.Error("one tower trains")
	}
}

func TestMistakesWithContrastive(t *testing.T) {
	for want, change := range map[string]func(s *Spec, in *Input){
		"remove local_steps":           func(s *Spec, _ *Input) { n := makeNode("local_steps", "steps", 2); s.LocalSteps = &n },
		"remove workers.records":       func(s *Spec, _ *Input) { s.InTurns = true },
		"raise global_batch":           func(s *Spec, _ *Input) { s.GlobalBatch = 1 },
		"one of query, answer":         func(_ *Spec, in *Input) { *in = textInputs("query", "answer") },
		"choose two different inputs":  func(s *Spec, _ *Input) { s.Loss.Fields["positive"] = "anchor" },
		"differs from anchor":          func(_ *Spec, in *Input) { in.Features[1].Tokens = 5 },
		"the input anchor only":        func(s *Spec, _ *Input) { s.Model[0].From = from("positive") },
		"cannot be shared":             func(s *Spec, _ *Input) { s.Model[2] = makeNode("batch_norm") },
		"pool each with sequence_pool": func(s *Spec, _ *Input) { s.Model = s.Model[:1] },
		"needs a class": func(s *Spec, in *Input) {
			s.Metrics, in.Targets = []Node{makeNode("accuracy")}, classInput(2).Targets
		},
		"the only loss": func(s *Spec, _ *Input) { s.Loss, s.Outputs = Node{}, []Output{{Loss: s.Loss}} },
	} {
		spec, in := towerSpec("tanh"), tripletInput()
		change(&spec, &in)
		if _, err := NewPlan(spec, in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
