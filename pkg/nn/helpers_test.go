package nn

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func newEngine(t testing.TB) *tensor.Engine { return newEngineOf(t, tensor.Config{Threads: 1}) }

func newEngineOf(t testing.TB, c tensor.Config) *tensor.Engine {
	t.Helper()
	eng, err := tensor.New(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(eng.Close)
	return eng
}

// layers makes a model from entries {"kind", "field", value, …}. The fields name and from
// are those of the node.
func layers(specs ...[]any) []Node {
	var model []Node
	for i, s := range specs {
		n := makeNode(s...)
		n.Path = fmt.Sprintf("model[%d].%s", i, n.Kind)
		model = append(model, n)
	}
	return model
}

func makeNode(s ...any) Node {
	n := Node{Kind: s[0].(string), Path: s[0].(string), Fields: map[string]any{}}
	for i := 1; i < len(s); i += 2 {
		switch field := s[i].(string); field {
		case "name":
			n.Name = s[i+1].(string)
		case "from":
			n.From = s[i+1].([]string)
		default:
			n.Fields[field] = s[i+1]
		}
	}
	return n
}

func l(s ...any) []any { return s }

// classSpec returns a classifier that plain SGD trains in exact arithmetic.
func classSpec(lanes int, model []Node) Spec {
	return Spec{Model: model, Loss: makeNode("cross_entropy"), Optimizer: makeNode("sgd", "lr", 0.1, "momentum", 0.9),
		Metrics: []Node{makeNode("accuracy")}, Seed: 7, Epochs: 2, StepsPerEpoch: 10, Lanes: lanes, Exact: true}
}

// inputOf describes records with one input and one target.
func inputOf(v Value, t Target) Input {
	return Input{Features: []Feature{{Name: record.InputName, Value: v}}, Targets: []Target{t}}
}

func classInput(classes int, shape ...int) Input {
	return inputOf(Value{Shape: shape}, Target{Kind: TargetClass, Classes: classes})
}

func mustPlan(t testing.TB, spec Spec, in Input) *Plan {
	t.Helper()
	plan, err := NewPlan(spec, in)
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

func newTrainer(t testing.TB, plan *Plan, rows, lanes int) *Trainer {
	t.Helper()
	tr, err := NewTrainer(newEngine(t), plan, rows, lanes)
	if err != nil {
		t.Fatal(err)
	}
	tr.Init()
	return tr
}

// makeBatch returns a batch of all lanes with random content, in which lane i has rows[i]
// records. A record depends only on lane, step and its place.
func makeBatch(in Input, step int, rows ...int) *Batch {
	b := &Batch{Step: step, Rows: []int{0}, Inputs: []Column{{}}, Targets: []Column{{}}}
	for lane, n := range rows {
		b.Lanes = append(b.Lanes, lane)
		b.Rows = append(b.Rows, b.Len()+n)
		s := philox.New(99, philox.Noise, 0, step, lane)
		for i := range n * shapes.Size(in.Features[0].Shape) {
			if in.Features[0].Tokens > 0 {
				b.Inputs[0].I32 = append(b.Inputs[0].I32, int32(int(s.Uint32(uint64(i)))%in.Features[0].Tokens))
			} else {
				b.Inputs[0].F32 = append(b.Inputs[0].F32, 2*s.Float32(uint64(i))-1)
			}
		}
		for r := b.Len() - n; r < b.Len() && in.Features[0].Padding != nil; r++ { // the first 0 ends a text
			if tokens := b.Inputs[0].I32[r*in.Features[0].Shape[0]:][:in.Features[0].Shape[0]]; slices.Contains(tokens, 0) {
				clear(tokens[slices.Index(tokens, 0):])
			}
		}
		for i := range n * in.Targets[0].Size() {
			word := uint64(1<<40 + i)
			if in.Targets[0].Kind == TargetClass {
				b.Targets[0].I32 = append(b.Targets[0].I32, int32(s.Uint32(word)%uint32(in.Targets[0].Classes)))
			} else {
				b.Targets[0].F32 = append(b.Targets[0].F32, 2*s.Float32(word)-1)
			}
			if in.Targets[0].Mixed {
				b.Others = append(b.Others, int32(s.Uint32(1<<41+word)%uint32(in.Targets[0].Classes)))
			}
		}
		for i := range n {
			if in.Targets[0].Mixed {
				b.Shares = append(b.Shares, (1+s.Float32(uint64(1<<42+i)))/2)
			}
		}
	}
	return b
}

// pick returns the part of b that belongs to some lanes.
func pick(in Input, b *Batch, lanes ...int) *Batch {
	part := &Batch{Epoch: b.Epoch, Step: b.Step, Rows: []int{0}, Inputs: []Column{{}}, Targets: []Column{{}}}
	x, y := shapes.Size(in.Features[0].Shape), in.Targets[0].Size()
	for _, lane := range lanes {
		i := slices.Index(b.Lanes, lane)
		from, to := b.Rows[i], b.Rows[i+1]
		part.Lanes = append(part.Lanes, lane)
		part.Rows = append(part.Rows, part.Len()+to-from)
		if b.Inputs[0].F32 != nil {
			part.Inputs[0].F32 = append(part.Inputs[0].F32, b.Inputs[0].F32[from*x:to*x]...)
		}
		if b.Inputs[0].I32 != nil {
			part.Inputs[0].I32 = append(part.Inputs[0].I32, b.Inputs[0].I32[from*x:to*x]...)
		}
		if b.Targets[0].I32 != nil {
			part.Targets[0].I32 = append(part.Targets[0].I32, b.Targets[0].I32[from*y:to*y]...)
		}
		if b.Shares != nil {
			part.Shares = append(part.Shares, b.Shares[from:to]...)
			part.Others = append(part.Others, b.Others[from*y:to*y]...)
		}
		if b.Targets[0].F32 != nil {
			part.Targets[0].F32 = append(part.Targets[0].F32, b.Targets[0].F32[from*y:to*y]...)
		}
		if b.Weights != nil {
			part.Weights = append(part.Weights, b.Weights[from:to]...)
		}
	}
	return part
}

// errTooManyRepeats means that the exponents do not settle.
var errTooManyRepeats = errors.New("step repeated again and again")

// step runs one step on several ranks as a ring would: it sums the gradients and commits.
// It returns the outcome of rank 0 and how often the step was repeated.
func step(ranks []*Trainer, parts []*Batch) (Outcome, int, error) {
	for repeats := range 5 {
		if err := gradients(ranks, parts); err != nil {
			return Outcome{}, repeats, err
		}
		sumRanks(ranks)
		var first Outcome
		for i, r := range ranks {
			o, err := r.Commit()
			if err != nil {
				return o, repeats, err
			}
			if i == 0 {
				first = o
			} else if o.Repeat != first.Repeat || o.Loss != first.Loss {
				return o, repeats, fmt.Errorf("rank %d: %+v, rank 0: %+v", i, o, first)
			}
		}
		if !first.Repeat {
			return first, repeats, nil
		}
	}
	return Outcome{}, 5, errTooManyRepeats
}

// gradients computes the gradients of all ranks at the same time, because they may
// exchange words.
func gradients(ranks []*Trainer, parts []*Batch) error {
	return together(ranks, func(i int) error { return ranks[i].Gradient(parts[i], nil) })
}

// together calls do for every rank at the same time, and sums the words that they exchange.
func together(ranks []*Trainer, do func(rank int) error) error {
	if len(ranks) == 1 {
		return do(0)
	}
	all := make(chan []int32)
	sums := make([]chan []int32, len(ranks))
	errs := make(chan error, len(ranks))
	for i, r := range ranks {
		sums[i] = make(chan []int32)
		r.ShareWith(func(words []int32) error {
			all <- words
			if i%2 == 0 { // the others catch up after the exchange
				r.CatchUp()
			}
			copy(words, <-sums[i])
			return nil
		})
		go func() { errs <- do(i) }()
	}
	var failed error
	var sum []int32
	for ended, waiting := 0, 0; ended < len(ranks); {
		select {
		case err := <-errs:
			failed = errors.Join(failed, err)
			ended++
		case words := <-all:
			if waiting == 0 {
				sum = make([]int32, len(words))
			}
			addTo(sum, words)
			if waiting++; waiting == len(ranks) {
				for _, c := range sums {
					c <- sum
				}
				waiting = 0
			}
		}
	}
	return failed
}

func sumRanks(ranks []*Trainer) {
	for _, r := range ranks[1:] {
		for j, b := range r.Buckets() {
			addTo(ranks[0].Buckets()[j].Int, b.Int)
			addTo(ranks[0].Buckets()[j].Float, b.Float)
		}
		addTo(ranks[0].Stats(), r.Stats())
	}
	for _, r := range ranks[1:] {
		for j, b := range r.Buckets() {
			copy(b.Int, ranks[0].Buckets()[j].Int)
			copy(b.Float, ranks[0].Buckets()[j].Float)
		}
		copy(r.Stats(), ranks[0].Stats())
	}
}

func addTo[T int32 | float32](to, from []T) {
	for i, v := range from {
		to[i] += v
	}
}

// sameState fails the test if two trainers differ in any bit of their state.
func sameState(t *testing.T, a, b *Trainer) {
	t.Helper()
	other := b.State()
	for i, s := range a.State() {
		if !slices.Equal(s.F32, other[i].F32) || !slices.Equal(s.I32, other[i].I32) {
			t.Fatalf("%s differs", s.Name)
		}
	}
}
