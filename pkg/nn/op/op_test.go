package op_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/nn/op"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func Example() {
	x := op.Dense(op.Input("input"), 16)
	prelu := op.Add(op.ReLU(x), op.Mul(op.Parameter(x, op.Name("slope")), op.Minimum(x, 0)))
	model, err := op.Model(op.Dense(prelu, 0))
	fmt.Print(string(job.Model(model)), err)
	// Output:
	// model:
	//   - {dense: {units: 16, name: dense, from: input}}
	//   - {relu: {name: relu}}
	//   - {parameter: {name: slope, from: dense}}
	//   - {minimum: {value: 0, name: minimum, from: dense}}
	//   - {multiply: {name: multiply, from: [slope, minimum]}}
	//   - {add: {broadcast: true, name: add, from: [relu, multiply]}}
	//   - {dense: {name: dense_1}}
	// <nil>
}

// plan passes a model and a loss through the text of a job, as a worker gets them.
func plan(t *testing.T, y op.Value, loss nn.Node, in nn.Input) *nn.Plan {
	t.Helper()
	model, err := op.Model(y)
	if err != nil {
		t.Fatal(err)
	}
	spec, err := job.Decode("job.yaml", []byte("name: j\ndata: {format: csv, train: t.csv, target: y}\nmodel: [dense]\nloss: mse\noptimizer: sgd\nepochs: 1\nlanes: 1\nglobal_batch: 2\n"), nil)
	if err == nil {
		spec, err = spec.With(job.Setting{Path: "model", Value: model}, job.Setting{Path: "loss", Value: loss})
	}
	if err == nil {
		spec, err = job.Decode("job.yaml", spec.Canonical(), nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	p, err := nn.NewPlan(spec.Network(1), in)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func input(target nn.Target, shape ...int) nn.Input {
	return nn.Input{Features: []nn.Feature{{Name: "input", Value: nn.Value{Shape: shape}}}, Targets: []nn.Target{target}}
}

func trainer(t *testing.T, p *nn.Plan) *nn.Trainer {
	t.Helper()
	engine, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(engine.Close)
	tr, err := nn.NewTrainer(engine, p, 5, 1)
	if err != nil {
		t.Fatal(err)
	}
	tr.Init()
	return tr
}

func TestOperations(t *testing.T) {
	x := op.Input("input") // (1, 4; -2, 9)
	top := op.Slice(x, 0, 0, 1)
	e, sigmoid := math.E, func(x float64) float64 { return 1 / (1 + math.Exp(-x)) }
	for name, c := range map[string]struct {
		y    op.Value
		want []float64
	}{
		"add":       {op.Add(0.5, op.Add(x, top)), []float64{2.5, 8.5, -0.5, 13.5}},
		"sub":       {op.Sub(1, op.Sub(x, 2)), []float64{2, -1, 5, -6}},
		"div":       {op.Div(36, op.Div(op.Neg(x), 2)), []float64{-72, -18, 36, -8}},
		"extremes":  {op.Maximum(0, op.Minimum(x, top)), []float64{1, 4, 0, 4}},
		"where":     {op.Where(op.Greater(2, x), 7, op.Equal(x, 9)), []float64{7, 0, 7, 1}},
		"unary":     {op.Exp(op.Log(op.Sqrt(op.Abs(op.Pow(x, 4))))), []float64{1, 16, 4, 81}},
		"clip":      {op.StopGradient(op.Clip(x, -1, 5)), []float64{1, 4, -1, 5}},
		"reduce":    {op.Concat(0, op.Sum(x, -1), op.Max(x, 1), op.Transpose(op.Mean(x, 0))), []float64{5, 7, 4, 9, -0.5, 6.5}},
		"softmax":   {op.Concat(1, op.Softmax(top), op.LogSumExp(top, 1)), []float64{sigmoid(-3), sigmoid(3), math.Log(e + math.Exp(4))}},
		"gather":    {op.Gather(x, op.Reshape(op.Constant(x, 1, 0), 2, 1)), []float64{4, -2}},
		"rare":      {op.Concat(1, op.Sin(top), op.Cos(top), op.Erf(top), op.Floor(op.Div(op.ToNumbers(top), -3))), []float64{math.Sin(1), math.Sin(4), math.Cos(1), math.Cos(4), math.Erf(1), math.Erf(4), -1, -2}},
		"axes":      {op.Permute(op.Expand(top, 3, 0), 1, 0), []float64{1, 1, 1, 4, 4, 4}},
		"matmul":    {op.Flatten(op.MatMul(top, x, op.Set("transposed", true))), []float64{17, 34}},
		"parameter": {op.Mul(top, op.Parameter(x, op.Set("initial", 3))), []float64{3, 12}},
		"functions": {op.Slice(op.Concat(0, op.Sigmoid(top), op.SiLU(top), op.Tanh(top), op.Softplus(top), op.GELU(top), op.LogSoftmax(top)), 1, 0, 1),
			[]float64{sigmoid(1), sigmoid(1), math.Tanh(1), math.Log(1 + e), 0.841345, math.Log(sigmoid(-3))}},
	} {
		in := input(nn.Target{Kind: nn.TargetValue, Shape: []int{len(c.want)}}, 2, 2)
		got, err := trainer(t, plan(t, c.y, nn.Node{Kind: "mse"}, in)).Executor().Predict(&nn.Batch{Inputs: []nn.Column{{F32: []float32{1, 4, -2, 9}}}}, 1)
		for i, want := range c.want {
			if err != nil || math.Abs(float64(got[i])-want) > 1e-5*(1+math.Abs(want)) {
				t.Fatalf("%s: %v, want %v; error %v", name, got, c.want, err)
			}
		}
	}
}

func TestLayersWithParameters(t *testing.T) {
	words := op.Embedding(op.Input("words"), 4, op.Name("dense"))
	text := op.SequencePool(op.RMSNorm(op.Attention(op.LayerNorm(words), 2)), op.Set("kind", "max"))
	image := op.Flatten(op.BatchNorm(op.Conv2D(op.Input("image"), 2, 3, op.Set("stride", []int{1, 2}), op.Set("bias", false))))
	p := plan(t, op.Dense(op.Dropout(op.Concat(0, text, image), 0.1), 0), nn.Node{Kind: "cross_entropy"}, nn.Input{
		Features: []nn.Feature{{Name: "words", Value: nn.Value{Shape: []int{9}, Tokens: 5, Variable: true}}, {Name: "image", Value: nn.Value{Shape: []int{1, 4, 5}}}},
		Targets:  []nn.Target{{Name: "y", Kind: nn.TargetClass, Classes: 3}}})
	rows := p.Table()
	if got, want := fmt.Sprint(rows[0], rows[5], rows[len(rows)-1]), "{dense embedding [9 4] 20} {conv2d conv2d [2 2 2] 18} {dense_1 dense [3] 39}"; got != want {
		t.Errorf("layers %s, want %s", got, want)
	}
}

// A composed loss with the formula of a built-in one gives its value, also with weights, with
// missing targets, and behind the activation that the built-in one contains.
func TestLossesLikeBuiltInOnes(t *testing.T) {
	nan := float32(math.NaN())
	for task, c := range map[op.Task]struct {
		f      func(output, target op.Value) op.Value
		ending func(op.Value) op.Value
		target nn.Target
		y      nn.Column
	}{
		op.Classes: {func(x, y op.Value) op.Value { return op.Sub(op.LogSumExp(x, 0), op.Gather(x, y)) }, op.Softmax,
			nn.Target{Kind: nn.TargetClass, Classes: 3}, nn.Column{I32: []int32{2, 0}}},
		op.Binary: {func(x, y op.Value) op.Value { return op.Sub(op.Softplus(x), op.Mul(x, y)) }, op.Sigmoid,
			nn.Target{Kind: nn.TargetValue, Shape: []int{2}, High: 1}, nn.Column{F32: []float32{0, 1, 0.25, 0}}},
		op.Numbers: {func(x, y op.Value) op.Value { return op.Pow(op.Sub(x, y), 2) }, op.Tanh,
			nn.Target{Kind: nn.TargetValue, Shape: []int{2}, Incomplete: true}, nn.Column{F32: []float32{3, nan, -1, 2}}},
	} {
		own, err := op.Loss("mine", task, c.f)
		if err != nil {
			t.Fatal(err)
		}
		b := &nn.Batch{Lanes: []int{0}, Rows: []int{0, 2}, Inputs: []nn.Column{{F32: []float32{1, -2, 0.5, 3}}}, Targets: []nn.Column{c.y}, Weights: []float32{1, 3}}
		var losses []float64
		for _, loss := range []nn.Node{own, {Kind: string(task)}} {
			p := plan(t, c.ending(op.Dense(op.Input("input"), 0)), loss, input(c.target, 2))
			if o := p.Outputs()[0]; (o.Loss == "mine") != (loss.Kind == own.Kind) || o.BaseLoss != string(task) {
				t.Errorf("%s is reported as %s, like %s", loss.Kind, o.Loss, o.BaseLoss)
			}
			tr := trainer(t, p)
			for end := len(losses) + 2; len(losses) < end; {
				if err := tr.Gradient(b, nil); err != nil {
					t.Fatal(err)
				}
				outcome, err := tr.Commit()
				if err != nil {
					t.Fatal(err)
				}
				if !outcome.Repeat {
					losses = append(losses, outcome.Loss)
				}
			}
		}
		if !(math.Abs(losses[0]-losses[2])+math.Abs(losses[1]-losses[3]) < 1e-5) || losses[1] >= losses[0] {
			t.Errorf("%s: losses %v, want %v", task, losses[:2], losses[2:])
		}
	}
}

func TestMistakes(t *testing.T) {
	x := op.Input("input")
	for want, y := range map[string]op.Value{
		"the result got the zero Value":   {},
		"multiply got the zero Value":     op.ReLU(op.Mul(x, op.Value{})),
		"values got the zero Value":       op.Sub(1, op.Value{}),
		"add got only constants":          op.Mul(x, op.Add(1, 2.5)),
		"there is no operation":           x,
		"at least one input":              op.Concat(0),
		"pass the inputs as values":       op.Dense(x, 3, op.Set("from", "a")),
		`unknown field "bais"`:            op.Dense(x, 3, op.Set("bais", false)),
		"the shapes (3) and (2)":          op.Mul(op.Dense(x, 3), x),
		`no input or earlier layer named`: op.Dense(op.Input("inptu"), 3),
		`"a" is taken`:                    op.Dense(op.Dense(x, 2, op.Name("a")), 3, op.Name("a")),
		"expected a number":               op.Mul(x, math.NaN()),
	} {
		model, err := op.Model(y)
		if err == nil {
			spec := nn.Spec{Model: model, Loss: nn.Node{Kind: "cross_entropy"}, Optimizer: nn.Node{Kind: "sgd"}, Lanes: 1}
			_, err = nn.NewPlan(spec, input(nn.Target{Kind: nn.TargetClass, Classes: 3}, 2))
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
	if _, err := op.Loss("mine", op.Numbers, nil); err == nil {
		t.Error("a loss without a function was accepted")
	}
}

func TestHugeShapesAreRefused(t *testing.T) {
	doubled := func(x op.Value, times int) op.Value {
		for range times {
			x = op.Concat(0, x, x)
		}
		return x
	}
	for want, f := range map[string]func(x op.Value) op.Value{
		"concat would output the shape": func(x op.Value) op.Value { return doubled(x, 70) },
		"gather can pick from at most":  func(x op.Value) op.Value { return op.Gather(doubled(x, 28), op.Sum(x, 0)) },
		"same number of elements (2)":   func(x op.Value) op.Value { return op.Reshape(x, 1<<16, 1<<16, 1<<16, 1<<16, -1) },
	} {
		plain, _ := op.Model(op.Dense(op.Input("input"), 2))
		huge, _ := op.Model(op.Dense(f(op.Input("input")), 2))
		loss, _ := op.Loss("huge", op.Classes, func(output, _ op.Value) op.Value { return f(output) })
		for _, spec := range []nn.Spec{{Model: huge, Loss: nn.Node{Kind: "cross_entropy"}}, {Model: plain, Loss: loss}} {
			spec.Optimizer, spec.Lanes = nn.Node{Kind: "sgd"}, 1
			if _, err := nn.NewPlan(spec, input(nn.Target{Kind: nn.TargetClass, Classes: 2}, 2)); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("loss %s: error %v, want %q", spec.Loss.Kind, err, want)
			}
		}
	}
}
