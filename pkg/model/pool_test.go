package model

import (
	"sync"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/records"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Each caller waits inside the pool for all others, so the test ends only if they run in parallel.
func TestCallersRunInParallel(t *testing.T) {
	const threads = 3
	plan, err := nn.NewPlan(nn.Spec{Model: []nn.Node{{Kind: "dense"}}, Loss: nn.Node{Kind: "mse"}, Optimizer: nn.Node{Kind: "sgd"}, Lanes: 1},
		records.Input(nn.Value{Shape: []int{2}}, nn.Target{Kind: nn.TargetValue}))
	if err != nil {
		t.Fatal(err)
	}
	m, err := New(Parts{Plan: plan, Weights: []nn.Tensor{{Name: "0.weight", Shape: []int{1, 2}, F32: []float32{2, 3}},
		{Name: "0.bias", Shape: []int{1}, F32: []float32{1}}}}, Options{Threads: threads, ISA: tensor.ISAs()[0]})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	var inside, callers sync.WaitGroup
	inside.Add(threads)
	for i := range threads {
		callers.Go(func() {
			err := m.pool.run(1, 1, func(e *nn.Executor) error {
				y, err := e.Predict(&nn.Batch{Inputs: []nn.Column{{F32: []float32{float32(i), 1}}}}, 1)
				inside.Done()
				if inside.Wait(); err == nil && y[0] != float32(2*i+4) {
					t.Errorf("caller %d got %v", i, y)
				}
				return err
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	callers.Wait()
}
