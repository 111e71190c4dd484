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

// Setup is a job on some equal machines.
type Setup struct {
	Job            *prepare.Job
	Workers, Cores int
	Link           cost.Link
}

// Simulation holds the simulated times of a Setup, in seconds.
type Simulation struct {
	// In a steady step a worker waits for the ring, and sends bytes.
	Step    float64 `json:"step"`
	Waiting float64 `json:"waiting"`
	Bytes   float64 `json:"bytes"`
	// The whole job also has what its first steps take longer, the steps that are verified, and its evaluations.
	WarmUp       float64 `json:"warm_up"`
	Verification float64 `json:"verification"`
	Evaluation   float64 `json:"evaluation"`
	// Seconds is all of that, from the first evaluation to the last.
	Seconds float64 `json:"seconds"`
	// Alone is Seconds for one machine that does the work of all ranks in turn.
	Alone float64 `json:"alone,omitempty"`
}

// Simulate says how long real jobs train on clusters. It measures the busiest rank in a typical step on one whole core,
// replays its threads with package cores, and follows its messages with ringModel. The speed of a machine drifts, so
// the setups take turns, for a first step and some more.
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

	const evaluations = 3 // whose median is not the first, which maps memory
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

// simulatedRank is the trainer of the measured rank.
type simulatedRank struct {
	*nn.Trainer
	Setup
	work       work
	others     []*nn.Batch // of the other ranks
	filled     bool        // the other ranks' parts of Muon's updates are computed
	evaluation repeated    // of the rank's batch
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

// typicalStep returns the batches of the ranks, the busiest first, in the step in which that one is nearest to its mean.
// The ranks swap lanes by their tokens.
func typicalStep(set *dataset.Set, sampler *shard.Sampler, j *prepare.Job, workers int) (batches []*nn.Batch, err error) {
	const maxSteps = 100
	var ranks []balance.Rank
	for _, lanes := range shard.AssignLanes(j.Spec.Lanes, workers, nil) {
		ranks = append(ranks, balance.Rank{Lanes: lanes, Room: len(lanes), Speed: 1})
	}
	divider, reader := balance.New(ranks), set.BatchReader(sampler)

	steps := make([][]float64, min(max(sampler.StepsPerEpoch()-1, 1), maxSteps)) // the work of each lane; the last step may be short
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

// size returns the tokens of a batch, or its records if those do not differ in length.
func size(b *nn.Batch) float64 {
	if offsets := b.Inputs[0].Offsets; offsets != nil {
		return float64(offsets[b.Len()])
	}
	return float64(b.Len())
}

// turn takes a step, and may evaluate its records.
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

// collectIDs sets work.ids. A gradient begins with their exchange, and an error ends it there.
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
		_ = r.Gradient(b, nil) // with that error
	}
}

// Directions implements trainloop.Trainer. It computes the part of rank 0 and notes the stages of the all-gather, so it leaves
// nothing to the loop. The parts of the other ranks stay those of the first step.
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
				w.recorder.Without(func() { _ = d.Compute(rank) }) // only WatchProgress could make it fail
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

// simulate follows the measured step through the ring, and adds up the job.
func (r *simulatedRank) simulate(ctx context.Context) (s Simulation, err error) {
	const goodput, message = 0.95, 30 * time.Microsecond // as in package cost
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
	step, trying, err := r.work.predict(net, laps)
	s = Simulation{Step: step.Time.Seconds(), Waiting: step.Waiting.Seconds(), Bytes: float64(step.Sent)}

	c, computing := j.Cost(), r.work.computing(laps)
	s.WarmUp = trying.Seconds()
	for _, first := range r.work.first {
		s.WarmUp += max(first-computing, 0).Seconds()
	}
	verified := float64(float64(c.Steps) * j.Spec.Workers.Verify)
	if verified > 0 && r.Workers > 1 { // the first and the last step
		verified += 2
	}
	update := laps[len(laps)-1] // which every rank computes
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
