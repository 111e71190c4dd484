package bench

import (
	"cmp"
	"context"
	"errors"
	"math"
	"runtime"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/cores"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/perf/balance"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/submission/estimate"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Setup describes a job on a number of identical machines.
type Setup struct {
	Job            *prepare.Job
	Workers, Cores int
	// Rows is the number of records that a worker computes at once. If its lanes have more, it needs several passes.
	Rows int
}

// Profile holds the measured computation of the busiest rank in a typical step. It does not depend on the network, so
// [Profile.Simulate] can compute any cluster from it without another timing.
type Profile struct {
	Workers int       `json:"workers"`
	Cores   int       `json:"cores"`
	Step    timedStep `json:"step"`
	// Loads holds the tokens of each rank in the typical step, in descending order. It counts records instead if they
	// all have the same length.
	Loads []float64 `json:"loads"`
	// These are loads too. Even is the mean over all ranks and steps, and Busiest is the mean of each step's largest
	// load. Timed is the load whose computation Step and Evaluation hold.
	Even    float64 `json:"even"`
	Busiest float64 `json:"busiest"`
	Timed   float64 `json:"timed"`
	// LastPass is the size of the rank's last pass relative to the timed one. Only that pass overlaps with the
	// all-reduce.
	LastPass float64 `json:"last_pass"`
	// WarmUp is the extra time of the job's first steps, which map memory and estimate the scale of the gradients.
	WarmUp     time.Duration `json:"warm_up"`
	Evaluation time.Duration `json:"evaluation"`
	// Runs holds the CPU seconds of each repetition of the step.
	Runs []float64 `json:"runs"`
	// These are the CPU seconds that the all-reduce takes for each byte of plain and of bit-packed data.
	Handling       float64 `json:"handling"`
	PackedHandling float64 `json:"packed_handling"`
}

// Measure returns the profile of a setup. It times the busiest rank's part of a typical step on a single core, and
// package cores replays that step on many threads. It runs a first step, and then the given number of further steps.
// The caller must complete the profile with [Profile.MeasureRing].
func Measure(ctx context.Context, s Setup, steps int) (Profile, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	eng, err := tensor.New(tensor.Config{Threads: s.Cores})
	if err != nil {
		return Profile{}, err
	}
	defer eng.Close()
	r := &simulatedRank{Setup: s}
	if err := r.prepare(ctx, eng); err != nil {
		return Profile{}, err
	}

	// Time two evaluations and keep the faster, because the first one is slowed by mapping memory.
	const evaluations = 2
	for step := range 1 + steps {
		if err := errors.Join(r.turn(step > steps-evaluations), ctx.Err()); err != nil {
			return Profile{}, err
		}
	}
	return r.finish(), nil
}

// MeasureRing measures the CPU time of the all-reduce, for gradients that are quantized to the given number of bits. It
// reads the CPU time of the whole process, so nothing else in the process may compute meanwhile.
func (p *Profile) MeasureRing(ctx context.Context, bits int) (err error) {
	if p.Workers == 1 {
		return nil
	}
	if p.Handling, err = ringSecondsPerByte(ctx, 0); err != nil {
		return err
	}
	p.PackedHandling, err = ringSecondsPerByte(ctx, bits)
	return err
}

// simulatedRank runs the computation of the one rank that Measure times.
type simulatedRank struct {
	*nn.Trainer
	Setup
	profile    Profile
	work       work
	others     []*nn.Batch // others holds the batches of the other ranks, and this rank's lanes that are not timed.
	filled     bool        // filled is true once the other ranks' parts of the Muon optimizer's updates have been computed.
	evaluation repeated    // evaluation holds the timings of evaluating this rank's batch.
}

func (r *simulatedRank) prepare(ctx context.Context, eng *tensor.Engine) error {
	if r.Job.Plan.LocalSteps() > 0 {
		return errors.New("this job cannot be simulated, because it uses local steps")
	}
	if r.Job.FeatureCache() > 0 {
		return errors.New("this job cannot be simulated, because it uses cached features")
	}
	if r.Workers > r.Job.Spec.Lanes {
		return errors.New("this job cannot be simulated, because it has fewer lanes (slices of the batch) than workers")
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
	step, batches, err := r.typicalStep(set, sampler)
	if err != nil {
		return err
	}

	own := batches[0]
	r.others, r.profile.LastPass = batches[1:], 1
	if perPass := max(r.Rows/j.Rows(1), 1); perPass < len(own.Lanes) {
		// All passes of a step do the same work, so time only one of them.
		r.profile.LastPass = float64((len(own.Lanes)-1)%perPass+1) / float64(perPass)
		timed, rest := typicalPass(own, perPass)
		untimed, err := set.BatchReader(sampler).Read(rest, 0, step)
		if err != nil {
			return err
		}
		r.others = append(r.others, untimed)
		if own, err = set.BatchReader(sampler).Read(timed, 0, step); err != nil {
			return err
		}
	}
	r.profile.Timed = size(own)

	if r.Trainer, err = nn.NewTrainer(eng, j.Plan, r.Rows, j.Spec.Lanes); err != nil {
		return err
	}
	r.Init()
	r.work = work{workers: r.Workers, lanes: j.Spec.Lanes, batch: own, recorder: cores.NewRecorder(eng, nil)}
	r.evaluation.fastest.Threads, r.work.steady.fastest.Threads = r.Cores, r.Cores
	r.work.loop = trainloop.New(r, nil, trainloop.Source{Lanes: own.Lanes, Read: func([]int, int) (*nn.Batch, error) { return own, nil }})
	r.work.loop.Measure(r.work.sum)
	return nil
}

// typicalStep returns the number of a typical step and the batch of each rank in it, with the largest batch first. It
// chooses the step in which the busiest rank's load is closest to its mean, and records the loads in the profile. As in
// real training, the lanes (slices of the batch) are balanced among the ranks by their token counts.
func (r *simulatedRank) typicalStep(set *dataset.Set, sampler *shard.Sampler) (step int, batches []*nn.Batch, err error) {
	const maxSteps = 100
	// As in package worker, a rank can take twice its own lanes if their buffers are small.
	const maxSpareBytes = 8 << 20
	room, plan := 1, r.Job.Plan
	if plan.WholeBatch() == "" && plan.Memory(0, r.Job.Spec.Lanes)-plan.Memory(0, 0) <= maxSpareBytes {
		room = 2
	}
	var ranks []balance.Rank
	for _, lanes := range shard.AssignLanes(r.Job.Spec.Lanes, r.Workers, nil) {
		ranks = append(ranks, balance.Rank{Lanes: lanes, Room: room * len(lanes), Speed: 1})
	}
	divider, reader, p := balance.New(ranks), set.BatchReader(sampler), &r.profile

	// steps holds the load of each lane in each step. Leave out the epoch's last step, which may be short.
	steps := make([][]float64, min(max(sampler.StepsPerEpoch()-1, 1), maxSteps))
	busiest := make([]float64, len(steps))
	for step := range steps {
		for lane := range r.Job.Spec.Lanes {
			b, err := reader.Read([]int{lane}, 0, step)
			if err != nil {
				return 0, nil, err
			}
			steps[step] = append(steps[step], size(b))
			p.Even += size(b) / float64(len(steps)*r.Workers)
		}
		busiest[step] = divider.Time(divider.Divide(steps[step]), steps[step])
		p.Busiest += busiest[step] / float64(len(steps))
	}

	closer := func(a, b float64) int { return cmp.Compare(math.Abs(a-p.Busiest), math.Abs(b-p.Busiest)) }
	step = slices.Index(busiest, slices.MinFunc(busiest, closer))
	for _, lanes := range divider.Divide(steps[step]) {
		b, err := set.BatchReader(sampler).Read(slices.Clone(lanes), 0, step)
		if err != nil {
			return 0, nil, err
		}
		batches = append(batches, b)
	}
	slices.SortStableFunc(batches, func(a, b *nn.Batch) int { return cmp.Compare(size(b), size(a)) })
	for _, b := range batches {
		p.Loads = append(p.Loads, size(b))
	}
	return step, batches, nil
}

// typicalPass returns the n consecutive lanes of a batch whose tokens are closest to the mean of a pass, and the other
// lanes. A part of a pass's time does not depend on its tokens, so an unusual pass would distort the extrapolation.
func typicalPass(b *nn.Batch, n int) (pass, rest []int) {
	before := func(lane int) float64 { // before returns the load of the lanes that precede the given one.
		if offsets := b.Inputs[0].Offsets; offsets != nil {
			return float64(offsets[b.Rows[lane]])
		}
		return float64(b.Rows[lane])
	}
	distance := func(from int) float64 {
		return math.Abs(before(from+n) - before(from) - size(b)*float64(n)/float64(len(b.Lanes)))
	}

	best := 0
	for from := range len(b.Lanes) - n + 1 {
		if distance(from) < distance(best) {
			best = from
		}
	}
	return slices.Clone(b.Lanes[best : best+n]), slices.Concat(b.Lanes[:best], b.Lanes[best+n:])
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

// finish completes the profile with the timings.
func (r *simulatedRank) finish() Profile {
	p, laps := r.profile, r.work.steady.typicalLaps()
	p.Workers, p.Cores, p.Step, p.Runs = r.Workers, r.Cores, r.work.timed(laps), r.work.steady.seconds
	for _, first := range r.work.first {
		p.WarmUp += max(first-r.work.computing(laps), 0)
	}

	// Stretch the evaluation as the step is stretched, from the shortest times of its parts to a typical time.
	stretch := Median(p.Runs) / r.work.steady.fastest.Work()
	p.Evaluation = seconds(r.evaluation.fastest.Laps()[0].Seconds() * stretch)

	for _, o := range p.Step.Operations {
		for k, bytes := range o.Packed {
			o.Packed[k] = math.Round(bytes) // Whole bytes keep the stored profile short.
		}
	}
	return p
}
