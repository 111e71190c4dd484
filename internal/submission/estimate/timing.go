package estimate

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// These constants limit the time and memory spent on timing real steps.
const (
	maxTimedBytes = 1 << 30
	// batchSeconds is the target duration of a timed batch. It determines how many lanes (slices of the job's batch)
	// are timed together.
	batchSeconds = 0.4
	// maxLaneSeconds is the longest estimated duration of a lane that is still timed. For a slower job, no step is
	// run, and the estimate comes from counting operations.
	maxLaneSeconds = 0.7
	// minSteps is the minimum number of training steps in a timing run. It includes the first step, which is not
	// measured because it chooses the gradient scales and faults in the memory.
	minSteps = 2
	maxSteps = 40
	budget   = 500 * time.Millisecond // budget is the CPU time after which no further step is timed, once minSteps have run.
	// Datasets of up to maxWholeBytes are opened completely. For larger datasets, only the first sampleRecords records
	// are read.
	maxWholeBytes = 4 << 20
	sampleRecords = 2048
	takeGrowth    = 32
	maxOpening    = 10 * time.Second
)

var errTooLarge = errors.New("the job is too large to time")

// factors holds a correction factor for each part of a job's work. A factor is the measured time divided by the time
// that the operation count predicts.
type factors struct{ gradient, cached, update, evaluation float64 }

// correct returns the job's cost with each operation count multiplied by its correction factor.
func (f factors) correct(c cost.Job) cost.Job {
	cached, cachedEvaluation := float64(c.Cached*f.cached), float64(c.CachedEvaluation*f.cached)
	c.Forward = float64((c.Forward-c.Cached)*f.gradient) + cached
	c.Evaluation = float64((c.Evaluation-c.CachedEvaluation)*f.evaluation) + cachedEvaluation
	c.Backward, c.Update, c.Cached, c.CachedEvaluation = c.Backward*f.gradient, c.Update*f.update, cached, cachedEvaluation
	c.Prefix.Forward, c.Prefix.Backward = c.Prefix.Forward*f.gradient, c.Prefix.Backward*f.gradient
	c.Divided, c.Indivisible = c.Divided*f.update, c.Indivisible*f.update
	// The measured times already include the speedup from lower precision, so it must not be applied again.
	c.Int8, c.Int8Mixed, c.Mixed = 0, 0, 0
	return c
}

// timeSteps runs a few real training steps on part of the job's batch, on one thread, and returns correction factors
// based on their CPU time.
func timeSteps(ctx context.Context, j *prepare.Job, m Machine) (_ factors, err error) {
	defer panics.Catch(&err)
	t := timer{plan: j.Plan, speed: m.Speed, lanes: timedLanes(j, m), sharing: cost.PrefixFraction(j.Spec)}
	if len(t.lanes) == 0 {
		return factors{}, errTooLarge
	}
	opening, cancel := context.WithTimeout(ctx, maxOpening)
	defer cancel()
	set, sampler, err := OpenSample(opening, j)
	if err != nil {
		return factors{}, err
	}
	defer set.Close()
	eng, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		return factors{}, err
	}
	defer eng.Close()
	loaded, err := j.WithWeights()
	if err != nil {
		return factors{}, err
	}
	if t.trainer, err = nn.NewTrainer(eng, loaded.Plan, j.Rows(len(t.lanes)), len(t.lanes)); err != nil {
		return factors{}, err
	}
	t.trainer.Init()
	t.batches = set.BatchReader(sampler)
	// Skip the last step of the epoch, because its batch may be incomplete.
	return t.run(ctx, max(sampler.StepsPerEpoch()-1, 1))
}

// timedLanes returns the lanes (fixed slices of the batch) to compute in a timed step. It returns none if even a single
// lane would take too much time or memory.
func timedLanes(j *prepare.Job, m Machine) (lanes []int) {
	c, maxBytes := j.Cost(), float64(maxTimedBytes)
	if m.Memory > 0 {
		maxBytes = min(maxBytes, float64(m.Memory)/4)
	}
	prefix := c.Prefix.Forward + c.Prefix.Backward // A shared prefix takes the same time for any number of lanes.
	work := c.Forward + c.Backward - prefix
	if c.Cached > 0 {
		// The job caches the output of its frozen layers, but the timed steps start with an empty cache. Add the work of
		// filling it.
		_, epochs := j.Length()
		work += min(float64(c.Cached*float64(epochs)), float64(j.Plan.Cost(nil).Cached*float64(j.Spec.GlobalBatch)))
	}
	seconds, maxLanes := work/float64(c.Lanes)/m.Speed, c.Lanes
	if c.LocalSteps > 0 { // With local steps, each lane trains on its own between all-reduces, so time a single lane.
		maxLanes = 1
	}
	// Take as many lanes as fit into the target duration, and then halve their number until they fit into memory.
	n := int(min(max(batchSeconds/seconds, 1), float64(maxLanes)))
	for n > 0 && j.Memory(n) > maxBytes {
		n /= 2
	}
	for lane := 0; lane < n && seconds+prefix/m.Speed <= maxLaneSeconds; lane++ {
		lanes = append(lanes, lane)
	}
	return lanes
}

// OpenSample opens the job's training set and creates a sampler for it. If reading the whole set would take long, it
// opens only the first records.
func OpenSample(ctx context.Context, j *prepare.Job) (set *dataset.Set, sampler *shard.Sampler, err error) {
	m, data, take := j.Train.Manifest, j.Spec.Data, max(sampleRecords, 2*int64(j.Spec.GlobalBatch))
	cache := datacache.Dir(data.Decoding.Cache)
	if !slices.ContainsFunc(m.Shards, func(s shard.Shard) bool { return !cache.HasShards([]string{s.SHA256}) }) {
		set, err = dataset.OpenShards(m, cache)
	} else if m.Records*m.RecordBytes() > maxWholeBytes && m.Records > 4*take {
		set, err = openFirst(ctx, j, take)
	} else {
		set, err = dataset.Open(ctx, data, j.Root, m, "")
	}
	if err != nil {
		return nil, nil, err
	}
	if sampler, err = shard.NewSampler(set.Manifest(), j.Spec.Seed, j.Spec.Lanes, j.Spec.GlobalBatch); err == nil {
		err = set.Augment(j.Spec.Augment, j.Spec.Seed)
	}
	if err != nil {
		return nil, nil, errors.Join(err, set.Close())
	}
	return set, sampler, nil
}

// openFirst opens a prefix of the training set that has at least one batch of records.
//
// The last argument is the length of the first prefix to try. For plain text it counts characters instead of records,
// so the prefix may give too few records, or an error because it has no complete record. openFirst then retries with a
// longer prefix.
func openFirst(ctx context.Context, j *prepare.Job, take int64) (*dataset.Set, error) {
	m, data := j.Train.Manifest, j.Spec.Data
	for ; ; take *= takeGrowth {
		set, err := dataset.OpenLabelled(ctx, data, firstRecords(data.Train, j.Root, take), m)
		if err == nil && set.Manifest().Records >= int64(j.Spec.GlobalBatch) || take > m.Records*m.RecordBytes() {
			return set, err
		}
		if err == nil {
			_ = set.Close() // Ignore the error: the dataset was only read, so no data can be lost.
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
}

// firstRecords returns a copy of a split's file settings that is limited to the first records. Relative paths are
// resolved against the data root.
func firstRecords(f dataset.Files, root string, take int64) dataset.Files {
	for _, path := range []*string{&f.Path, &f.Images, &f.Labels} {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(root, *path)
		}
	}
	f.Take = take
	return f
}

// timer times the steps of a trainer.
type timer struct {
	plan    *nn.Plan
	trainer *nn.Trainer
	batches *dataset.BatchReader
	lanes   []int
	speed   float64
	sharing float64 // sharing is the fraction of the records that begin with the plan's shared prefix.
	err     error   // err is the first error that occurred.

	gradient, cached, update, evaluation ratio
}

// run times training steps until the CPU budget is used up. For each part of a step, it returns the ratio of the
// measured time to the predicted time. The steps cycle through the given number of complete batches.
func (t *timer) run(ctx context.Context, whole int) (factors, error) {
	begin := machine.CPUTime()
	for i := 0; i < maxSteps && t.err == nil && (i < minSteps || machine.CPUTime()-begin < budget); i++ {
		t.err = ctx.Err()
		if t.err == nil {
			t.step(i % whole)
		}
		if i == 0 { // Discard the measurements of the first step, which is slow because it faults in the memory.
			t.gradient, t.cached, t.update, t.evaluation = ratio{}, ratio{}, ratio{}, ratio{}
		}
	}
	return factors{t.gradient.value(), t.cached.value(), t.update.value(), t.evaluation.value()}, t.err
}

// step times one training step, and then an evaluation of the same batch.
func (t *timer) step(step int) {
	var b *nn.Batch
	read := func() (err error) { b, err = t.batches.Read(t.lanes, 0, step); return err }
	// Read the batch twice and measure only the second read. The first one verifies checksums, which later epochs skip.
	t.operations(read)
	reading := t.operations(read)
	if t.err != nil {
		return
	}
	rows, count := float64(b.Len()), t.plan.Cost(meanLengths(t.plan, b))
	computing, update := t.train(b, rows*count.Cached)
	t.update.add(update, count.Update+count.Divided)
	forward, backward := count.BatchWithPrefix(rows, t.sharing)
	counted := forward + backward + float64(float64(len(t.lanes))*count.PerLane)
	t.gradient.add(reading+computing, counted)
	t.trainer.ResetEval()
	evaluation := t.withCache(func() error { return t.trainer.Evaluate(b) }, rows*count.Cached)
	t.evaluation.add(reading+evaluation, forward)
}

// train runs one training step on the batch. It returns the measured cost of the forward and backward pass and of the
// optimizer update. Both are CPU times, converted to a number of operations at this machine's speed.
//
// The last argument is the operation count of the frozen layers whose output is cached. If it is positive, an extra
// first pass fills that cache. If the job takes several local steps between all-reduces, train runs a round of two
// steps and measures the second.
func (t *timer) train(b *nn.Batch, cached float64) (pass, update float64) {
	// laps holds the CPU time at the start of each pass and of the update. It is reset if the step is retried.
	var laps []time.Duration
	lap := func() { laps = append(laps, machine.CPUTime()) }
	loop := trainloop.Of(t.trainer, trainloop.Source{Lanes: t.lanes})
	loop.Read = func(_ []int, step int) (*nn.Batch, error) {
		if step == 0 {
			t.trainer.KeepFeatures(int64(2*4*t.plan.Features()*b.Len()), int64(b.Len()), int64(b.Len()))
			laps = nil
		}
		lap()
		return b, nil
	}
	loop.Measure(func(l trainloop.Learner, b *nn.Batch) (err error) {
		if t.plan.LocalSteps() > 0 {
			// With local steps, this call computes the outer gradient, which counts as part of the update.
			lap()
			return l.Gradient(b, nil)
		}
		if cached > 0 {
			err = l.Gradient(b, nil)
			lap()
		}
		defer lap()
		return errors.Join(err, l.Gradient(b, nil))
	})
	_, t.err = loop.Update(2)
	if t.err != nil {
		return 0, 0
	}
	lap()
	of := func(i int) float64 { return float64((laps[i+1] - laps[i]).Seconds() * t.speed) }
	if cached > 0 {
		t.cached.add(of(0)-of(1), cached)
	}
	return of(len(laps) - 3), of(len(laps) - 2)
}

// withCache measures the cost of a pass, in operations, while the output of the frozen layers is cached. The second
// argument is the predicted operation count of those layers, or 0 if nothing is cached. If it is not 0, withCache first
// runs an extra pass to fill the cache, and records how much longer that pass took.
func (t *timer) withCache(pass func() error, counted float64) float64 {
	first := t.operations(pass)
	if counted == 0 {
		return first
	}
	second := t.operations(pass)
	t.cached.add(first-second, counted)
	return second
}

// operations runs a function and measures its CPU time. It returns the number of arithmetic operations that this
// machine performs in that time. It does not run the function if an earlier one has failed.
func (t *timer) operations(f func() error) float64 {
	begin := machine.CPUTime()
	if t.err == nil {
		t.err = f()
	}
	return float64((machine.CPUTime() - begin).Seconds() * t.speed)
}

// meanLengths returns the mean sequence length in the batch for each variable-length input, by input name.
func meanLengths(p *nn.Plan, b *nn.Batch) map[string]float64 {
	lengths := map[string]float64{}
	for i, f := range p.Input().Features {
		if f.Variable {
			lengths[f.Name] = float64(b.Inputs[i].Offsets[b.Len()]) / float64(b.Len())
		}
	}
	return lengths
}

// ratio accumulates the measured cost of some work and its predicted operation count, both in operations.
type ratio struct{ measured, counted float64 }

func (r *ratio) add(measured, counted float64) {
	r.measured, r.counted = r.measured+float64(measured), r.counted+float64(counted)
}

// value returns the measured cost divided by the predicted cost, or 1 if nothing was measured.
func (r ratio) value() float64 {
	if r.measured <= 0 || r.counted <= 0 {
		return 1
	}
	return r.measured / r.counted
}
