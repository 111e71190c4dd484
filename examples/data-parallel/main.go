// Command data-parallel builds a data-parallel training loop from pkg/shard, pkg/nn, pkg/tensor and
// pkg/allreduce, without a coordinator. It trains one network with 1 to 4 ranks, and prints the same hash each time.
//
//	go run ./examples/data-parallel
package main

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"log"

	"github.com/lockstep-ml/lockstep/pkg/allreduce"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// The trained model depends on these settings, but not on the number of ranks. Lanes are the fixed slices into which
// every batch is divided. The ranks share out the lanes among themselves.
const records, seed, lanes, globalBatch, epochs = 400, 1, 4, 40, 10

func main() {
	for size := 1; size <= lanes; size++ {
		results, err := runRanks(size, train)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("ranks %d: %s\n", size, results[0])
	}
}

// train runs the training loop of one rank. It returns the accuracy of the last step and the hash of the parameters.
func train(ctx context.Context, ring *allreduce.Ring) (string, error) {
	sampler, err := shard.ForRecords(records, seed, lanes, globalBatch)
	if err != nil {
		return "", err
	}
	engine, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		return "", err
	}
	defer engine.Close()
	trainer, err := newTrainer(engine)
	if err != nil {
		return "", err
	}

	own := shard.AssignLanes(lanes, ring.Size(), nil)[ring.Rank()]
	var last nn.Outcome
	for epoch := range epochs {
		for step := range sampler.StepsPerEpoch() {
			if last, err = update(ctx, trainer, ring, batch(sampler, epoch, step, own)); err != nil {
				return "", err
			}
		}
	}

	hash := sha256.New()
	for _, p := range trainer.ParamTensors() {
		_ = binary.Write(hash, binary.LittleEndian, p.F32) // Writing to a hash never fails.
	}
	return fmt.Sprintf("accuracy %.2f, sha256 %x", last.Metrics[0], hash.Sum(nil)), nil
}

// update runs one training step. The gradients are quantized to integers, so their sum does not depend on how the work
// is divided among the ranks. If the quantization scales turn out not to fit the gradients, every rank detects that
// from the same all-reduced statistics, and repeats the step with new scales.
func update(ctx context.Context, trainer *nn.Trainer, ring *allreduce.Ring, b *nn.Batch) (nn.Outcome, error) {
	for {
		if err := trainer.Gradient(b, nil); err != nil {
			return nn.Outcome{}, err
		}
		for _, bucket := range trainer.Buckets() {
			if err := ring.SumInt32(ctx, bucket.Int); err != nil {
				return nn.Outcome{}, err
			}
		}
		if err := ring.SumInt32(ctx, trainer.Stats()); err != nil {
			return nn.Outcome{}, err
		}
		if outcome, err := trainer.Commit(); err != nil || !outcome.Repeat {
			return outcome, err
		}
	}
}

// batch returns this rank's part of a step's batch, which consists of the lanes (slices) listed in own. Each record is
// a point on a grid, and its class is 1 if it lies inside a circle.
func batch(sampler *shard.Sampler, epoch, step int, own []int) *nn.Batch {
	var points, classes nn.Column
	rows := []int{0}
	for _, lane := range own {
		for _, record := range sampler.MicroBatch(nil, epoch, step, lane) {
			x, y, class := record%20-10, record/20-10, int32(0)
			if x*x+y*y < 60 {
				class = 1
			}
			points.F32 = append(points.F32, float32(x)/10, float32(y)/10)
			classes.I32 = append(classes.I32, class)
		}
		rows = append(rows, len(classes.I32))
	}
	return &nn.Batch{Epoch: epoch, Step: step, Lanes: own, Rows: rows, Inputs: []nn.Column{points}, Targets: []nn.Column{classes}}
}

// newTrainer returns a trainer with the same initial parameters on every rank.
func newTrainer(engine *tensor.Engine) (*nn.Trainer, error) {
	plan, err := nn.NewPlan(nn.Spec{
		Model:     []nn.Node{{Kind: "dense", Fields: map[string]any{"units": 32}}, {Kind: "relu"}, {Kind: "dense", Fields: map[string]any{"units": 2}}},
		Loss:      nn.Node{Kind: "cross_entropy"},
		Optimizer: nn.Node{Kind: "adam", Fields: map[string]any{"lr": 0.03}},
		Metrics:   []nn.Node{{Kind: "accuracy"}},
		Seed:      seed, Lanes: lanes, Exact: true,
	}, nn.Input{
		Features: []nn.Feature{{Name: "point", Value: nn.Value{Shape: []int{2}}}},
		Targets:  []nn.Target{{Kind: nn.TargetClass, Classes: 2}},
	})
	if err != nil {
		return nil, err
	}
	trainer, err := nn.NewTrainer(engine, plan, globalBatch, lanes)
	if err == nil {
		trainer.Init()
	}
	return trainer, err
}
