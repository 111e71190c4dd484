package job

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/testing/records"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// blockJob returns a job whose model, from line 2 on, is the given text.
func blockJob(model string, overrides ...string) (*Spec, error) {
	const rest = "\nname: t\ndata: {format: csv, train: t.csv, target: y}\nloss: cross_entropy\noptimizer: sgd\nepochs: 1\nglobal_batch: 2\nlanes: 1\n"
	return Decode("job.yaml", []byte("model:\n"+model+rest), overrides)
}

// wiring lists layers as name=units<inputs.
func wiring(layers []nn.Node) string {
	var words []string
	for _, n := range layers {
		word := n.Name
		if units, ok := n.Fields["units"]; ok {
			word += fmt.Sprint("=", units)
		}
		if len(n.From) > 0 {
			word += "<" + strings.Join(n.From, ",")
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func TestBlocksExpand(t *testing.T) {
	for _, c := range []struct {
		model, want string
		set         []string
	}{
		{model: "- residual: [relu, relu]", want: "relu relu_1 add<relu_1,input"},
		{model: "- relu\n- residual: {name: r, layers: [{dense: 2}], shortcut: [{dense: 2}, tanh]}\n- tanh: {name: relu, from: r}",
			want: "relu_1 r.dense=2 r.dense_1=2<relu_1 r.tanh r<r.dense,r.tanh relu<r"},
		{model: "- relu: {name: a}\n- relu: {name: b}\n- repeat: {times: 2, from: a, layers: [{tanh: {name: a}}, {add: {from: [a, b]}}]}",
			want: "a b repeat.0.a<a repeat.0.add<repeat.0.a,b repeat.1.a repeat.1.add<repeat.1.a,b"},
		{model: "- repeat: {name: o, times: 2, layers: [{repeat: {name: i, times: 2, layers: [relu]}}]}\n- add: {from: [o, o.0, o.1.i.0.relu]}",
			want: "o.0.i.0.relu o.0.i.1.relu o.1.i.0.relu o.1.i.1.relu add<o.1.i.1.relu,o.0.i.1.relu,o.1.i.0.relu"},
		{model: "- repeat: {name: s, stages: [{n: 1, times: 2}, {n: 2}, {n: 3, name: t}], layers: [{dense: $n}]}",
			want: "s.0.dense=1 s.1.dense=1 s.2.dense=2 t.0.dense=3"},
		{model: "- repeat: {name: o, stages: [{n: 5}], layers: [{repeat: {name: i, stages: [{m: $n}, {m: 1}], layers: [{dense: $m}, {dense: $n}]}}]}",
			want: "o.0.i.0.dense=5 o.0.i.0.dense_1=5 o.0.i.1.dense=1 o.0.i.1.dense_1=5"},
		{model: "- repeat: {name: s, stages: [{n: 1}], layers: [{residual: [{dense: $n}, {dense: 2}]}]}",
			set:  []string{"model[0].repeat.times=2", "model[0].repeat.stages[0].n=7", "model[0].repeat.layers[0].residual[1].dense=8"},
			want: "s.0.dense=7 s.0.dense_1=8 s.0.add<s.0.dense_1,input s.1.dense=7 s.1.dense_1=8 s.1.add<s.1.dense_1,s.0.add"},
	} {
		spec, err := blockJob(c.model, c.set...)
		if err != nil {
			t.Errorf("%s: %v", c.model, err)
			continue
		}
		again, err := Decode("job.yaml", spec.Canonical(), nil)
		if err != nil {
			t.Fatalf("%s: %v", spec.Canonical(), err)
		}
		if got := wiring(spec.Net.Model); got != c.want || wiring(again.Net.Model) != got {
			t.Errorf("%s:\n got %s\nwant %s\ncanonical: %s", c.model, got, c.want, wiring(again.Net.Model))
		}
	}
}

// Each mistake is reported once, at the line where it is written.
func TestBlockErrors(t *testing.T) {
	staged := func(stage, layer string) string {
		return "- repeat:\n    stages:\n      - {n: 4}\n      - " + stage + "\n    layers:\n      - " + layer
	}
	for _, c := range []struct {
		model string
		line  int
		want  string
	}{
		{staged("{n: 0}", "dense: $n"), 5, "stages[1].n: expected an integer from 1"},
		{staged("{n: 4, bais: true}", "dense: $n"), 5, "no layer of the block uses $bais"},
		{staged("4", "dense: $n"), 5, "expected a mapping with name, times or variables"},
		{staged("{n: 4, times: 0}", "dense: $n"), 5, "times: expected an integer from 1"},
		{staged("{n: 4}", "dense: {units: $n, bias: $b}"), 7, `no stage sets the variable "b"`},
		{staged("{}", "embedding: $n"), 7, `"dim" is missing`},
		{staged("{n: 4}", "dense: {units: $n, bais: true}"), 7, `did you mean "bias"`},
		{staged("{n: 5}", "residual: [{dense: $n}]"), 7, "residual (in repeat.1)"},
		{staged("{n: 4}", "dense:\n          units: $n\n          from: x"), 9, `there is no input or earlier layer named "x"`},
		{"- relu: {name: a}\n- repeat: {name: a, layers: [relu]}", 3, `"a" is taken`},
		{"- relu\n- residual: {from: [input, input], layers: [relu]}", 3, "a block takes one input"},
		{"- residual: []", 2, "expected a list of layers, got an empty list"},
		{"- repeat: 3", 2, "expected a mapping with layers"},
		{"- repeat: {stages: 3, layers: [relu]}", 2, "expected a list of mappings"},
		{"- repeat: {times: 4000, layers: [{repeat: {times: 4000, layers: [{repeat: {times: 4000, layers: [relu]}}]}}]}", 2, "more than 4096 layers"},
		{"- repeat: {stages: [{x: [{residual: $x}, {residual: $x}]}], layers: [{residual: $x}]}", 2, "16 levels"},
		{"- repeat: {name: " + strings.Repeat("x", 255) + ", layers: [relu]}", 2, "exceeds 255 bytes"},
	} {
		spec, err := blockJob(c.model)
		if err == nil {
			_, err = spec.CheckInput(records.Input(nn.Value{Shape: []int{4}}, nn.Target{Kind: nn.TargetClass, Classes: 4}), 1)
		}
		if ps, _ := err.(Problems); len(ps) != 1 || ps[0].Line != c.line || !strings.Contains(ps[0].Message, c.want) {
			t.Errorf("%s:\n got %v\nwant line %d: %s", c.model, err, c.line, c.want)
		}
	}
}

// The limit on layers keeps a few lines of blocks from producing a huge model. It does not apply to a plain list, which
// is limited by the size of the job file: programs generate longer lists, and stored models contain them.
func TestLimitOnLayersAppliesToBlocks(t *testing.T) {
	const block = "- repeat: {times: 4096, layers: [relu]}"
	if _, err := blockJob(block); err != nil {
		t.Errorf("a block of 4,096 layers: %v", err)
	}
	if _, err := blockJob(block + "\n- relu"); err == nil || !strings.Contains(err.Error(), "more than 4096 layers") {
		t.Errorf("a block of 4,096 layers, and one more layer: got %v, want a refusal", err)
	}
	if _, err := blockJob(strings.Repeat("- relu\n", 4096) + "- relu"); err != nil {
		t.Errorf("a plain list of 4,097 layers: %v", err)
	}
}

// The examples with blocks train to the same bits as testdata/flat, which lists their layers one by one.
func TestBlocksTrainLikePlainLayers(t *testing.T) {
	class := nn.Target{Kind: nn.TargetClass, Classes: 10}
	for example, in := range map[string]nn.Input{
		"cifar10-resnet20": records.Input(nn.Value{Shape: []int{3, 8, 8}}, class),
		"fashion-resnet":   records.Input(nn.Value{Shape: []int{1, 8, 8}}, class),
		"shakespeare-gpt":  records.Input(nn.Value{Shape: []int{4}, Tokens: 67}, nn.Target{Kind: nn.TargetClass, Classes: 67, Shape: []int{4}}),
	} {
		t.Run(example, func(t *testing.T) {
			read := func(path string) []byte {
				text, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				return text
			}
			blocks, err := Decode(example, read("../../examples/"+example+"/job.yaml"), []string{"lanes=1"})
			if err != nil {
				t.Fatal(err)
			}
			plain, err := blockJob(string(read("testdata/flat/" + example + ".yaml")))
			if err != nil {
				t.Fatal(err)
			}
			net := blocks.Network(10)
			got := trainedTensors(t, net, in)
			net.Model = plain.Net.Model
			want := trainedTensors(t, net, in)
			if diff := cmp.Diff(kindsOf(plain.Net.Model), kindsOf(blocks.Net.Model)); diff != "" {
				t.Fatalf("layers (-plain +blocks):\n%s", diff)
			}
			for i, w := range want {
				if !slices.Equal(got[i].F32, w.F32) {
					t.Errorf("%s differs from %s", got[i].Name, w.Name)
				}
				if blocks.Start.Weights != "" && got[i].Name != w.Name {
					t.Errorf("%s is %s in the published weights", got[i].Name, w.Name)
				}
			}
		})
	}
}

func kindsOf(layers []nn.Node) (kinds []string) {
	for _, n := range layers {
		kinds = append(kinds, n.Kind)
	}
	return kinds
}

// trainedTensors returns the parameters after three steps on one batch.
func trainedTensors(t *testing.T, spec nn.Spec, in nn.Input) []nn.Tensor {
	t.Helper()
	plan, err := nn.NewPlan(spec, in)
	if err != nil {
		t.Fatal(err)
	}
	engine, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	trainer, err := nn.NewTrainer(engine, plan, 2, 1)
	if err != nil {
		t.Fatal(err)
	}
	trainer.Init()
	b := &nn.Batch{Lanes: []int{0}, Rows: []int{0, 2}, Inputs: []nn.Column{{}}, Targets: []nn.Column{{I32: []int32{1, 2}}}}
	if in.AllFeatures()[0].Tokens > 0 {
		b.Inputs[0].I32, b.Targets[0].I32 = []int32{2, 3, 4, 5, 6, 7, 8, 9}, []int32{3, 4, 5, 6, 7, 8, 9, 10}
	}
	for i := 0; in.AllFeatures()[0].Tokens == 0 && i < 2*in.AllFeatures()[0].Shape[0]*64; i++ {
		b.Inputs[0].F32 = append(b.Inputs[0].F32, float32(i*i%17)/17)
	}
	for b.Step = 0; b.Step < 3; b.Step++ {
		if err := trainer.Gradient(b, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := trainer.Commit(); err != nil {
			t.Fatal(err)
		}
	}
	return trainer.ParamTensors()
}
