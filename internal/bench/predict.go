package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/bench/cores"
	"github.com/lockstep-ml/lockstep/internal/bench/netem"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// PredictOptions configures Predict, which uses the same built-in networks as Train.
type PredictOptions struct {
	// Models selects networks from TrainModels; all if empty.
	Models []string
	// Workers lists the cluster sizes to predict. The default is 1, 2, 4, … 4096.
	Workers []int
	// GlobalBatch is the number of records per step. If it is 0, each worker gets the batch size that Train uses.
	GlobalBatch int
	// Lanes is the number of fixed slices into which the job divides each batch. 0 means one per worker, but at least
	// 8.
	Lanes int
	// Gradients and LocalSteps correspond to the job file fields gradients and local_steps. Gradients is int32, int16,
	// int8 or int4. A LocalSteps of 0 turns local steps off.
	Gradients  string
	LocalSteps int
	// Threads is the number of threads of each worker; 0 means 1.
	Threads int
	// Arithmetic is exact or fast; "" means exact.
	Arithmetic string
	// Link describes the links between the workers.
	Link netem.Link
	// Computing is the compute time per step of the busiest worker. If it is 0, it is measured on this machine. Set it
	// to predict for other machines, or when this machine is busy.
	Computing time.Duration
	// Runs is the number of measured steps, of which the fastest is used. 0 means 7.
	Runs int
	// Rank returns a command that runs AllReduceRank, as in AllReduceOptions.
	Rank func(ctx context.Context, rank int) *exec.Cmd
}

// PredictResult is the prediction for one network and one number of workers. Fields that also exist in ScaleResult have
// the same meaning.
type PredictResult struct {
	Bench            string  `json:"bench"` // "predict"
	Model            string  `json:"model"`
	Workers          int     `json:"workers"`
	Threads          int     `json:"threads"`
	Arithmetic       string  `json:"arithmetic"`
	Gradients        string  `json:"gradients"`
	LocalSteps       int     `json:"local_steps,omitempty"`
	Batch            int     `json:"batch"`        // records per step on the busiest worker
	StepSeconds      float64 `json:"step_seconds"` // With local steps, StepSeconds is the mean over a round.
	RecordsPerSecond float64 `json:"records_per_second"`
	Efficiency       float64 `json:"efficiency"`
	Computing        float64 `json:"computing"`
	Ring             float64 `json:"ring"`
	Waiting          float64 `json:"waiting"`
	SentBytes        float64 `json:"sent_bytes"` // payload bytes per worker and step
	LinkResult
	CPUs int    `json:"cpus"`
	Go   string `json:"go"`
}

// Validate reports all invalid options.
func (o PredictOptions) Validate() error {
	errs := []error{TrainOptions{Models: o.Models, Arithmetic: o.Arithmetic, Runs: o.Runs}.Validate(), o.Link.Validate(), checkExchange(o.Gradients, o.LocalSteps)}
	for _, n := range o.Workers {
		if n < 1 || n > 4096 {
			errs = append(errs, fmt.Errorf("the number of workers must be 1 to 4096, but it is %d", n))
		}
		if o.Lanes > 0 && n > o.Lanes {
			errs = append(errs, fmt.Errorf("%d workers are too many: each worker needs its own lane (slice of the batch), and there are only %d lanes", n, o.Lanes))
		}
		if o.GlobalBatch > 0 && max(n, o.Lanes) > o.GlobalBatch {
			errs = append(errs, fmt.Errorf("a global batch of %d is too small: it needs at least one record for each of the %d lanes (slices of the batch)", o.GlobalBatch, max(n, o.Lanes)))
		}
	}
	if o.Computing < 0 {
		errs = append(errs, fmt.Errorf("the compute time must not be negative, but it is %v", o.Computing))
	}
	if o.Threads < 0 {
		errs = append(errs, fmt.Errorf("the number of threads must not be negative, but it is %v", o.Threads))
	}
	if o.GlobalBatch < 0 {
		errs = append(errs, fmt.Errorf("the global batch must not be negative, but it is %v", o.GlobalBatch))
	}
	if o.Lanes < 0 {
		errs = append(errs, fmt.Errorf("the number of lanes must not be negative, but it is %v", o.Lanes))
	}
	return errors.Join(errs...)
}

func (o PredictOptions) defaults() PredictOptions {
	t := TrainOptions{Models: o.Models, Arithmetic: o.Arithmetic, Runs: o.Runs}.defaults()
	o.Models, o.Arithmetic, o.Runs = t.Models, t.Arithmetic, t.Runs
	if o.Gradients == "" {
		o.Gradients = "int32"
	}
	if len(o.Workers) == 0 {
		most := min(4096, cmp.Or(o.Lanes, 4096), cmp.Or(o.GlobalBatch, 4096))
		for n := 1; n <= most; n *= 2 {
			o.Workers = append(o.Workers, n)
		}
	}
	o.Threads = max(o.Threads, 1)
	return o
}

// Predict predicts the training throughput of clusters whose workers are like this machine. It measures one worker's
// computation and the overhead of the all-reduce locally, and feeds them into the model in ringmodel.go. It emits a
// PredictResult for each network and number of workers.
func Predict(ctx context.Context, o PredictOptions, emit func(any)) error {
	if err := o.Validate(); err != nil {
		return fmt.Errorf("bench predict: %w", err)
	}
	o = o.defaults()
	net, err := o.measureRing(ctx)
	if err != nil {
		return fmt.Errorf("bench predict: cannot measure the all-reduce: %w", err)
	}
	if bits := gradientBits[o.Gradients]; bits > 0 {
		if net.PackedHandling, err = ringSecondsPerByte(ctx, bits); err != nil {
			return fmt.Errorf("bench predict: cannot measure the all-reduce: %w", err)
		}
	}
	eng, err := tensor.New(tensor.Config{Threads: o.Threads})
	if err != nil {
		return fmt.Errorf("bench predict: %w", err)
	}
	defer eng.Close()
	for _, n := range networks() {
		if !slices.Contains(o.Models, n.name) {
			continue
		}
		var first float64
		for _, workers := range o.Workers {
			if err := ctx.Err(); err != nil {
				return err
			}
			r, err := o.predict(eng, net, n, workers)
			if err != nil {
				return fmt.Errorf("bench predict: %s with %d workers: %w", n.name, workers, err)
			}
			if first == 0 {
				first = r.RecordsPerSecond / float64(workers)
			}
			r.Efficiency = r.RecordsPerSecond / float64(workers) / first
			emit(r)
		}
	}
	return nil
}

// measureRing measures a worker's own costs of an all-reduce, per message and per byte. It times two local ranks that
// are connected over TCP.
func (o PredictOptions) measureRing(ctx context.Context) (net ringModel, err error) {
	const bytes = 4 << 20
	// A practically unlimited link rate only serves to disable shared memory.
	two := AllReduceOptions{World: 2, Link: netem.Link{Rate: 1e15}}
	rs, err := startRanks(ctx, 2, o.Rank, two.hello)
	if err != nil {
		return net, err
	}
	defer func() { err = errors.Join(err, rs.stop()) }()
	var short, long []float64
	for run := range o.Runs + 1 {
		for range 10 {
			s, err := rs.do("sum", 4)
			if err != nil {
				return net, err
			}
			short = append(short, s.seconds)
		}
		s, err := rs.do("sum", bytes)
		if err != nil {
			return net, err
		}
		if run > 0 {
			long = append(long, s.cpu)
		}
	}
	return ringModel{
		BytesPerSecond: float64(o.Link.Rate) / 8, Latency: o.Link.Latency,
		// An all-reduce of two ranks has two rounds. Use the fastest run, because other programs delay some runs.
		Message:  time.Duration(slices.Min(short) / 2 * float64(time.Second)),
		Handling: Median(long) / (2 * bytes), // Each of the two ranks sends one vector's worth of bytes.
	}, nil
}

// predict predicts a training step on the given number of workers, from a measurement of the busiest worker.
func (o PredictOptions) predict(eng *tensor.Engine, net ringModel, n network, workers int) (PredictResult, error) {
	work, err := o.newWork(eng, n, workers)
	if err != nil {
		return PredictResult{}, err
	}
	if err := work.measure(o.Runs); err != nil {
		return PredictResult{}, err
	}
	laps := work.steady.fastest.Laps()
	if o.Computing > 0 {
		slower := o.Computing.Seconds() * float64(max(1, o.LocalSteps)) / work.computing(laps).Seconds()
		for i := range laps {
			laps[i] = seconds(laps[i].Seconds() * slower)
		}
	}
	net.Workers, net.Threads = workers, o.Threads
	net.Busy = o.Computing == 0 && o.Threads >= runtime.NumCPU()
	s, _, err := work.timed(laps).predict(net)
	if err != nil {
		return PredictResult{}, err
	}
	steps := float64(max(1, o.LocalSteps))
	seconds := s.Time.Seconds()
	return PredictResult{
		Bench: "predict", Model: n.name, Workers: workers, Threads: o.Threads, Arithmetic: o.Arithmetic,
		Gradients: o.Gradients, LocalSteps: o.LocalSteps, Batch: work.batch.Len(),
		StepSeconds: seconds / steps, RecordsPerSecond: float64(cmp.Or(o.GlobalBatch, n.batch*workers)) * steps / seconds,
		Computing: 1 - s.Waiting.Seconds()/seconds, Waiting: s.Waiting.Seconds() / seconds, Ring: s.Ring.Seconds() / seconds,
		SentBytes: float64(s.Sent) / steps, LinkResult: linkResult(o.Link, float64(s.Sent)/seconds),
		CPUs: runtime.NumCPU(), Go: runtime.Version(),
	}, nil
}

// newWork sets up the measurement of rank 0, which is the busiest worker, with a trainer and its part of the batch.
func (o PredictOptions) newWork(eng *tensor.Engine, n network, workers int) (*work, error) {
	clock := machine.CPUTime // With one thread, measure CPU time, which other programs do not affect.
	if o.Threads > 1 {
		begin := time.Now()
		clock = func() time.Duration { return time.Since(begin) }
	}
	records := cmp.Or(o.GlobalBatch, n.batch*workers)
	lanes := cmp.Or(o.Lanes, min(max(workers, 8), records))
	own := len(shard.AssignLanes(lanes, workers, nil)[0])
	n.batch = 0
	for lane := range own { // Count the records of rank 0. Record p of a step belongs to lane p mod lanes.
		n.batch += (records - lane + lanes - 1) / lanes
	}
	t, _, err := newTrainer(eng, n.exchanging(o.Gradients, o.LocalSteps), o.Arithmetic == "exact", lanes, own)
	if err != nil {
		return nil, err
	}
	w := &work{workers: workers, lanes: lanes, localSteps: o.LocalSteps, batch: randomBatch(n.in, n.batch, own), recorder: cores.NewRecorder(eng, clock)}
	w.loop = newLoop(t, w.batch)
	w.loop.Measure(w.sum)
	return w, nil
}
