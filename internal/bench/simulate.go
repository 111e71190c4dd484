package bench

import (
	"cmp"
	"context"
	"errors"
	"math"
	"runtime"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/estimate"
	"github.com/lockstep-ml/lockstep/internal/bench/cores"
	"github.com/lockstep-ml/lockstep/internal/perf/balance"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Setup describes a job on a cluster of identical machines.
type Setup struct {
	Job            *prepare.Job
	Workers, Cores int
	Link           cost.Link
}

// Simulation holds the simulated times of a Setup, in seconds.
type Simulation struct {
	// These describe a step after the warm-up: its duration, the time that a worker waits for the all-reduce, and the
	// bytes that the worker sends.
	Step    float64 `json:"step"`
	Waiting float64 `json:"waiting"`
	Bytes   float64 `json:"bytes"`
	// These are the additional costs over the whole job: the extra time of its first steps, the time for recomputing
	// steps to verify them, and the time for evaluations.
	WarmUp       float64 `json:"warm_up"`
	Verification float64 `json:"verification"`
	Evaluation   float64 `json:"evaluation"`
	// Seconds is the total time of the job, from its first evaluation to its last.
	Seconds float64 `json:"seconds"`
	// Alone is the total time if a single machine did the work of all ranks, one after another.
	Alone float64 `json:"alone,omitempty"`
}

// Simulate predicts how long real jobs take on clusters. For each setup, it measures the busiest rank's part of a
// typical step on a single core. Package cores then replays that step on many threads, and ringModel adds the
// communication.
//
// Each setup runs a first step, and then the given number of further steps. The setups alternate, because the machine's
// speed drifts over time.
func Simulate(ctx context.Context, setups []Setup, steps int) (results []Simulation, err error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var ranks []*simulatedRank
	for _, s := range setups {
		eng, err := tensor.New(tensor.Config{Threads: s.Cores})
		if err != nil {
			return nil, err
		}
		defer eng.Close()
		r := &simulatedRank{Setup: s}
		if err := r.prepare(ctx, eng); err != nil {
			return nil, err
		}
		ranks = append(ranks, r)
	}

	// Time three evaluations, so that the median excludes the first one, which is slowed by mapping memory.
	const evaluations = 3
	for step := range 1 + steps {
		for _, r := range ranks {
			if err := errors.Join(r.turn(step > steps-evaluations), ctx.Err()); err != nil {
				return nil, err
			}
		}
	}

	for _, r := range ranks {
		s, err := r.simulate(ctx)
		if err != nil {
			return nil, err
		}
		results = append(results, s)
	}
	return results, nil
}

// simulatedRank runs the computation of the one rank that Simulate measures.
type simulatedRank struct {
	*nn.Trainer
	Setup
	work       work
	others     []*nn.Batch // others holds the batches of the other ranks.
	filled     bool        // filled is true once the other ranks' parts of the Muon optimizer's updates have been computed.
	evaluation repeated    // evaluation holds the timings of evaluating this rank's batch.
}

func (r *simulatedRank) prepare(ctx context.Context, eng *tensor.Engine) error {
	if r.Job.Plan.LocalSteps() > 0 || r.Job.FeatureCache() > 0 || r.Workers > r.Job.Spec.Lanes {
		return errors.New("a simulated job needs a lane for each worker, and can have neither local steps nor cached features")
	}
	j, err := r.Job.WithWeights()
	if err != nil {
		return err
	}
	set, sampler, err := estimate.OpenSample(ctx, j)
	if err != nil {
		return err
	}
	defer set.Close()
	batches, err := typicalStep(set, sampler, j, r.Workers)
	if err != nil {
		return err
	}

	own := batches[0]
	if r.Trainer, err = nn.NewTrainer(eng, j.Plan, j.Rows(len(own.Lanes)), j.Spec.Lanes); err != nil {
		return err
	}
	r.Init()
	r.work = work{workers: r.Workers, lanes: j.Spec.Lanes, batch: own, recorder: cores.NewRecorder(eng, nil)}
	r.others, r.evaluation.fastest.Threads, r.work.steady.fastest.Threads = batches[1:], r.Cores, r.Cores
	r.work.loop = trainloop.New(r, nil, trainloop.Source{Lanes: own.Lanes, Read: func([]int, int) (*nn.Batch, error) { return own, nil }})
	r.work.loop.Measure(r.work.sum)
	return nil
}

// typicalStep returns the batch of each rank in a typical step, with the largest batch first. It chooses the step in
// which the busiest rank's load is closest to its mean. As in real training, the lanes (slices of the batch) are
// balanced among the ranks by their token counts.
func typicalStep(set *dataset.Set, sampler *shard.Sampler, j *prepare.Job, workers int) (batches []*nn.Batch, err error) {
	const maxSteps = 100
	var ranks []balance.Rank
	for _, lanes := range shard.AssignLanes(j.Spec.Lanes, workers, nil) {
		ranks = append(ranks, balance.Rank{Lanes: lanes, Room: len(lanes), Speed: 1})
	}
	divider, reader := balance.New(ranks), set.BatchReader(sampler)

	// steps holds the load of each lane in each step. Leave out the epoch's last step, which may be short.
	steps := make([][]float64, min(max(sampler.StepsPerEpoch()-1, 1), maxSteps))
	busiest, mean := make([]float64, len(steps)), 0.0
	for step := range steps {
		for lane := range j.Spec.Lanes {
			b, err := reader.Read([]int{lane}, 0, step)
			if err != nil {
				return nil, err
			}
			steps[step] = append(steps[step], size(b))
		}
		busiest[step] = divider.Time(divider.Divide(steps[step]), steps[step])
		mean += busiest[step] / float64(len(steps))
	}

	step := slices.Index(busiest, slices.MinFunc(busiest, func(a, b float64) int { return cmp.Compare(math.Abs(a-mean), math.Abs(b-mean)) }))
	for _, lanes := range divider.Divide(steps[step]) {
		b, err := set.BatchReader(sampler).Read(slices.Clone(lanes), 0, step)
		if err != nil {
			return nil, err
		}
		batches = append(batches, b)
	}
	slices.SortStableFunc(batches, func(a, b *nn.Batch) int { return cmp.Compare(size(b), size(a)) })
	return batches, nil
}

// size returns the number of tokens in a batch, or the number of records if they all have the same length.
func size(b *nn.Batch) float64 {
	if offsets := b.Inputs[0].Offsets; offsets != nil {
		return float64(offsets[b.Len()])
	}
	return float64(b.Len())
}

// turn times one training step. If evaluate is set, it also times an evaluation of the same batch.
func (r *simulatedRank) turn(evaluate bool) error {
	if err := r.work.step(); err != nil {
		return err
	}
	if buckets := r.Buckets(); buckets[len(buckets)-1].Sparse && r.work.ids == nil && !r.Probing() {
		r.collectIDs()
	}
	if !evaluate {
		return nil
	}
	r.ShareWith(nil)
	r.ResetEval()
	r.work.recorder.Begin()
	err := r.Evaluate(r.work.batch)
	r.evaluation.add(r.work.recorder.End())
	return err
}

// collectIDs records in work.ids which embedding rows the other ranks' batches use. Gradient starts by exchanging these
// row ids. collectIDs intercepts that exchange, and returns an error from it to skip the rest of the computation.
func (r *simulatedRank) collectIDs() {
	r.ShareWith(func(words []int32) error {
		if r.work.ids == nil {
			r.work.ids = make([]int32, len(words))
		}
		for i, id := range words {
			r.work.ids[i] += id
		}
		return errors.ErrUnsupported
	})
	for _, b := range r.others {
		_ = r.Gradient(b, nil) // Gradient is expected to fail with the error returned above.
	}
}

// Directions implements trainloop.Trainer. It computes rank 0's part of each Muon update itself, and records the stages
// of the all-gather that would distribute it. It returns nil, so the training loop has nothing left to do. The other
// ranks' parts are computed only in the first step, and are then reused.
func (r *simulatedRank) Directions(int) []nn.Directions {
	w := &r.work
	for _, d := range r.Trainer.Directions(r.Workers) {
		if w.gathers == nil {
			w.recorder.Lap()
		}
		parts, words := d.Parts(), 0
		for rank, part := range parts {
			words += len(part)
			if rank > 0 && !r.filled {
				// Compute can fail only through a WatchProgress callback, and none is set.
				w.recorder.Without(func() { _ = d.Compute(rank) })
			}
		}
		stages, queued := cost.GatherStages(float64(4*words)), 0
		r.WatchDirections(func(final int) {
			for ; queued < stages && len(parts[0])*(queued+1)/stages <= final; queued++ {
				w.gathers = append(w.gathers, ringOperation{Numbers: words / stages, Gather: true})
				w.recorder.Lap()
			}
		})
		_ = d.Compute(0)
		r.WatchDirections(nil)
	}
	r.filled = true
	return nil
}

// simulate combines the measured step with the model of the network, and extrapolates it to the whole job.
func (r *simulatedRank) simulate(ctx context.Context) (s Simulation, err error) {
	const goodput, message = 0.95, 30 * time.Microsecond // These values match the assumptions of package cost.
	j := r.Job
	net := ringModel{Workers: r.Workers, Threads: r.Cores, Busy: true, BytesPerSecond: goodput * r.Link.BitsPerSecond / 8, Latency: r.Link.Latency, Message: message}
	if r.Workers > 1 {
		var other error
		net.Handling, err = ringSecondsPerByte(ctx, 0)
		net.PackedHandling, other = ringSecondsPerByte(ctx, j.Spec.Net.GradientBits)
		if err = errors.Join(err, other); err != nil {
			return s, err
		}
	}
	laps := r.work.steady.typicalLaps()
	step, trying, err := r.work.timed(laps).predict(net)
	s = Simulation{Step: step.Time.Seconds(), Waiting: step.Waiting.Seconds(), Bytes: float64(step.Sent)}

	c, computing := j.Cost(), r.work.computing(laps)
	s.WarmUp = trying.Seconds()
	for _, first := range r.work.first {
		s.WarmUp += max(first-computing, 0).Seconds()
	}
	verified := float64(float64(c.Steps) * j.Spec.Workers.Verify)
	if verified > 0 && r.Workers > 1 { // Several workers always verify the first and the last step.
		verified += 2
	}
	update := laps[len(laps)-1] // Every rank computes the optimizer update in full.
	if n := len(r.work.gathers); n > 0 {
		update += laps[len(laps)-2-n]
	}
	own := (computing - update).Seconds()
	s.Verification = verified * own

	batches := c.Evaluation / c.Forward
	if first := cmp.Or(j.Validation, j.Test); j.Start != nil && first != nil {
		batches += float64(first.Manifest.Records) / float64(j.Spec.GlobalBatch)
	}
	s.Evaluation = float64(batches * r.evaluation.typicalLaps()[0].Seconds())
	s.Seconds = float64(float64(c.Steps)*s.Step) + s.WarmUp + s.Verification + s.Evaluation
	divided := float64(float64(c.Steps)*own*(1+j.Spec.Workers.Verify)) + s.Evaluation
	s.Alone = float64(float64(r.Workers)*divided) + float64(float64(c.Steps)*update.Seconds())
	return s, err
}
