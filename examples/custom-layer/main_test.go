package main

import (
	"encoding/json"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// wave repeats the function of testdata/golden.py.
func wave(dst []float32, seed int, scale float32) {
	for i := range dst {
		dst[i] = scale * float32(math.Sin(float64(seed+i*(1+i%7))))
	}
}

// The program itself runs in TestCustomLayerOnStockWorkers of internal/testing/e2e.
func TestLossesFollowPyTorch(t *testing.T) {
	const rows = 16
	var want []float64
	if err := json.Unmarshal(must(os.ReadFile("testdata/losses.json")), &want); err != nil || len(want) == 0 {
		t.Fatal(want, err)
	}
	job, engine := digits(), must(tensor.New(tensor.Config{Threads: 1}))
	defer engine.Close()
	spec := nn.Spec{Model: job.Model, Loss: job.Loss, Optimizer: nn.Node{Kind: "adam", Fields: map[string]any{"lr": 0.003}}, Lanes: 2, Exact: true, Epochs: 1, StepsPerEpoch: len(want)}
	in := nn.Input{Features: []nn.Feature{{Name: "input", Value: nn.Value{Shape: []int{1, 28, 28}}}}, Targets: []nn.Target{{Kind: nn.TargetClass, Classes: 10}}}
	trainer := must(nn.NewTrainer(engine, must(nn.NewPlan(spec, in)), rows, 2))
	trainer.Init()
	layers := []string{"dense", "layer_norm", "dense_1", "dense_2", "dense_3", "dense_4"}
	for _, p := range trainer.ParamTensors() {
		for j, part := range []string{".weight", ".bias"} {
			if i := slices.IndexFunc(layers, func(l string) bool { return l+part == p.Name }); i >= 0 {
				wave(p.F32, 2*i+j, 0.125)
			}
		}
	}
	for step := 0; step < len(want); {
		x, classes := make([]float32, rows*784), make([]int32, rows)
		wave(x, 100+step%4, 1)
		for r := range classes {
			classes[r] = int32(r+step%4) % 10
		}
		b := &nn.Batch{Step: step, Lanes: []int{0, 1}, Rows: []int{0, rows / 2, rows}, Inputs: []nn.Column{{F32: x}}, Targets: []nn.Column{{I32: classes}}}
		if err := trainer.Gradient(b, nil); err != nil {
			t.Fatal(err)
		}
		if outcome := must(trainer.Commit()); !outcome.Repeat {
			if !(math.Abs(outcome.Loss-want[step]) < 1e-3*want[step]) {
				t.Errorf("step %d: loss %.7g, in PyTorch %.7g", step, outcome.Loss, want[step])
			}
			step++
		}
	}
}
