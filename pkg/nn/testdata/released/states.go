// States trains small jobs and prints, for each, its state and the parameters after three more
// steps. See make.sh.
package main

import (
	"encoding/json"
	"log"
	"math"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

type fields = map[string]any

type job struct {
	Name        string
	Spec        nn.Spec
	Input       nn.Input
	State, Next []nn.Tensor
	Exact       []nn.Tensor   `json:",omitempty"` // Next of a quantized job, if it continues in int32
	Batches     [][]*nn.Batch // of the next steps; one list for each lane if the job has local steps
}

func main() {
	eng := must(tensor.New(tensor.Config{Threads: 1}))
	local := &nn.Node{Kind: "local_steps", Fields: fields{"steps": 3, "outer_momentum": 0.5}}
	for _, c := range []struct {
		name, optimizer string
		options         fields
		bits            int
		local           *nn.Node
	}{
		{"local adam", "adam", fields{"lr": 0.01}, 32, local},
		{"local centred rmsprop int8", "rmsprop", fields{"lr": 0.002, "centred": true, "momentum": 0.5}, 8, local},
		{"local sgd", "sgd", fields{"lr": 0.05, "momentum": 0.9}, 32, local},
		{"ema", "adam", fields{"lr": 0.01, "ema": 0.9}, 32, nil},
		{"int8", "adam", fields{"lr": 0.01}, 8, nil},
	} {
		j := job{Name: c.name, Input: nn.Input{Shape: []int{4}, Target: nn.Target{Kind: nn.TargetValue}}, Spec: nn.Spec{
			Model: []nn.Node{{Kind: "dense", Fields: fields{"units": 3, "bias": false}}, {Kind: "batch_norm"}, {Kind: "tanh"}, {Kind: "dense", Fields: fields{"units": 1}}},
			Loss:  nn.Node{Kind: "mse"}, Optimizer: nn.Node{Kind: c.optimizer, Fields: c.options},
			Seed: 1, Epochs: 1, StepsPerEpoch: 100, Lanes: 2, Exact: true, GradientBits: c.bits, LocalSteps: c.local}}
		t := must(nn.NewTrainer(eng, must(nn.NewPlan(j.Spec, j.Input)), 8, 2))
		t.Init()
		for round := range 6 {
			j.State = clone(t.State())
			j.Batches = train(t, 3*round)
		}
		j.Next = t.ParamTensors()
		if spec := j.Spec; c.bits < 32 {
			spec.GradientBits = 32
			t = must(nn.NewTrainer(eng, must(nn.NewPlan(spec, j.Input)), 8, 2))
			check(t.SetState(slices.DeleteFunc(slices.Clone(j.State), func(t nn.Tensor) bool { return t.Name == "statistics.exponents" })))
			train(t, j.Batches[0][0].Step)
			j.Exact = t.ParamTensors()
		}
		check(json.NewEncoder(os.Stdout).Encode(j))
	}
}

// train takes three steps, and returns their batches.
func train(t *nn.Trainer, first int) [][]*nn.Batch {
	r := t.Replicas()
	if r == nil {
		batches := []*nn.Batch{batch(first, 0, 1), batch(first+1, 0, 1), batch(first+2, 0, 1)}
		for _, b := range batches {
			for repeat := true; repeat; repeat = must(t.Commit()).Repeat {
				check(t.Gradient(b, nil))
			}
		}
		return [][]*nn.Batch{batches}
	}
	lanes := make([][]*nn.Batch, 2)
	for lane := range lanes {
		for step := first; step < first+3; step++ {
			lanes[lane] = append(lanes[lane], batch(step, lane))
			check(r.Step(batch(step, lane)))
		}
	}
	check(r.Gradient(nil, nil))
	must(r.Commit())
	return lanes
}

func batch(step int, lanes ...int) *nn.Batch {
	b := &nn.Batch{Step: step, Lanes: lanes, Rows: []int{0}}
	for _, lane := range lanes {
		b.Rows = append(b.Rows, b.Len()+4)
		for i := range 16 {
			k := float64(32*step + 16*lane + i)
			if b.X = append(b.X, float32(math.Round(8*math.Sin(k*k))/8)); i%4 == 3 {
				b.Y = append(b.Y, b.X[len(b.X)-1]-b.X[len(b.X)-2])
			}
		}
	}
	return b
}

func clone(all []nn.Tensor) []nn.Tensor {
	for i, t := range all {
		all[i].F32, all[i].I32 = slices.Clone(t.F32), slices.Clone(t.I32)
	}
	return all
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
