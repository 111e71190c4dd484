package bench

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// TrainOptions configures Train.
type TrainOptions struct {
	// Models selects networks from TrainModels; all if empty.
	Models []string
	// Arithmetic is exact or fast; "" means exact.
	Arithmetic string
	// Lanes is the number of fixed slices into which each batch is divided. 0 means 8.
	Lanes int
	// Threads is the number of threads of the tensor engine; 0 means one per core.
	Threads int
	// ISA is the instruction set; "" means the best.
	ISA string
	// Runs is the number of measured runs, each of at least RunTime; 0 means 7.
	Runs int
	// RunTime is the minimum length of a run; 0 means 300 ms.
	RunTime time.Duration
}

// TrainResult is the result of the Train benchmark for one network.
type TrainResult struct {
	Bench      string `json:"bench"` // "train"
	Model      string `json:"model"`
	Arithmetic string `json:"arithmetic"` // exact or fast
	Lanes      int    `json:"lanes"`
	Threads    int    `json:"threads"`
	Workers    int    `json:"workers"` // Workers is always 1, because Train runs in a single process.
	ISA        string `json:"isa"`
	Batch      int    `json:"batch"` // records per step
	// RecordsPerSecond is the median throughput over the runs.
	RecordsPerSecond float64 `json:"records_per_second"`
	// GFlops is the median throughput in GFLOP/s.
	GFlops float64 `json:"gflops"`
	// PeakRatio is the median fraction of the CPU's peak throughput that training reaches, assuming one core per
	// thread. The peak of one core is measured before each run, with multiply-adds on registers.
	PeakRatio float64 `json:"peak_ratio"`
	// AllocsPerStep is the number of heap allocations per step.
	AllocsPerStep float64 `json:"allocs_per_step"`
	Runs          int     `json:"runs"`
}

// TrainModels returns the names of the networks that Train can measure.
func TrainModels() []string {
	var names []string
	for _, n := range networks() {
		names = append(names, n.name)
	}
	return names
}

func (o TrainOptions) defaults() TrainOptions {
	if len(o.Models) == 0 {
		o.Models = TrainModels()
	}
	if o.Lanes == 0 {
		o.Lanes = 8
	}
	if o.Arithmetic == "" {
		o.Arithmetic = "exact"
	}
	if o.Runs == 0 {
		o.Runs = 7
	}
	if o.RunTime == 0 {
		o.RunTime = 300 * time.Millisecond
	}
	return o
}

// Validate reports all invalid options.
func (o TrainOptions) Validate() error {
	var errs []error
	for _, m := range o.Models {
		if !slices.Contains(TrainModels(), m) {
			errs = append(errs, fmt.Errorf("unknown model %q; expected one of %v", m, TrainModels()))
		}
	}
	if o.Arithmetic != "" && o.Arithmetic != "exact" && o.Arithmetic != "fast" {
		errs = append(errs, fmt.Errorf("the arithmetic must be exact or fast, but it is %q", o.Arithmetic))
	}
	if o.Lanes < 0 || o.Lanes > 1024 {
		errs = append(errs, fmt.Errorf("the number of lanes must be 1 to 1024, but it is %d", o.Lanes))
	}
	if o.Runs < 0 || o.Runs > 10_000 {
		errs = append(errs, fmt.Errorf("the number of runs must be 1 to 10000, but it is %d", o.Runs))
	}
	return errors.Join(errs...)
}

// Train measures training steps (forward, backward, update) of networks on random input
// in this process, and emits one TrainResult for each network.
func Train(ctx context.Context, o TrainOptions, emit func(any)) error {
	if err := o.Validate(); err != nil {
		return fmt.Errorf("bench train: %w", err)
	}
	o = o.defaults()
	eng, err := tensor.New(tensor.Config{ISA: o.ISA, Threads: o.Threads})
	if err != nil {
		return fmt.Errorf("bench train: %w", err)
	}
	defer eng.Close()
	for _, n := range networks() {
		if !slices.Contains(o.Models, n.name) {
			continue
		}
		r, err := measureTrain(ctx, eng, n, o)
		if err != nil {
			return fmt.Errorf("bench train %s: %w", n.name, err)
		}
		emit(r)
	}
	return nil
}

// newSettledLoop returns a training loop for the network that has already run a few warm-up steps. These steps settle
// the gradients' quantization scales and map the memory.
func newSettledLoop(eng *tensor.Engine, n network, exact bool, lanes int) (*trainloop.Loop, *nn.Plan, error) {
	t, plan, err := newTrainer(eng, n, exact, lanes, lanes)
	if err != nil {
		return nil, nil, err
	}
	loop := newLoop(t, randomBatch(n.in, n.batch, lanes))
	_, err = runLoop(context.Background(), loop, 3, 0)
	return loop, plan, err
}

// newTrainer returns a trainer for the network. The job divides each batch into the given number of lanes (slices), and
// local is the number of lanes that this trainer computes.
func newTrainer(eng *tensor.Engine, n network, exact bool, lanes, local int) (*nn.Trainer, *nn.Plan, error) {
	plan, err := newPlan(n, exact, lanes)
	if err != nil {
		return nil, nil, err
	}
	t, err := nn.NewTrainer(eng, plan, n.batch, local)
	if err != nil {
		return nil, nil, err
	}
	t.Init()
	return t, plan, nil
}

// newPlan returns the plan of a network with the given number of lanes.
func newPlan(n network, exact bool, lanes int) (*nn.Plan, error) {
	spec := n.spec
	spec.Lanes, spec.Exact, spec.Epochs, spec.StepsPerEpoch = lanes, exact, 1, 1000
	return nn.NewPlan(spec, n.in)
}

func measureTrain(ctx context.Context, eng *tensor.Engine, n network, o TrainOptions) (TrainResult, error) {
	loop, plan, err := newSettledLoop(eng, n, o.Arithmetic == "exact", o.Lanes)
	if err != nil {
		return TrainResult{}, err
	}
	rates, ratios := make([]float64, o.Runs), make([]float64, o.Runs)
	flops, steps := float64(plan.Flops())/1e9, 0
	var before, after runtime.MemStats
	var allocs uint64
	for i := range rates {
		peak := rate(o.RunTime/20, func() float64 { return eng.Spin(2000) })
		runtime.ReadMemStats(&before)
		start := time.Now()
		done, err := runLoop(ctx, loop, 1, o.RunTime)
		if err != nil {
			return TrainResult{}, err
		}
		rates[i] = float64(done*n.batch) / time.Since(start).Seconds()
		ratios[i] = rates[i] * flops / (peak * float64(eng.Threads()))
		runtime.ReadMemStats(&after)
		allocs += after.Mallocs - before.Mallocs
		steps += done
	}
	records := Median(rates)
	return TrainResult{Bench: "train", Model: n.name, Arithmetic: o.Arithmetic,
		Lanes: o.Lanes, Threads: eng.Threads(), Workers: 1, ISA: eng.ISA(), Batch: n.batch, RecordsPerSecond: records,
		GFlops: records * flops, PeakRatio: Median(ratios), AllocsPerStep: float64(allocs / uint64(steps)), Runs: o.Runs}, nil
}

// runLoop trains until it has reached both a minimum number of steps (least) and a minimum duration (atLeast). It
// returns the number of steps.
func runLoop(ctx context.Context, loop *trainloop.Loop, least int, atLeast time.Duration) (done int, err error) {
	for start := time.Now(); done < least || time.Since(start) < atLeast; done++ {
		if _, err := loop.Update(1); err != nil || ctx.Err() != nil {
			return done, errors.Join(err, ctx.Err())
		}
	}
	return done, nil
}

// randomBatch returns a batch of random records, divided evenly among the lanes.
func randomBatch(data nn.Input, rows, lanes int) *nn.Batch {
	b := &nn.Batch{Rows: []int{0}, Inputs: make([]nn.Column, 1), Targets: make([]nn.Column, 1)}
	in, target, x, y := data.Features[0], data.Targets[0], &b.Inputs[0], &b.Targets[0]
	for lane := range lanes {
		b.Lanes = append(b.Lanes, lane)
		b.Rows = append(b.Rows, rows*(lane+1)/lanes)
	}
	n := rows
	for _, d := range in.Shape {
		n *= d
	}
	s := philox.New(1, philox.Noise, 0, 0, 0)
	if in.Tokens > 0 {
		x.I32 = make([]int32, n)
		for i := range x.I32 {
			x.I32[i] = int32(s.Uint32(uint64(i)) % uint32(in.Tokens))
		}
	} else {
		x.F32 = make([]float32, n)
		for i := range x.F32 {
			x.F32[i] = 2*s.Float32(uint64(i)) - 1
		}
	}
	y.I32 = make([]int32, rows*target.Size())
	for i := range y.I32 {
		y.I32[i] = int32(s.Uint32(uint64(n+i)) % uint32(target.Classes))
	}
	return b
}
