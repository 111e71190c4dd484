package bench

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/netem"
)

// ScaleOptions configures Scale.
type ScaleOptions struct {
	// Models selects networks from TrainModels; all if empty.
	Models []string
	// Workers lists the numbers of workers to measure; {1, 2, 4} if empty.
	Workers []int
	// Threads is the number of threads of each worker; 0 means 1.
	Threads int
	// Arithmetic is exact or fast; "" means exact.
	Arithmetic string
	// Gradients and LocalSteps correspond to the job file fields gradients and local_steps. Gradients is int32, int16,
	// int8 or int4. A LocalSteps of 0 turns local steps off.
	Gradients  string
	LocalSteps int
	// Limit enables measuring ScaleResult.EfficiencyLimit, which nearly doubles the benchmark's duration.
	Limit bool
	// Runs is the number of measured runs, each of about RunTime; 0 means 7.
	Runs int
	// RunTime is the length of a run; 0 means 300 ms.
	RunTime time.Duration
	// Link slows the links between the workers.
	Link netem.Link
	// Rank returns a command that runs ScaleRank on its standard input and output, in a
	// separate process.
	Rank func(ctx context.Context, rank int) *exec.Cmd
}

// ScaleResult is the result of the Scale benchmark for one network and one number of workers. The values are medians
// over the runs.
type ScaleResult struct {
	Bench      string `json:"bench"` // "scale"
	Model      string `json:"model"`
	Workers    int    `json:"workers"`
	Threads    int    `json:"threads"` // per worker
	Arithmetic string `json:"arithmetic"`
	Gradients  string `json:"gradients"`
	LocalSteps int    `json:"local_steps,omitempty"`
	Batch      int    `json:"batch"` // records per worker and step
	// RecordsPerSecond is the total throughput of all workers.
	RecordsPerSecond float64 `json:"records_per_second"`
	// Efficiency is the throughput per worker, relative to the first entry of ScaleOptions.Workers. It is the median of
	// the ratios between neighboring runs, which cancels drift in the machine's speed.
	Efficiency float64 `json:"efficiency"`
	// EfficiencyLow and EfficiencyHigh are the bounds of a 95 % confidence interval for Efficiency. They are 0 with
	// fewer than 6 runs.
	EfficiencyLow  float64 `json:"efficiency_low,omitempty"`
	EfficiencyHigh float64 `json:"efficiency_high,omitempty"`
	// EfficiencyLimit is the best efficiency that this machine allows. It is measured with workers that wait for each
	// other after every step, but exchange no gradients.
	EfficiencyLimit float64 `json:"efficiency_limit,omitempty"`
	// CPUEfficiency is like Efficiency, but is based on records per second of CPU time. It excludes long waits, and
	// other programs on the machine hardly affect it.
	CPUEfficiency float64 `json:"cpu_efficiency"`
	// Computing and Waiting are fractions of the wall time, and add up to 1. Ring is the fraction of the wall time
	// during which an all-reduce was running. Hidden is the fraction of the all-reduce time that overlapped with
	// computation.
	Computing float64 `json:"computing"`
	Ring      float64 `json:"ring"`
	Waiting   float64 `json:"waiting"`
	Hidden    float64 `json:"hidden"`
	SentBytes float64 `json:"sent_bytes"` // payload bytes per worker and step
	LinkResult
	Runs int    `json:"runs"`
	CPUs int    `json:"cpus"`
	Go   string `json:"go"`
}

// Validate reports all invalid options.
func (o ScaleOptions) Validate() error {
	errs := []error{TrainOptions{Models: o.Models, Arithmetic: o.Arithmetic, Runs: o.Runs}.Validate(), checkExchange(o.Gradients, o.LocalSteps)}
	for _, n := range o.Workers {
		if n < 1 || n > 64 {
			errs = append(errs, fmt.Errorf("the number of workers must be 1 to 64, but it is %d", n))
		}
	}
	if o.Threads < 0 {
		errs = append(errs, fmt.Errorf("the number of threads must not be negative, but it is %d", o.Threads))
	}
	return errors.Join(append(errs, o.Link.Validate())...)
}

func (o ScaleOptions) defaults() ScaleOptions {
	t := TrainOptions{Models: o.Models, Arithmetic: o.Arithmetic, Runs: o.Runs, RunTime: o.RunTime}.defaults()
	o.Models, o.Arithmetic, o.Runs, o.RunTime = t.Models, t.Arithmetic, t.Runs, t.RunTime
	if len(o.Workers) == 0 {
		o.Workers = []int{1, 2, 4}
	}
	if o.Gradients == "" {
		o.Gradients = "int32"
	}
	o.Threads = max(o.Threads, 1)
	return o
}

// Scale measures how training throughput scales with the number of workers. Each worker is a separate process with a
// fixed batch size. The runs for the different numbers of workers alternate. Scale emits a ScaleResult for each network
// and number of workers.
func Scale(ctx context.Context, o ScaleOptions, emit func(any)) error {
	if err := o.Validate(); err != nil {
		return fmt.Errorf("bench scale: %w", err)
	}
	o = o.defaults()
	for _, n := range networks() {
		if !slices.Contains(o.Models, n.name) {
			continue
		}
		if err := o.measure(ctx, n, emit); err != nil {
			return fmt.Errorf("bench scale: %s: %w", n.name, err)
		}
	}
	return nil
}

// measure benchmarks one network with each number of workers, in alternating runs.
func (o ScaleOptions) measure(ctx context.Context, n network, emit func(any)) (err error) {
	n = n.exchanging(o.Gradients, o.LocalSteps)
	most := slices.Max(o.Workers)
	if _, err := newPlan(n, o.Arithmetic == "exact", laneCount*most); err != nil {
		return fmt.Errorf("%d workers with %d lanes each: %w", most, laneCount, err)
	}
	teams := make([]team, len(o.Workers))
	var all []*crew
	defer func() {
		for _, c := range all {
			err = errors.Join(err, c.stop())
		}
	}()
	for kind := range teams[0] {
		for i, workers := range o.Workers {
			c, err := o.startCrew(ctx, n, workers, kind)
			if err != nil {
				return err
			}
			teams[i][kind] = c
			if c != nil {
				all = append(all, c)
			}
		}
	}
	for _, c := range all {
		if err := c.warmUp(o.RunTime); err != nil {
			return err
		}
	}
	for range o.Runs {
		for _, c := range all {
			if err := c.run(); err != nil {
				return err
			}
		}
	}
	for i := range teams {
		emit(o.result(n, teams[0], teams[i]))
	}
	return nil
}

// result summarizes the runs of the workers in t, which are those of one cluster size. The efficiencies are relative to
// the other team argument, which holds the workers of the first cluster size that was measured.
func (o ScaleOptions) result(n network, first, t team) ScaleResult {
	c, workers := t[together], len(t[together].ranks)
	waiting := Median(c.values(func(s scaleSample) float64 { return s.waiting }))
	seconds := Median(c.values(func(s scaleSample) float64 { return s.seconds }))
	sent := Median(c.values(func(s scaleSample) float64 { return s.sent }))
	r := ScaleResult{
		Bench: "scale", Model: n.name, Workers: workers, Threads: o.Threads, Arithmetic: o.Arithmetic,
		Gradients: o.Gradients, LocalSteps: o.LocalSteps, Batch: n.batch,
		RecordsPerSecond: Median(c.rates()) * float64(workers),
		Efficiency:       ratio(c.rates(), first[together].rates()), CPUEfficiency: ratio(c.cpuRates(), first[together].cpuRates()),
		Computing: 1 - waiting, Waiting: waiting, Ring: Median(c.values(func(s scaleSample) float64 { return s.ring })),
		SentBytes: sent / float64(c.steps*max(1, o.LocalSteps)), LinkResult: linkResult(o.Link, sent/seconds),
		Runs: o.Runs, CPUs: runtime.NumCPU(), Go: runtime.Version(),
	}
	if r.Ring > r.Waiting {
		r.Hidden = 1 - r.Waiting/r.Ring
	}
	if c != first[together] {
		r.EfficiencyLow, r.EfficiencyHigh = medianInterval(Ratios(c.rates(), first[together].rates()))
	}
	if c := t[apart]; c != nil {
		r.EfficiencyLimit = ratio(c.rates(), first[together].rates())
	}
	return r
}
