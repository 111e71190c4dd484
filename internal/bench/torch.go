package bench

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// TorchOptions configures Torch.
type TorchOptions struct {
	// Command returns a command that runs bench/torch/networks.py.
	Command func(ctx context.Context) *exec.Cmd
	// Models selects networks from TrainModels; all if empty.
	Models []string
	// Runs is the number of measured runs of each network; 0 means 9.
	Runs int
	// RunTime is the minimum length of a run; 0 means 300 ms.
	RunTime time.Duration
}

// TorchResult compares the training of one network with PyTorch, on one thread. Rates are
// medians over the runs, in records per second of CPU time, which other programs
// hardly affect. Ratios are medians of the ratios of successive runs.
type TorchResult struct {
	Bench    string  `json:"bench"` // "torch"
	Model    string  `json:"model"`
	ISA      string  `json:"isa"`
	Batch    int     `json:"batch"`
	Torch    float64 `json:"torch"`    // eager
	Compiled float64 `json:"compiled"` // by torch.compile
	Fast     float64 `json:"fast"`
	Exact    float64 `json:"exact"` // with 8 lanes
	// FastToTorch and ExactToTorch are above 1 where lockstep is faster than both forms of PyTorch.
	FastToTorch  float64 `json:"fast_to_torch"`
	ExactToTorch float64 `json:"exact_to_torch"`
	ExactToFast  float64 `json:"exact_to_fast"`
	Runs         int     `json:"runs"`
}

// Torch trains the networks of Train in alternation with PyTorch, on one thread, and
// emits a TorchResult for each.
func Torch(ctx context.Context, o TorchOptions, emit func(any)) (err error) {
	if o.Runs == 0 {
		o.Runs = 9
	}
	if o.RunTime == 0 {
		o.RunTime = 300 * time.Millisecond
	}
	if err := (TrainOptions{Models: o.Models}).Validate(); err != nil {
		return fmt.Errorf("bench torch: %w", err)
	}
	eng, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		return fmt.Errorf("bench torch: %w", err)
	}
	defer eng.Close()
	p, err := startPeer(o.Command(ctx))
	if err != nil {
		return fmt.Errorf("bench torch: %w", err)
	}
	defer func() { err = errors.Join(err, p.stop()) }()
	for _, n := range networks() {
		if len(o.Models) > 0 && !slices.Contains(o.Models, n.name) {
			continue
		}
		r, err := measureTorch(ctx, eng, p, n, o)
		if err != nil {
			return fmt.Errorf("bench torch %s: %w", n.name, err)
		}
		emit(r)
	}
	return nil
}

func measureTorch(ctx context.Context, eng *tensor.Engine, p *peer, n network, o TorchOptions) (TorchResult, error) {
	const fast, eager, exact, compiled = 0, 1, 2, 3
	r := TorchResult{Bench: "torch", Model: n.name, ISA: eng.ISA(), Batch: n.batch, Runs: o.Runs}
	runs := [...]func() (float64, error){
		eager:    func() (float64, error) { return torchRate(p, "eager", o.RunTime) },
		compiled: func() (float64, error) { return torchRate(p, "compiled", o.RunTime) },
	}
	for _, kind := range [2]int{fast, exact} {
		s, plan, err := newStepper(eng, n, kind == exact, 8)
		if err != nil {
			return r, err
		}
		runs[kind] = func() (float64, error) { return s.rate(ctx, o.RunTime) }
		if kind == exact {
			// An equal number of parameters shows that both train the same network.
			if err := p.expect("model "+n.name, fmt.Sprint("ok ", plan.Parameters())); err != nil {
				return r, err
			}
		}
	}
	var rates [len(runs)][]float64
	for range o.Runs {
		for kind, run := range runs {
			rate, err := run()
			if err != nil {
				return r, err
			}
			rates[kind] = append(rates[kind], rate)
		}
	}
	toTorch := func(kind int) float64 {
		return min(ratio(rates[kind], rates[eager]), ratio(rates[kind], rates[compiled]))
	}
	r.Torch, r.Compiled, r.Fast, r.Exact = median(rates[eager]), median(rates[compiled]), median(rates[fast]), median(rates[exact])
	r.FastToTorch, r.ExactToTorch, r.ExactToFast = toTorch(fast), toTorch(exact), ratio(rates[exact], rates[fast])
	return r, nil
}

// torchRate returns the records per second of CPU time in a run of PyTorch.
func torchRate(p *peer, mode string, d time.Duration) (float64, error) {
	if err := p.expect("mode "+mode, "ok"); err != nil {
		return 0, err
	}
	return p.run(d)
}

// rate returns the records per second of CPU time in a run of the stepper.
func (s *stepper) rate(ctx context.Context, d time.Duration) (float64, error) {
	start := machine.CPUTime()
	steps, err := s.run(ctx, 1, d)
	return float64(steps*s.batch.Len()) / (machine.CPUTime() - start).Seconds(), err
}
