package intake

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/data/manifests"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/format/selftest"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Files describes which files a child process may read. It is the serializable form of a pathscope.Scope. The zero
// value allows no files.
type Files struct {
	// Tree is the directory that holds the files uploaded with the job. List refers to the list of those files with
	// their digests (see blobstore.Tree). If List is empty, the digests have to be computed.
	Tree, List string
	// Local allows reading this machine's own files. Access is limited to the directories in Roots, unless that list is
	// empty, and never includes the paths in Private.
	Local          bool
	Roots, Private []string
}

// scope builds the pathscope.Scope that restricts file access as f describes. The scope looks up known file digests in
// the given data cache directory.
func (f Files) scope(cache string) (*pathscope.Scope, error) {
	switch {
	case f.Tree != "" && f.List == "":
		return pathscope.Below(f.Tree), nil
	case f.Tree != "":
		return blobstore.TreeScope(f.Tree, f.List, digest.Index(cache))
	case !f.Local:
		return pathscope.None(), nil
	}

	s, err := pathscope.ForNode(f.Roots, f.Private...)
	if err != nil {
		return nil, err
	}
	return s.WithIndex(digest.Index(cache)), nil
}

// Checked is the result of validating a submitted job with Intake.Check. It comes from a child process, so it must be
// gob-encodable.
type Checked struct {
	// Submit is the Raft command that queues the job.
	cluster.Submit
	// StartWarnings holds the warnings about the model that the job starts from. They are also shown if the job is used
	// for a hyperparameter search.
	StartWarnings []string
	// Validations lists the ways to give the job a validation set for a hyperparameter search, best first. Each way is
	// a list of overrides. It is empty if the job needs none.
	Validations [][]string
	// WithModels is set if the coordinator has downloaded models for the job. It is the same request with an upload that
	// includes those models, so that checking it again needs no download and gives the same commits.
	WithModels *pb.SubmitRequest
}

// Check validates a submitted job: it reads the job's data, and sizes the network to match them.
func (in *Intake) Check(ctx context.Context, r Request) (Checked, error) {
	return checkStep().call(ctx, in, in.checks, r)
}

// CompareFiles is a quick check that this machine has the files for which the request lists digests. It returns a
// *MissingData error if some are absent, and does not queue behind calls of Check. All other errors are left to Check.
// That includes files that exist with other content, because hashing them takes long.
func (in *Intake) CompareFiles(ctx context.Context, r Request) error {
	_, err := compareStep().call(ctx, in, in.long, r)
	if _, missing := errors.AsType[*MissingData](err); missing {
		return err
	}
	return nil
}

func compareStep() step[bool] { return step[bool]{"compare", compare} }

func compare(ctx context.Context, reader job.Reader, r Request) (ok bool, err error) {
	reader.Decoding.Cache = r.Cache
	if reader.Scope, err = r.Files.scope(r.Cache); err != nil {
		return false, err
	}
	if !lacksFiles(ctx, reader, r.Job) {
		return true, nil
	}

	spec, err := decode(reader, r.Job)
	if err != nil {
		return false, err
	}
	if err := sameFiles(digest.With(ctx, r.Cache), spec, r.Job.DataRoot, r.Job.FileDigests); err != nil {
		return false, Missing(err)
	}
	return true, nil
}

// SelfTest checks that this build encodes data into exactly the same records as all other builds, and returns an error
// if it might not.
func SelfTest() error { return selftest.Run() }

// WithWorkers returns a context in which Check lets other machines decode images and tokenize texts.
func WithWorkers(ctx context.Context, w offload.Workers) context.Context {
	return offload.WithWorkers(ctx, w)
}

// Task is a batch of images or texts for a worker to encode.
type Task = offload.Task

// Piece marks a task whose pixels stay on the worker, as a part of a shard.
type Piece = offload.Piece

// Tag identifies an encoding task, so that the task can be sent again to the worker that has cached its result.
type Tag = offload.Tag

// TagOf returns the tag of a task.
func TagOf(input []byte) Tag { return offload.TagOf(input) }

// ParseTags decodes the list of the task results that a worker has cached.
func ParseTags(list []byte) map[Tag]bool { return offload.ParseTags(list) }

func checkStep() step[Checked] { return step[Checked]{"check", check} }

func check(ctx context.Context, reader job.Reader, r Request) (c Checked, err error) {
	reader.Decoding.Cache, reader.Decoding.Threads = r.Cache, r.Threads
	if reader.Scope, err = r.Files.scope(r.Cache); err != nil {
		return c, err
	}

	ctx = offload.WithKeepers(digest.With(ctx, r.Cache), offload.ParentKeepers(ctx))
	checked, err := pooledSubmission(ctx, offload.ParentPool(ctx), reader, r)
	if err == nil {
		return *checked, nil
	}
	if !reader.Scope.Sent() && lacksFiles(ctx, reader, r.Job) {
		if r.Job.DataRoot == "" {
			err = fmt.Errorf("%w\nthe request does not say where the data files are. "+
				"Upload them, or set data_root to their directory on the cluster's machines", err)
		}
		err = Missing(err)
	}
	return c, err
}

// pooledSubmission validates a submitted job (see submission), and lets a pool of remote workers encode its data. If a
// worker returns a wrong result, it repeats the validation without the pool.
func pooledSubmission(ctx context.Context, pool offload.Pool, reader job.Reader, r Request) (*Checked, error) {
	pooled := offload.With(ctx, pool)
	op, err := submission(pooled, reader, r.Job, r.Cluster)
	if !offload.Wrong(pooled) {
		return op, err
	}
	op, err = submission(ctx, reader, r.Job, r.Cluster)
	if err == nil {
		op.Notes = append(op.Notes, "warning: a worker encoded a batch of the data incorrectly, so the leader encoded all data itself; check the memory and CPU of the workers that helped")
	}
	return op, err
}

// submission checks everything that can be checked before a job starts: the job file, the data, and that the network
// fits the data. It runs only on the leader, which puts the results into the Raft command, so that the other
// coordinators need not read any file.
func submission(ctx context.Context, reader job.Reader, r *pb.SubmitRequest, available *survey.Cluster) (*Checked, error) {
	spec, err := decode(reader, r)
	if err != nil {
		return nil, err
	}
	root := cmp.Or(r.DataRoot, "/")
	if spec.FeedSteps > 0 && !r.Feeds && !r.ValidateOnly {
		return nil, errors.New("cannot run this job on its own, because it gets its batches from a Python data loader (the job field feed). " +
			"Run the script that calls lockstep.torch.fit, or save the job together with its data with lockstep.torch.save")
	}
	if !pathscope.IsAbs(root) {
		return nil, fmt.Errorf("data_root %q must be an absolute path, because coordinators and workers run in other directories", root)
	}
	if err := sameFiles(ctx, spec, root, r.FileDigests); err != nil {
		return nil, Missing(err)
	}
	if reader.Scope.Sent() {
		if err := checkUploadedModels(spec); err != nil {
			return nil, err
		}
	}

	// Read the data, fill in the defaults unless the job is resolved, and size the network. This is the slow part.
	j, err := prepare.Outline(ctx, spec, root)
	if err != nil {
		return nil, err
	}
	notes := append(withClientNotes(r.Notes, j.Notes()), resolve.ClusterNotes(j, spec, available)...)
	validations := resolve.SearchValidations(j.Spec, j.Train.Manifest.Records)
	if r.Benchmark != nil {
		if j, err = shorten(j, r.Benchmark); err != nil {
			return nil, err
		}
	}
	spec = j.Spec // From here on, use the job with all defaults filled in.
	_, epochs := j.Length()

	// Put everything that the scheduler and the workers need into the Raft command.
	var test, validation *shard.Manifest
	if j.Test != nil {
		test = j.Test.Manifest
	}
	if j.Validation != nil {
		validation = j.Validation.Manifest
	}
	texts := manifests.Encode(j.Train.Manifest, test, validation)
	settings := slices.DeleteFunc(slices.Clone(r.Overrides), func(s string) bool { return s == defaults.DropVersion })
	if r.Benchmark != nil {
		settings = slices.Insert(settings, 0, benchmarkSetting)
	}
	op := &Checked{Submit: cluster.Submit{
		Name: spec.Name, Priority: spec.Priority, DataRoot: root, TrainManifest: texts[0], TestManifest: texts[1], ValidationManifest: texts[2],
		Lanes: spec.Lanes, MinWorkers: spec.Workers.Min, MaxWorkers: spec.Workers.Max, PreferWorkers: spec.Workers.Prefer, Epochs: epochs, VerifyAll: spec.Workers.Verify == 1,
		StepsPerEpoch: int64(j.StepsPerEpoch()), Records: j.Train.Dealer.EpochRecords(), Parameters: int64(j.Plan.Parameters()),
		Memory: j.MinMemory((spec.Lanes + spec.Workers.Max - 1) / spec.Workers.Max), MemoryAdvice: j.MemoryAdvice(),
		Cost: j.Cost(), Verifies: spec.Workers.Verify > 0, Labels: spec.Workers.Labels, Rules: spec.Data.Rules(),
		Settings: settings, Notes: notes, Naive: j.Naive(), Baseline: j.BaselineMetrics(), About: j.About().Encode(), Token: unicode15.ToLower(rand.Text()[:5]),
	}}
	if spec.FeedSteps > 0 {
		// A job whose batches come from a client's data loader has only a sample of its data here, which is not enough
		// for baseline metrics.
		op.Fed, op.Baseline = true, nil
	}
	if level := j.FeatureLevel(); level > edition.First {
		op.MinLevel = uint32(level)
	}
	op.Validations = validations
	if j.Start != nil {
		op.StartWarnings = search.StartWarnings(j.Warnings())
		spec.PinWeights(j.Start.SHA256)
	}
	op.Spec = spec.Text()
	if op.ModelBytes, op.Base, err = modelSize(j); err != nil {
		return nil, err
	}
	// Decode the final job once more. It now embeds the config.json of each pretrained model, and so may exceed the
	// size limit for jobs.
	if len(spec.Pretrained) > 0 {
		if _, err := reader.Decode("the job with the config.json of its pretrained models", op.Spec, nil); err != nil {
			return nil, err
		}
	}
	return op, nil
}

// withClientNotes returns the notes of a client that has resolved its job, followed by those of the leader that are new.
// Nothing has validated the former, so their size is limited.
func withClientNotes(client, own []string) (notes []string) {
	const maxNotes, maxBytes = 64, 4096
	for _, note := range client[:min(len(client), maxNotes)] {
		if !slices.Contains(own, note) {
			notes = append(notes, strings.ToValidUTF8(note[:min(len(note), maxBytes)], ""))
		}
	}
	return append(notes, own...)
}

// sameFiles returns an error unless this machine has the job's files, with the digests that the client sent.
func sameFiles(ctx context.Context, spec *job.Spec, root string, want map[string]string) error {
	if len(want) == 0 {
		return nil
	}
	have, err := prepare.Digests(ctx, spec, root)
	if err != nil {
		return err
	}
	for _, file := range slices.Sorted(maps.Keys(want)) {
		if digest, ok := have[file]; !ok {
			err = errors.Join(err, fmt.Errorf("%s is not available on the cluster", file))
		} else if digest != want[file] {
			err = errors.Join(err, fmt.Errorf("%s has different content on the cluster than on the machine that submitted the job", file))
		}
	}
	return err
}

// lacksFiles reports whether a job refers to files that do not exist on this machine, or that jobs are not allowed to
// read.
func lacksFiles(ctx context.Context, reader job.Reader, r *pb.SubmitRequest) bool {
	spec, err := decode(reader, r)
	if err != nil {
		return false
	}
	isAbsent := func(name string) bool {
		_, err := reader.Scope.Stat(reader.Scope.Path(r.DataRoot, name))
		return name != "" && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, pathscope.ErrOutside))
	}

	for field, name := range spec.Data.Fields() {
		if !isAbsent(name) {
			continue
		}
		folder, _ := reader.Scope.Glob(r.DataRoot, name)
		if folder == name || isAbsent(folder) {
			return true
		}
		if matches, err := spec.Data.FilesOf(ctx, r.DataRoot, field, name); err != nil || len(matches) == 0 {
			return true
		}
	}
	if isAbsent(spec.Start.Weights) || isAbsent(spec.Start.Vocabulary) {
		return true
	}
	if start := spec.Start.Weights; start != "" {
		if _, err := delta.Locate(reader.Scope, reader.Scope.Path(r.DataRoot, start)); errors.Is(err, delta.ErrNoBase) {
			return true
		}
	}
	for _, model := range spec.Models() {
		folder := hub.Locate(reader.Scope, r.DataRoot, model)
		_, err := fs.Stat(folder, "config.json")
		if errors.Is(err, fs.ErrNotExist) {
			_, err = fs.Stat(folder, "adapter_config.json")
		}
		if spec.Pinned() && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, pathscope.ErrOutside)) {
			return true
		}
	}
	return false
}
