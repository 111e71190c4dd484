package lockstep_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/nn/op"
)

func TestMistakesNameTheirLineOfGo(t *testing.T) {
	dir, x := table(t), op.Input("input")
	_, _, line, _ := runtime.Caller(0)
	model, err1 := op.Model(op.Dense(op.Add(op.Dense(x, 5), x), 2))
	loss, err2 := op.Loss("mine", op.Classes, func(y, _ op.Value) op.Value {
		return op.Gather(op.Reshape(y, 2, 1), op.Reshape(op.Constant(y, 0, 0, 0), 3, 1))
	})
	reader, err3 := op.Loss("mine", op.Classes, func(y, _ op.Value) op.Value { return op.Mul(y, x) })
	swapped, err4 := op.Loss("mine", op.Classes, func(y, class op.Value) op.Value { return op.Neg(op.Gather(class, y)) })
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		t.Fatal(err)
	}
	for want, j := range map[string]lockstep.Job{
		fmt.Sprintf("job_test.go:%d: model[1].add.from: add cannot broadcast", line+1):                   {Text: sides, Model: model},
		fmt.Sprintf("job_test.go:%d: loss.composed.layers[3].gather.from: the inputs of gather", line+3): {Text: sides, Loss: loss},
		fmt.Sprintf("job_test.go:%d: loss.composed.layers[0].multiply.from: a loss cannot read", line+5): {Text: sides, Loss: reader},
		"Job.Loss: loss.composed: mine has no gradient":                                                  {Text: sides, Loss: swapped},
		"Job.Loss: loss: unknown loss": {Text: sides, Loss: nn.Node{Kind: "mine"}},
		"Job.Model needs a job":        {File: filepath.Join(dir, "t.csv"), Target: "side", Model: model},
	} {
		j.DataRoot = dir
		_, trained := lockstep.Train(t.Context(), j, filepath.Join(dir, "m.safetensors"), lockstep.Options{})
		_, validated := lockstep.CrossValidate(t.Context(), j, 2, lockstep.Options{})
		for _, err := range []error{trained, validated} {
			if err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "--set") {
				t.Errorf("got %v, want %s", err, want)
			}
		}
	}
}

func TestLossOfOneOutput(t *testing.T) {
	loss, err := op.Loss("nll", op.Classes, func(y, class op.Value) op.Value {
		return op.Neg(op.Sum(op.Mul(op.Equal(class, op.Constant(y, 0, 1)), op.LogSoftmax(y)), -1))
	})
	if err != nil {
		t.Fatal(err)
	}
	j := lockstep.Job{DataRoot: table(t), Set: []string{"metrics=null"},
		Text: withoutModel + "model: [dense: {name: side}]\noutputs: [{from: side, target: side, loss: cross_entropy}]\n"}
	train := func() float64 {
		r, err := lockstep.Train(t.Context(), j, filepath.Join(j.DataRoot, "m.safetensors"), lockstep.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return r.Loss
	}
	want := train()
	j.Set = append(j.Set, job.Setting{Path: "outputs[0].loss", Value: loss}.Override())
	if got := train(); got < want-1e-4 || got > want+1e-4 {
		t.Errorf("the loss is %v, and %v with cross_entropy", got, want)
	}
}

func TestLossReadsSeveralOutputsForANumber(t *testing.T) {
	model, err1 := op.Model(op.Dense(op.Input("input"), 2))
	loss, err2 := op.Loss("squares", op.Numbers, func(y, t op.Value) op.Value { return op.Mul(op.Sub(y, t), op.Sub(y, t)) })
	j := lockstep.Job{Text: sides, DataRoot: table(t), Model: model, Loss: loss, Set: []string{"data.target=x", "metrics=null", "data.splitter=2"}}
	r, err := lockstep.Train(t.Context(), j, filepath.Join(j.DataRoot, "m.safetensors"), lockstep.Options{})
	if err = errors.Join(err1, err2, err); err != nil {
		t.Fatal(err)
	}
	if !(r.Loss < 0.6) { // the mean of x has a loss of 1, and side says in which part x is
		t.Errorf("the loss is %v", r.Loss)
	}
}
