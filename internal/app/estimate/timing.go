package estimate

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Bounds of the timing.
const (
	maxTimedBytes  = 1 << 30
	batchSeconds   = 0.4 // a timed batch has as many lanes as take this long, by their count
	maxLaneSeconds = 0.7
	minSteps       = 2 // the first finds the exponents and maps the memory
	maxSteps       = 40
	budget         = 500 * time.Millisecond // of CPU time, for further steps
	// Data of up to maxWholeBytes are opened whole. Of larger ones, the first records are read.
	maxWholeBytes = 4 << 20
	sampleRecords = 2048
	takeGrowth    = 32
	maxOpening    = 10 * time.Second
)

var errTooLarge = errors.New("the job is too large to time")

// factors are measured times over counted ones, for the parts of a job.
type factors struct{ gradient, cached, update, evaluation float64 }

// correct returns the cost of a job with its counts corrected.
func (f factors) correct(c cost.Job) cost.Job {
	cached, cachedEvaluation := float64(c.Cached*f.cached), float64(c.CachedEvaluation*f.cached)
	c.Forward = float64((c.Forward-c.Cached)*f.gradient) + cached
	c.Evaluation = float64((c.Evaluation-c.CachedEvaluation)*f.evaluation) + cachedEvaluation
	c.Backward, c.Update, c.Cached, c.CachedEvaluation = c.Backward*f.gradient, c.Update*f.update, cached, cachedEvaluation
	c.Divided, c.Indivisible = c.Divided*f.update, c.Indivisible*f.update
	c.Int8, c.Int8Mixed, c.Mixed = 0, 0, 0 // the times include their gain
	return c
}

// timeSteps times real steps of some lanes of a job on one thread, in CPU time.
func timeSteps(ctx context.Context, j *prepare.Job, m Machine) (_ factors, err error) {
	defer panics.Catch(&err)
	t := timer{plan: j.Plan, speed: m.Speed, lanes: timedLanes(j, m)}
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
	return t.run(ctx, max(sampler.StepsPerEpoch()-1, 1)) // the last step of an epoch is short
}

// timedLanes returns the lanes whose steps are timed; none if even one needs too much time or memory.
func timedLanes(j *prepare.Job, m Machine) (lanes []int) {
	c, room := j.Cost(), float64(maxTimedBytes)
	if m.Memory > 0 {
		room = min(room, float64(m.Memory)/4)
	}
	work := c.Forward + c.Backward
	if c.Cached > 0 { // the timed records are not cached yet
		_, epochs := j.Length()
		work += min(float64(c.Cached*float64(epochs)), float64(j.Plan.Cost(nil).Cached*float64(j.Spec.GlobalBatch)))
	}
	seconds, most := work/float64(c.Lanes)/m.Speed, c.Lanes
	if c.LocalSteps > 0 { // every lane takes its steps alone
		most = 1
	}
	n := int(min(max(batchSeconds/seconds, 1), float64(most)))
	for n > 0 && j.Memory(n) > room {
		n /= 2
	}
	for lane := 0; lane < n && seconds <= maxLaneSeconds; lane++ {
		lanes = append(lanes, lane)
	}
	return lanes
}

// OpenSample opens the training records, or the first ones if reading all would take long.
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

// openFirst opens the first training records, at least a batch. In a running text take counts characters, so it
// grows while it gives fewer records, or an error, which may be that there is no whole one.
func openFirst(ctx context.Context, j *prepare.Job, take int64) (*dataset.Set, error) {
	m, data := j.Train.Manifest, j.Spec.Data
	for ; ; take *= takeGrowth {
		set, err := dataset.OpenLabelled(ctx, data, firstRecords(data.Train, j.Root, take), m)
		if err == nil && set.Manifest().Records >= int64(j.Spec.GlobalBatch) || take > m.Records*m.RecordBytes() {
			return set, err
		}
		if err == nil {
			_ = set.Close() // read only: nothing can be lost
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
}

// firstRecords returns the first records of some files, with paths that do not depend on the root.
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
	err     error // the first

	gradient, cached, update, evaluation ratio
}

// run times steps until the budget is used up. The data have a number of whole steps.
func (t *timer) run(ctx context.Context, whole int) (factors, error) {
	begin := machine.CPUTime()
	for i := 0; i < maxSteps && t.err == nil && (i < minSteps || machine.CPUTime()-begin < budget); i++ {
		if t.err = ctx.Err(); t.err == nil {
			t.step(i % whole)
		}
		if i == 0 { // it has mapped the memory
			t.gradient, t.cached, t.update, t.evaluation = ratio{}, ratio{}, ratio{}, ratio{}
		}
	}
	return factors{t.gradient.value(), t.cached.value(), t.update.value(), t.evaluation.value()}, t.err
}

// step times one step, and an evaluation of its batch.
func (t *timer) step(step int) {
	var b *nn.Batch
	read := func() (err error) { b, err = t.batches.Read(t.lanes, 0, step); return err }
	t.operations(read) // verifies checksums, which later epochs do not
	reading := t.operations(read)
	if t.err != nil {
		return
	}
	rows, count := float64(b.Len()), t.plan.Cost(meanLengths(t.plan, b))
	computing, update := t.train(b, rows*count.Cached)
	t.update.add(update, count.Update+count.Divided)
	counted := float64(rows*(count.Forward+count.Backward)) + float64(float64(len(t.lanes))*count.PerLane)
	t.gradient.add(reading+computing, counted)
	t.trainer.ResetEval()
	evaluation := t.withCache(func() error { return t.trainer.Evaluate(b) }, rows*count.Cached)
	t.evaluation.add(reading+evaluation, rows*count.Forward)
}

// train returns the operations of a pass over b, and those of the update. If frozen features count as any
// operations, a first pass computes them. With local steps the passes are the two steps of a round.
func (t *timer) train(b *nn.Batch, cached float64) (pass, update float64) {
	var laps []time.Duration // when the passes and the update of the last attempt began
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
		if t.plan.LocalSteps() > 0 { // the outer gradient is part of the update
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
	if _, t.err = loop.Update(2); t.err != nil {
		return 0, 0
	}
	lap()
	of := func(i int) float64 { return float64((laps[i+1] - laps[i]).Seconds() * t.speed) }
	if cached > 0 {
		t.cached.add(of(0)-of(1), cached)
	}
	return of(len(laps) - 3), of(len(laps) - 2)
}

// withCache returns the operations of a pass whose frozen features are cached. If those count as any
// operations, a first pass computes them, and is timed too.
func (t *timer) withCache(pass func() error, counted float64) float64 {
	first := t.operations(pass)
	if counted == 0 {
		return first
	}
	second := t.operations(pass)
	t.cached.add(first-second, counted)
	return second
}

// operations calls f, unless there was an error, and returns its CPU time in operations.
func (t *timer) operations(f func() error) float64 {
	begin := machine.CPUTime()
	if t.err == nil {
		t.err = f()
	}
	return float64((machine.CPUTime() - begin).Seconds() * t.speed)
}

// meanLengths returns the mean number of positions of a batch's inputs of variable length.
func meanLengths(p *nn.Plan, b *nn.Batch) map[string]float64 {
	lengths := map[string]float64{}
	for i, f := range p.Input().Features {
		if f.Variable {
			lengths[f.Name] = float64(b.Inputs[i].Offsets[b.Len()]) / float64(b.Len())
		}
	}
	return lengths
}

// ratio compares measured operations with counted ones.
type ratio struct{ measured, counted float64 }

func (r *ratio) add(measured, counted float64) {
	r.measured, r.counted = r.measured+float64(measured), r.counted+float64(counted)
}

// value returns measured over counted operations, or 1 if nothing was measured.
func (r ratio) value() float64 {
	if r.measured <= 0 || r.counted <= 0 {
		return 1
	}
	return r.measured / r.counted
}
