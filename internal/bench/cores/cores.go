// Package cores estimates how a training step speeds up with more CPU cores, including more cores than this machine
// has.
//
// # Method
//
// The tensor engine splits every operation of a real step into parts for the given number of threads. A single thread
// then runs the parts and times each one. The resulting trace is replayed on a model of a server, following the rules
// of the real thread pool. The model accounts for the latency of moving a cache line between cores, the time to wake a
// sleeping thread, and the memory bandwidth per core. Core counts that this machine has are also measured directly.
//
// # Limits
//
// Each part is assumed to take as long as it did on this machine, where one thread had the shared cache to itself. The
// model has no NUMA effects and no drop in clock rate. It leaves out data loading and the all-reduce.
package cores

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"runtime"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
)

// MaxCores is the largest number of cores that can be simulated.
const MaxCores = 256

// Result describes the performance of a training step on a number of cores. Speed-ups are relative to one core.
type Result struct {
	Cores            int     `json:"cores"`
	SimulatedSpeedup float64 `json:"simulated_speedup"`
	SimulatedSeconds float64 `json:"simulated_seconds"`
	// The measured values are 0 if this machine has fewer cores than Cores.
	MeasuredSpeedup float64 `json:"measured_speedup,omitempty"`
	MeasuredSeconds float64 `json:"measured_seconds,omitempty"`
	// Forks is the number of operations that run in parallel (fork-joins), and Parts is their total number of parts.
	// NarrowForks counts the fork-joins with too few parts to keep three quarters of the cores busy.
	Forks       int `json:"forks"`
	NarrowForks int `json:"narrow_forks"`
	Parts       int `json:"parts"`
	// SerialWork is the fraction of the step's work that runs on a single thread.
	SerialWork float64 `json:"serial_work"`
	// Lost breaks down the core time that is wasted in the simulated step.
	Lost Lost `json:"lost"`
	// Places lists the call sites that leave the cores idle for longest.
	Places []Place `json:"places,omitempty"`
}

// Lost breaks down wasted core time by cause. Each field is a fraction of the total time of all cores.
type Lost struct {
	Serial    float64 `json:"serial"`    // Serial is spent waiting for single-threaded code.
	Imbalance float64 `json:"imbalance"` // Imbalance is spent waiting for the last part, if parts are too few or uneven.
	Overhead  float64 `json:"overhead"`  // Overhead is extra work caused by splitting, such as copying a shared operand.
	Sync      float64 `json:"sync"`      // Sync is spent starting, waking and joining threads.
	Memory    float64 `json:"memory"`    // Memory is spent waiting for memory bandwidth.
}

// Place sums up the idle time of one call site: all calls from one function to one method of the tensor engine. The
// times are fractions of the total time of all cores.
type Place struct {
	Name string `json:"name"`
	// Serial is lost in single-threaded code before the calls, and in calls that are not split.
	Serial  float64 `json:"serial"`
	Waiting float64 `json:"waiting"` // Waiting is lost within the calls that run in parallel.
}

// Run times the first training step of a job on one worker, and returns a Result for each of the given core counts. It
// repeats each measurement the given number of times. It calls the callback before each round of runs, as [Step.Time]
// does.
func Run(ctx context.Context, j *prepare.Job, counts []int, runs int, begin func(run int)) ([]Result, error) {
	s, err := Open(ctx, j)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	// Raise GOMAXPROCS above the number of compute threads, as a real worker does.
	own := min(machine.ServeNetwork(0), runtime.NumCPU())
	var all []*Timing
	traced, measured := map[int]*Timing{}, map[int]*Timing{}
	for _, n := range slices.Compact(slices.Sorted(slices.Values(append([]int{1}, counts...)))) {
		traced[n] = &Timing{Trace: Trace{Threads: n}}
		all = append(all, traced[n])
		if max(n, slices.Min(counts)) <= own {
			measured[n] = &Timing{Trace: Trace{Threads: n}, Real: true}
			all = append(all, measured[n])
		}
	}
	if err := s.Time(ctx, all, runs, begin); err != nil {
		return nil, fmt.Errorf("cannot time a training step: %w", err)
	}
	alone := math.Inf(1)
	for _, t := range traced {
		// Take the fastest trace as the one-core baseline, so that a slow moment of the machine does not inflate the
		// speed-ups.
		alone = min(alone, t.Work())
	}
	results := make([]Result, len(counts))
	for i, n := range counts {
		results[i] = traced[n].Simulate(alone)
		if results[i].Forks == 0 {
			// Nothing ran in parallel, so this trace only repeats the one-core step.
			results[i] = Result{Cores: n, SimulatedSpeedup: 1, SimulatedSeconds: alone, SerialWork: 1, Lost: Lost{Serial: 1 - 1/float64(n)}}
		}
		if t := measured[n]; t != nil {
			results[i].MeasuredSeconds, results[i].MeasuredSpeedup = t.Seconds(), measured[1].Seconds()/t.Seconds()
		}
	}
	return results, nil
}

// Simulate replays the trace on the model of a server. The argument is the time of the same step on one core, in
// seconds.
func (t *Trace) Simulate(alone float64) Result {
	m, cores, serial := server(t.Threads), float64(t.Threads), 0.0
	r := Result{Cores: t.Threads}
	r.Forks, r.NarrowForks = t.Forks()
	for i := range t.Ops {
		serial += t.Ops[i].serial()
		if len(t.Ops[i].Parts) > 1 {
			r.Parts += len(t.Ops[i].Parts)
		}
	}
	unlimited := m
	unlimited.bandwidth = 0
	each := m.replay(t)
	work, ideal, synced, forked := t.Work(), sum(model{}.replay(t)), sum(unlimited.replay(t)), sum(each)
	r.SimulatedSeconds = serial + forked
	r.SimulatedSpeedup, r.SerialWork = alone/r.SimulatedSeconds, serial/work
	of := func(seconds float64) float64 { return max(seconds/r.SimulatedSeconds, 0) }
	r.Lost = Lost{Serial: of(serial - serial/cores), Imbalance: of(ideal - (work-serial)/cores), Overhead: of((work - alone) / cores),
		Sync: of(synced - ideal), Memory: of(forked - synced)}
	if t.Threads > 1 {
		r.Places = t.places(each, r.SimulatedSeconds)
	}
	return r
}

// maxPlaces is the maximum length of Result.Places.
const maxPlaces = 10

// places returns the call sites that waste the most core time, worst first. The arguments are the simulated time of
// every operation, and the simulated time of the whole step.
func (t *Trace) places(each []float64, seconds float64) []Place {
	byName, cores := map[string]Place{}, float64(t.Threads)
	for i := range t.Ops {
		op := &t.Ops[i]
		name := op.Name()
		p := byName[name]
		p.Name, p.Serial = name, p.Serial+(op.serial()-op.serial()/cores)/seconds
		if len(op.Parts) > 1 {
			p.Waiting += (each[i] - sum(op.Parts)/cores) / seconds
		}
		byName[name] = p
	}
	all := slices.SortedFunc(maps.Values(byName), func(a, b Place) int {
		return cmp.Or(cmp.Compare(b.Serial+b.Waiting, a.Serial+a.Waiting), cmp.Compare(a.Name, b.Name))
	})
	return all[:min(len(all), maxPlaces)]
}

func sum(values []float64) (total float64) {
	for _, v := range values {
		total += v
	}
	return total
}
