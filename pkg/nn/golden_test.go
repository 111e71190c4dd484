package nn

import (
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// golden is a network trained by PyTorch. The scripts in testdata write it.
type golden struct {
	Name   string
	Model  [][2]any
	Input  []int
	Tokens int
	Target struct {
		Kind    string
		Classes int
		Shape   []int
		Mixed   bool
		Simplex bool // the numbers of a target sum to 1
	}
	Loss, Optimizer, Schedule [2]any
	Recipe                    *[2]any
	Groups                    []struct {
		Match     string
		LR, Decay float64
		Optimizer map[string]float64
		Schedule  *[2]any
	}
	Batch, Steps, Lanes int
	Epoch               int // steps of an epoch, 0 is all
	// Ragged lists the layouts in which the test gives sequences of different lengths: padded, packed.
	Ragged       []string
	layout       string
	Curve, Chain bool
	Losses       []float64
	Numbers      [][]float64 // of the recipe, in every step
	// Gradients, Parameters and Buffers are in the order of the model.
	Gradients, Parameters, Buffers [][]float64
}

// noise repeats the function of golden.py.
func noise(seed, n int) []float32 {
	out := make([]float32, n)
	for i := range out {
		x := uint32(i)*0x9E3779B1 + uint32(seed)*0x85EBCA77
		x ^= x >> 15
		x *= 0x2C1B3C6D
		x ^= x >> 12
		x *= 0x297A2D39
		x ^= x >> 15
		out[i] = float32(x>>8)*0x1p-23 - 1
	}
	return out
}

func goldenNode(pair [2]any) Node {
	n := Node{Kind: pair[0].(string), Path: pair[0].(string), Fields: map[string]any{}}
	for k, v := range pair[1].(map[string]any) {
		switch k {
		case "name":
			if n.Kind == objective.CustomLoss {
				n.Fields[k] = v
			} else {
				n.Name = v.(string)
			}
		case "from":
			for _, f := range v.([]any) {
				n.From = append(n.From, f.(string))
			}
		case "discriminator", "layers":
			var layers []Node
			for _, l := range v.([]any) {
				layers = append(layers, goldenNode([2]any(l.([]any))))
			}
			n.Fields[k] = layers
		case "optimizer":
			n.Fields[k] = goldenNode([2]any(v.([]any)))
		default:
			n.Fields[k] = v
		}
	}
	return n
}

func (g *golden) plan(t *testing.T, exact bool) *Plan {
	spec := Spec{Loss: goldenNode(g.Loss), Optimizer: goldenNode(g.Optimizer), Schedule: goldenNode(g.Schedule),
		Lanes: g.Lanes, Exact: exact, Epochs: 1, StepsPerEpoch: g.Steps}
	if g.Recipe != nil {
		spec.Recipe = goldenNode(*g.Recipe)
	}
	for _, m := range g.Groups {
		own := group(m.Match, m.LR, m.Decay)
		if own.Optimizer = m.Optimizer; m.Schedule != nil {
			own.Schedule = goldenNode(*m.Schedule)
		}
		spec.Groups = append(spec.Groups, own)
	}
	if g.Epoch > 0 {
		spec.Epochs, spec.StepsPerEpoch = g.Steps/g.Epoch, g.Epoch
	}
	for _, n := range g.Model {
		spec.Model = append(spec.Model, goldenNode(n))
	}
	in := inputOf(Value{Shape: g.Input, Tokens: g.Tokens},
		Target{Kind: record.TargetKind(g.Target.Kind), Classes: g.Target.Classes, Shape: g.Target.Shape, Mixed: g.Target.Mixed})
	if g.layout == "padded" {
		in.Features[0].Padding = record.PaddedTokens(g.Input[0])
	} else if g.layout == "packed" {
		in.Features = []Feature{{Name: "words", Value: Value{Shape: g.Input, Tokens: g.Tokens, Variable: true}}}
	}
	return mustPlan(t, spec, in)
}

func fillGolden(tr *Trainer) {
	for j, prm := range tr.plan.g.Params {
		p := prm.Tensor("", tr.params.Flat[prm.Offset:])
		v := noise(1000+j, len(p.F32))
		for i := range v {
			switch {
			case len(p.Shape) > 1:
				v[i] *= float32(1 / math.Sqrt(float64(shapes.Size(p.Shape[1:]))))
			case strings.HasSuffix(p.Name, "weight"):
				v[i] = float32(v[i]*0.1) + 1
			default:
				v[i] *= 0.1
			}
		}
		copy(p.F32, v)
	}
}

func (g *golden) batch(step int) *Batch {
	b := &Batch{Step: step, Lanes: []int{0}, Rows: []int{0, g.Batch}, Inputs: []Column{{}}, Targets: []Column{{}}}
	for lane := 1; lane < g.Lanes; lane++ {
		b.Lanes, b.Rows = append(b.Lanes, lane), slices.Insert(b.Rows, lane, (lane*g.Batch+g.Lanes-1)/g.Lanes)
	}
	if g.Chain {
		g.chain(b, noise(2*step, g.Batch*(g.Input[0]+1)))
		return b
	}
	n := shapes.Size(g.Input)
	x := noise(2*step, g.Batch*n)
	y := noise(2*step+1, g.Batch*shapes.Size(g.Target.Shape))
	if g.Tokens > 0 {
		for _, v := range x {
			b.Inputs[0].I32 = append(b.Inputs[0].I32, min(int32((v*0.5+0.5)*float32(g.Tokens)), int32(g.Tokens-1)))
		}
		x = nil
	}
	if g.Target.Kind == "class" {
		for _, v := range y {
			b.Targets[0].I32 = append(b.Targets[0].I32, int32((v*0.5+0.5)*float32(g.Target.Classes)))
		}
		for r := 0; r < len(y) && g.Target.Mixed; r++ {
			b.Others = append(b.Others, (b.Targets[0].I32[r]+1)%int32(g.Target.Classes))
			b.Shares = append(b.Shares, 1-float32(r)/12)
		}
		if g.Tokens == 0 && len(g.Target.Shape) == 0 {
			for r, c := range b.Targets[0].I32 {
				pattern := noise(500+int(c), n)
				for i := range n {
					x[r*n+i] = float32(0.5*x[r*n+i]) + pattern[i]
				}
			}
		}
	} else if g.Target.Kind == "value" {
		b.Targets[0].F32 = y
		for r := 0; g.Target.Simplex && r < g.Batch; r++ {
			row := y[r*len(y)/g.Batch:][:len(y)/g.Batch]
			for i := range row {
				row[i]++
			}
			shares(row)
		}
	}
	if b.Inputs[0].F32 = x; g.layout != "" {
		g.shorten(b)
	}
	return b
}

// shorten gives the records the lengths that golden_sequences.py gives them.
func (g *golden) shorten(b *Batch) {
	steps, words := g.Input[0], Column{Offsets: []int{0}}
	for r := range g.Batch {
		tokens, n := b.Inputs[0].I32[r*steps:][:steps], steps-(r*r*3+r*b.Step)%steps
		for i := range n {
			tokens[i] = max(tokens[i], 1)
		}
		clear(tokens[n:])
		words.I32 = append(words.I32, tokens[:n]...)
		words.Offsets = append(words.Offsets, len(words.I32))
	}
	if g.layout == "packed" {
		b.Inputs[0] = words
	}
}

// shares scales numbers of at least 0 so that they sum to 1.
func shares(y []float32) {
	sum := float32(0)
	for _, v := range y {
		sum += v
	}
	for i := range y {
		y[i] /= sum
	}
}

// chain makes tokens that depend on the previous one and a coin. The target is the next
// token.
func (g *golden) chain(b *Batch, coins []float32) {
	steps := g.Input[0]
	for r := range g.Batch {
		coins := coins[r*(steps+1):][:steps+1]
		token := int32((coins[0]*0.5 + 0.5) * float32(g.Tokens))
		for _, coin := range coins[1:] {
			b.Inputs[0].I32 = append(b.Inputs[0].I32, token)
			token = 3*token + 1
			if coin > 0 {
				token++
			}
			token %= int32(g.Tokens)
			b.Targets[0].I32 = append(b.Targets[0].I32, token)
		}
	}
}

// The losses of ten steps, the first gradient and the last parameters equal those of
// PyTorch; of the large networks, the losses of fifty steps.
//
// Both compute in float32. A gradient is a sum of fewer than 2^10 terms, so the two
// differ by less than 2^-14 of its largest element. Over ten steps such differences may
// grow with the curvature, about tenfold. Adam turns differences of small gradients into
// differences of steps.
func TestGolden(t *testing.T) {
	tier.Compute(t)
	files, err := filepath.Glob("testdata/golden/*.json")
	if err != nil || len(files) == 0 {
		t.Fatal("no golden files", err)
	}
	for _, file := range tier.Sample(t, tier.CI, 3, files) {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".json"), func(t *testing.T) {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var g golden
			if err := json.Unmarshal(data, &g); err != nil {
				t.Fatal(err)
			}
			if g.Ragged == nil {
				g.Ragged = []string{""}
			}
			for _, g.layout = range g.Ragged {
				t.Log(g.layout)
				g.compare(t, true)
				g.compare(t, false)
			}
			if name := filepath.Base(file); name == "batch_norm.json" || name == "resnet20.json" {
				g.Lanes = 5 // their statistics are summed in fixed point
				g.compare(t, true)
			}
		})
	}
}

// step runs step s. For the first step it also returns the mean gradients, by parameter.
func (g *golden) step(tr *Trainer, s int) (gradients [][]float32, o Outcome, err error) {
	for o.Repeat = true; o.Repeat && err == nil; {
		if err = tr.Gradient(g.batch(s), nil); err != nil {
			break
		}
		if s == 0 && !g.Curve {
			gradients = meanGradients(tr)
		}
		o, err = tr.Commit()
	}
	return gradients, o, err
}

// meanGradients returns the dense mean gradients of a trainer with all lanes, before Commit.
func meanGradients(tr *Trainer) [][]float32 {
	tr.stats.Combine(tr.stats.Words, tr.plan.g.Layout.Words)
	for n := range tr.plan.g.Nets {
		tr.grad.Average(n, tr.stats)
	}
	all := make([][]float32, len(tr.plan.g.Params))
	for _, j := range tr.plan.g.Order {
		if all[j] = make([]float32, tr.plan.g.Params[j].Size()); tr.plan.g.Params[j].Sparse() {
			tr.grad.Expand(tr.grad.Eng, all[j], j, 0)
		} else {
			tr.grad.Mean(tr.grad.Eng, all[j], j, 0)
		}
	}
	return all
}

func (g *golden) compare(t *testing.T, exact bool) {
	tr := newTrainer(t, g.plan(t, exact), g.Batch, g.Lanes)
	fillGolden(tr)
	for s := range g.Steps {
		if g.Curve && s == 2 && (tier.Sampling() || tr.grad.Eng.ISA() == "portable") {
			return // the large networks take too long without SIMD
		}
		gradients, o, err := g.step(tr, s)
		if err != nil {
			t.Fatal(err)
		}
		if tr.plan.g.SumsLoss() { // it is reported per record
			o.Loss *= float64(g.Batch)
		}
		tolerance := 1e-5 * (1 + math.Abs(g.Losses[s]))
		if g.Curve {
			tolerance = 1e-3 * math.Abs(g.Losses[s])
		}
		if math.Abs(o.Loss-g.Losses[s]) > tolerance {
			t.Fatalf("step %d: loss %.8g, PyTorch %.8g", s, o.Loss, g.Losses[s])
		}
		if g.Numbers != nil {
			near(t, "numbers", float32s(o.Metrics), g.Numbers[s], tolerance)
		}
		if s == 0 && !g.Curve {
			for j, p := range tr.plan.g.Params {
				near(t, "gradient of "+p.FullName, gradients[j], g.Gradients[j], 1e-4)
			}
		}
	}
	if g.Curve {
		return
	}
	for j, p := range tr.plan.g.Params {
		near(t, p.FullName, p.Tensor("", tr.params.Flat[p.Offset:]).F32, g.Parameters[j], 1e-3)
	}
	for j := range tr.plan.g.Buffers {
		near(t, tr.plan.g.Buffers[j].FullName, tr.params.Buffers[j], g.Buffers[j], 1e-4)
	}
}

func float32s(x []float64) []float32 {
	y := make([]float32, len(x))
	for i, v := range x {
		y[i] = float32(v)
	}
	return y
}

// near compares numbers with a tolerance relative to the largest element.
func near(t *testing.T, what string, got []float32, want []float64, tolerance float64) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%s: %d elements, PyTorch has %d", what, len(got), len(want))
	}
	scale := 1e-2
	for _, w := range want {
		scale = max(scale, math.Abs(w))
	}
	for i, w := range want {
		if math.Abs(float64(got[i])-w) > tolerance*scale {
			t.Fatalf("%s[%d] = %g, PyTorch %g", what, i, got[i], w)
		}
	}
}
