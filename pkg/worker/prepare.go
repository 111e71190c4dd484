package worker

import (
	"cmp"
	"context"
	"errors"
	"math"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/manifests"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// digestEvery is the number of steps between two checks that all ranks have the same training state. The ranks also
	// check this before each checkpoint.
	digestEvery = 200
	// prefetch is the number of batches to read ahead.
	prefetch = 3
)

// split is an opened part of a job's dataset, such as the training, validation or test set.
type split struct {
	*prepare.Split
	set *dataset.Set
}

// prepare fetches and opens everything that this worker needs to train the assigned job. The coordinator has already
// validated the job, so any error must be due to this worker's version or to its copy of the data.
func (w *worker) prepare(ctx context.Context, a *pb.Assignment) (*task, error) {
	from, err := w.filesOf(ctx, a)
	if err != nil {
		return nil, err
	}
	t, err := w.prepareFrom(ctx, a, from)
	if err != nil {
		return nil, errors.Join(err, from.close())
	}
	closeData := t.close
	t.close = func() error { return errors.Join(closeData(), from.close()) }
	return t, nil
}

func (w *worker) prepareFrom(ctx context.Context, a *pb.Assignment, from *files) (*task, error) {
	j, err := w.fit(a, from)
	if err != nil {
		return nil, err
	}
	j, data, err := w.openData(ctx, a, j)
	if err != nil {
		return nil, openDataError(a.DataRoot, err)
	}
	saveModel, err := w.modelSaver(a, j)
	if err != nil {
		return nil, errors.Join(err, data.close())
	}
	t := &task{job: a.JobId, digest: digestOf(a), digestEvery: digestInterval(j.Plan), checkpointKeep: j.Spec.Checkpoint.Keep, metrics: j.Plan.MetricNames()}
	t.edition = j.Spec.Edition
	t.checkpointEvery, t.savesLast = j.Spec.Checkpoint.Every, w.config.SaveLast
	t.localSteps, t.verify = j.Plan.LocalSteps(), j.Spec.Workers.Verify
	t.span.StepsPerEpoch = j.StepsPerEpoch()
	t.span.Steps, t.span.Epochs = j.Length()
	if data.shards != nil {
		t.begin = data.shards.begin
	}
	data.train.set.EndAt(t.span.Steps)
	t.modelBytes, t.close = 4*int64(j.Plan.Parameters()), data.close
	if err = data.train.set.Augment(j.Spec.Augment, j.Spec.Seed); err == nil && data.refit != nil {
		err = data.refit.set.Augment(j.Spec.Augment, j.Spec.Seed)
	}
	if err != nil {
		return nil, errors.Join(local("this worker cannot use the job file: %w", j.Spec.Explain(err)), t.close())
	}
	t.newLearner = func(lanes []int, old learner) (learner, error) {
		return w.newTrainer(a.JobId, j, len(lanes), t.members, old)
	}
	t.replicas = func(l learner) replicas { return l.(*nn.Trainer).Replicas() }
	t.underflow = func(l learner, b *nn.Batch) (string, error) { return l.(*nn.Trainer).Underflow(b) }
	// The training batches come either from the client, by way of the leader, or from the dataset.
	if j.Spec.FeedSteps > 0 {
		data.feed = w.disk.OpenFeed(a)
		t.feed, t.meanTokens = &fedData{data.feed, j, &w.reporter.work}, meanTokens(j)
	} else {
		data.train.supply(t, j)
	}
	if t.movable != nil && data.shards != nil {
		t.movable.tooLarge = shardBytes(j) > data.shards.Limit
	}
	// After each epoch, evaluate the validation data if there are any, and keep the test data for the end of the job.
	// Otherwise evaluate the test data after each epoch.
	t.epochEnd, t.jobEnd = data.test.measured(), nil
	if data.validation != nil {
		t.epochEnd, t.jobEnd = data.validation.measured(), t.epochEnd
		t.epochEnd.validation = true
	}
	t.evaluatesStart, t.judgesStart = j.Start != nil && t.epochEnd != nil, j.FairStart
	t.study, t.refit, t.span.RefitPass, t.saveModel = w.studyOf(a.JobId, j), data.refit.refitData(), j.RefitSteps(0), saveModel
	t.saveOptimizer = func(slots []nn.Tensor) func(context.Context) error {
		return w.disk.SaveOptimizer(a.JobId, tensorsOf(slots))
	}
	t.sample, t.models, t.temperature = data.train.measured().open, w.modelsOf(j), temperatureOf(j)
	t.calibratesStart = j.Spec.CalibrateStart
	if j.Spec.TuneThresholds {
		t.thresholds, t.labels = heldOutJob(j).Thresholds, heldout.Labels(j.Spec, j.Train.Manifest)
	}
	return t, nil
}

// fit parses the job file and derives the network's shapes from the dataset's manifests, as the coordinator did when it
// accepted the job. It does not load any weights.
func (w *worker) fit(a *pb.Assignment, from *files) (*prepare.Job, error) {
	decoding := dataset.Decoding{Cache: w.config.DataCache, Threads: w.dataThreads}
	resolved, err := job.Reader{Kinds: w.config.Kinds, Scope: from.scope, Decoding: decoding}.DecodeResolved(a.JobId, a.SpecYaml)
	if err != nil {
		return nil, local("this worker cannot use the job file: %w", err)
	}
	all, err := manifests.Decode(a.TrainManifest, a.TestManifest, a.ValidationManifest)
	if err != nil {
		return nil, local("data: %w", err)
	}
	j, err := prepare.FitOutline(resolved, from.root, dataset.Manifests{Train: all[0], Test: all[1], Validation: all[2]})
	if err != nil {
		return nil, local("this worker cannot use the job file: %w", err)
	}
	return j, nil
}

// newTrainer creates a trainer for the given number of lanes (slices of the global batch). If an old trainer is passed,
// it resizes that one instead. It checks that the trainer fits into memory before it reads the weights. members
// lists the workers of the ring, some of which may share this machine's memory.
func (w *worker) newTrainer(id string, j *prepare.Job, lanes int, members []*pb.Member, old learner) (learner, error) {
	others := w.memoryOfOthers(members, machine.Threads())
	rows := j.RowsOn(prepare.Worker{Lanes: lanes, Threads: w.config.Threads, Memory: float64(w.memory.limit), Others: others})
	scratch := j.ThreadMemory(w.config.Threads)
	need := j.MemoryFor(rows, lanes) + scratch
	if w.memory.exceeds(need) {
		advice := j.MemoryAdvice()
		if !w.memory.exceeds(need - scratch + j.ThreadMemory(1)) {
			advice = "start the worker with fewer --threads"
		}
		return nil, local("the job needs about %.1f GB of memory for this worker's %d lanes (slices of the batch), but this worker may use only %.1f GB: %s",
			need/1e9, lanes, float64(w.memory.limit)/1e9, advice)
	}
	cache := w.memory.train(id, need, j.FeatureCache())
	l, resize := old.(*nn.Trainer)
	if resize {
		if err := l.Resize(rows, laneCapacity(j, lanes)); err != nil {
			return nil, err
		}
	} else {
		loaded, err := j.WithWeights()
		if err != nil {
			return nil, local("this worker cannot use the job file: %w", err)
		}
		// Converting the loaded weights has left garbage. Free it before the trainer is allocated.
		if loaded.Plan != j.Plan {
			machine.Reclaim(float64(4 * j.Plan.Parameters()))
		}
		if l, err = nn.NewTrainer(w.engine, loaded.Plan, rows, laneCapacity(j, lanes)); err != nil {
			return nil, err
		}
		if j.Plan.Trained() < j.Plan.Parameters() {
			// Some parameters are frozen. Initialize the parameters now, so that Checkpoint can hash the frozen weights
			// right away rather than later, while the other ranks are waiting.
			l.Init()
		}
	}
	keepFeatures(l, j, cache)
	return l, nil
}

// keepFeatures lets the trainer use up to the given number of bytes to cache the outputs of frozen layers. Only records
// that are the same in every epoch are cached.
func keepFeatures(l *nn.Trainer, j *prepare.Job, bytes int64) {
	var records [2]int64
	// Cache training records only if a record's number always refers to the same input. That is not so with
	// augmentation, with batches from the client, or with data.refit, which renumbers the records.
	if len(j.Spec.Augment) == 0 && j.Spec.FeedSteps == 0 && j.Refit == nil {
		records[0] = j.Train.Manifest.Records
	}
	if s := cmp.Or(j.Validation, j.Test); s != nil {
		records[1] = s.Manifest.Records
	}
	l.KeepFeatures(bytes, records[0], records[1])
}

// splits holds the opened datasets of a job. Only the training set is always present; every other field may be nil.
type splits struct {
	train, test, validation, refit *split
	shards                         *jobShards // nil if the worker reads the raw data files instead of shards
	feed                           *disk.Feed // nil unless the client streams the training batches
}

// openData opens all datasets of a job. Shards are not fetched until they are read. It returns j itself, or a modified
// job if the data must be parsed by the rules of an older release (data.rules).
func (w *worker) openData(ctx context.Context, a *pb.Assignment, j *prepare.Job) (*prepare.Job, *splits, error) {
	if a.Shards == "" {
		return w.openFiles(ctx, j)
	}
	j, err := withRulesOfShards(j, a)
	if err != nil {
		return nil, nil, local("this worker cannot use the job file: %w", err)
	}
	shards := w.shardsOf(a, firstLanes(j), &w.reporter.work)
	shards.preshuffleHelps = preshuffleHelps(j)
	all, err := openSplits(j, shards, func(m *shard.Manifest) (*dataset.Set, error) { return dataset.OpenShards(m, shards) })
	return j, all, err
}

// withRulesOfShards returns the job with its data.rules setting set to the version of the parsing rules that produced
// its shards. The trained model will then parse new records in the same way as its training data.
//
// If the assignment has no version, the shards come from release 0.4, the only release that did not record it.
func withRulesOfShards(j *prepare.Job, a *pb.Assignment) (_ *prepare.Job, err error) {
	read := cmp.Or(int(a.Rules), int(rules.Unstated))
	if now := j.Spec.Data.Rules(); now == 0 || now == read || j.Spec.Has("data.rules") {
		return j, nil
	}
	older := *j
	older.Spec, err = j.Spec.With(job.Setting{Path: "data.rules", Value: read})
	return &older, err
}

// openFiles opens the raw data files of a job that has no shards.
//
// An older release may have queued the job and parsed the files by different rules. The job does not record that
// release, but it does have checksums of the records. If the current rules do not reproduce them, openFiles tries each
// older version of the rules, and returns the job with the version that matches.
func (w *worker) openFiles(ctx context.Context, j *prepare.Job) (*prepare.Job, *splits, error) {
	read := func(j *prepare.Job) (*splits, error) {
		return openSplits(j, nil, func(m *shard.Manifest) (*dataset.Set, error) {
			return dataset.Open(ctx, j.Spec.Data, j.Root, m, w.disk.DataCache(0))
		})
	}
	all, err := read(j)
	if err == nil || ctx.Err() != nil || j.Spec.Has("data.rules") {
		return j, all, err
	}
	for version := j.Spec.Data.Rules() - 1; version > 0; version-- {
		spec, invalid := j.Spec.With(job.Setting{Path: "data.rules", Value: version})
		if invalid != nil {
			break
		}
		older := *j
		older.Spec = spec
		if all, err := read(&older); err == nil {
			return &older, all, nil
		}
	}
	return j, nil, err
}

func openSplits(j *prepare.Job, shards *jobShards, open func(*shard.Manifest) (*dataset.Set, error)) (*splits, error) {
	all := splits{shards: shards}
	for _, s := range []struct {
		from *prepare.Split
		to   **split
	}{{j.Train, &all.train}, {j.Test, &all.test}, {j.Validation, &all.validation}, {j.Refit, &all.refit}} {
		if s.from == nil {
			continue
		}
		set, err := open(s.from.Manifest)
		if err != nil {
			return nil, errors.Join(err, all.close())
		}
		*s.to = &split{s.from, set}
	}
	return &all, nil
}

func (s *splits) close() error {
	if s.feed != nil {
		s.feed.Close()
	}
	if s.shards != nil {
		defer s.shards.Close()
	}
	return errors.Join(s.train.close(), s.test.close(), s.validation.close(), s.refit.close())
}

// supply connects a task to this data split, so that the task reads its training batches from the split.
func (s *split) supply(t *task, j *prepare.Job) {
	t.train = func(ctx context.Context, lanes []int, from position) (batches, error) {
		return s.set.Loader(ctx, s.Dealer, lanes, from.Epoch, from.Step, prefetch), nil
	}
	single := s.set.BatchReader(s.Dealer)
	t.batch = func(lanes []int, at position) (*nn.Batch, error) { return single.Read(lanes, at.Epoch, at.Step) }
	if s.Dealer.Records() <= math.MaxInt32 {
		t.remaining = func(from position) []int32 { return recordsFrom(s.Dealer, s.Manifest, from) }
	}
	t.meanTokens = meanTokens(j)
	if !balancesLanes(j) {
		return
	}
	shared := sharedLaneTokens(j)
	t.movable = &movable{
		spare: spare(j),
		tokens: func(at position) ([]float64, error) {
			tokens, err := single.Tokens(at.Epoch, at.Step)
			return ownTokens(tokens, shared), err
		},
		open: func(ctx context.Context, choose func([]float64) []int, room int, from position) batches {
			chooseByWork := func(tokens []float64) []int { return choose(ownTokens(tokens, shared)) }
			return s.set.LoaderFunc(ctx, s.Dealer, chooseByWork, room, from.Epoch, from.Step, prefetch)
		},
	}
}

// measured returns the split as a dataset for evaluation. It returns nil if s is nil.
func (s *split) measured() *measured {
	if s == nil {
		return nil
	}
	return &measured{steps: s.Dealer.StepsPerEpoch(), open: func(ctx context.Context, lanes []int) (batches, error) {
		return s.set.Loader(ctx, s.Dealer, lanes, 0, 0, prefetch), nil
	}}
}

func (s *split) close() error {
	if s == nil {
		return nil
	}
	return s.set.Close()
}

// digestOf returns a hash that identifies a job together with its data.
func digestOf(a *pb.Assignment) string {
	return manifests.Digest(a.SpecYaml, a.TrainManifest, a.TestManifest, a.ValidationManifest)
}
