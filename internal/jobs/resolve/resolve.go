package resolve

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// A stage is one step of resolving a job, which fills in some settings. Its run function returns the resolver's current
// job unchanged if it has nothing to add. origin and reason are recorded for each setting that the stage changes.
type stage struct {
	run    func(*resolver, context.Context) (*job.Spec, error)
	origin defaults.Origin
	reason string
}

// stages returns all stages of resolving, in the order in which they run.
func stages() (completing, pinning, reading, splitting, training []stage) {
	labels := stage{(*resolver).labels, defaults.Default, "the classes of the images need it"}
	masks := stage{(*resolver).masks, defaults.Default, "these files are masks of the photos beside them"}
	wholeImages := stage{(*resolver).wholeImages, defaults.Default, "the model should see the whole image"}
	completing = []stage{
		{(*resolver).dataRules, defaults.Default, "the oldest rules that read these data correctly"},
		{(*resolver).adjustable, defaults.Default, "the job leaves them open"},
		{(*resolver).splitByColumn, defaults.Default, "the usual size of this split"},
		labels,
		masks,
		{(*resolver).complete, defaults.Default, "suits the task and the training data"},
		{(*resolver).adoptStart, defaults.StartModel, "its weights need the network that they were trained in"},
		wholeImages,
	}
	pinning = []stage{
		{(*resolver).inherit, defaults.StartModel, "as in the job that trained it"},
		wholeImages,
		{(*resolver).pin, defaults.Default, "follows from the files of the pretrained model"},
		{(*resolver).splitColumn, defaults.Default, "the table names the split of each row"},
	}
	reading = []stage{
		{(*resolver).claim, defaults.Default, "the data show the task"},
		{(*resolver).splitter, defaults.StartModel, "the same data are split as they were"},
		{(*resolver).dataRules, defaults.Default, "the oldest rules that read these data correctly"},
		{(*resolver).namedLength, defaults.Default, "the conversations need it"},
		{(*resolver).chats, defaults.Default, "the conversations need it"},
		labels,
		masks,
	}
	byContent := stage{(*resolver).splitByContent, defaults.Default, "a job that continues the model can then find records that it has not seen"}
	splitting = []stage{
		{(*resolver).inheritRowIdentity, defaults.StartModel, "rows are recognized as in the job that trained the start model"},
		byContent,
		{(*resolver).validation, defaults.Default, "early stopping and the plateau schedule must not decide by the test set"},
		byContent, // The validation set may be the only one that is drawn at random.
		{(*resolver).unknownValues, defaults.Default, "a new value of a column with groups does not stop a prediction"},
		{(*resolver).separateRows, defaults.Default, "the held-out rows must be new to the model"},
		{(*resolver).holdOutUnseen, defaults.StartModel, "the held-out records must be new to the model"},
	}
	edition := stage{(*resolver).edition, defaults.Default, "the newest revision of the arithmetic that suits the job"}
	training = []stage{
		{(*resolver).draws, defaults.StartModel, "it has the same training records"},
		{(*resolver).preshuffle, defaults.Default, "the training records exceed a shuffle window"},
		{(*resolver).objective, defaults.Default, "suits the kind of target"},
		{(*resolver).balance, defaults.Default, "balanced: the inverse of each class's frequency in the training set"},
		{(*resolver).rareClass, defaults.Default, "average_precision measures the class that is rarer in the training set"},
		{(*resolver).size, defaults.Default, "suits the number of training records"},
		{(*resolver).optimizer, defaults.Default, "usual for this kind of model"},
		{(*resolver).length, defaults.Default, "suits the number of training records"},
		{(*resolver).groups, defaults.Default, "new layers may learn faster, and vectors have no weight decay"},
		{(*resolver).featureCache, defaults.Default, "frozen layers compute each record only once"},
		{(*resolver).calibrate, defaults.Default, "a new head on a pretrained model tends to be overconfident"},
		{(*resolver).muon, defaults.Default, "tuned for Muon, where the job names no rate"},
		{(*resolver).precision, defaults.Default, "this network is wide enough to gain from int8 products"},
		edition, // The version of the numerics must be known first, because it affects the cost estimates for a cluster.
		{(*resolver).sharedPrefix, defaults.Default, "the training records begin with these tokens, and computing them once saves time"},
		{(*resolver).plan, defaults.Plan, "reaches the quality of the one-machine job soonest on the machines of scale"},
		edition, // Check the version of the numerics again: a larger batch for the cluster may let more layers be quantized.
		{(*resolver).meanWeights, defaults.Default, "measured on the training set, so that weights mean the same at any batch size"},
		{(*resolver).batchNormWindow, defaults.Default, "the running statistics must fit the weights even after a few steps"},
		{(*resolver).warmup, defaults.Default, "the warm-up of the start model would outlast this training"},
	}
	return completing, pinning, reading, splitting, training
}

// resolver holds the job that is being resolved, and the results that earlier stages pass on to later ones.
type resolver struct {
	spec      *job.Spec
	root      string
	downloads Downloads
	fit       Fit

	given     *job.Spec         // the job before any stage has run
	automatic *job.Spec         // the job before "model: auto" was expanded; nil if it has another model
	table     *profile.Table    // inferred column types; set by the complete stage
	start     *startmodel.Model // the model to continue from; set by the inherit stage
	data      dataset.Manifests // the manifest of each dataset split; set by finish
	train     *dataset.Part     // the summary of the training set; set by finish
	prefix    finding.Prefix    // the tokens with which the training records begin; set by finish
	unshared  string            // the warning that the job has no shared prefix; set by the sharedPrefix and plan stages
	usual     draft.Training    // training defaults; set by the objective stage
	batch     draft.Size        // batch size and lanes; set by the size stage
	ungrouped *Fitted           // the job before it got default optimizer parameter groups; nil without pretrained models
	choice    *choice           // the chosen cluster plan; set by the plan stage
}

func newResolver(spec *job.Spec, root string) *resolver {
	record := defaults.Of(spec)
	record.Settings = nil
	return &resolver{spec: withOneLine(draft.WithRecord(spec, record)), root: root}
}

// run runs the given stages in order, and records which settings each has chosen.
func (r *resolver) run(ctx context.Context, stages []stage) error {
	for _, s := range stages {
		next, err := s.run(r, ctx)
		if err != nil {
			return err
		}
		if next != r.spec {
			r.spec = s.record(r.spec, next)
		}
	}
	return nil
}

// runEarly runs the given stages, which fill in defaults, on the user's machine before the job is submitted. If the
// job's layers are already known, it does not rewrite the job in the canonical spelling, so that the user's file can be
// sent to a coordinator unchanged.
func (r *resolver) runEarly(ctx context.Context, stages []stage) error {
	if err := RefuseAllMachines(r.spec); err != nil {
		return err
	}
	if !r.spec.Pinned() {
		if err := r.respell(); err != nil {
			return err
		}
	}
	return r.run(ctx, stages)
}

func (r *resolver) draft() *draft.Draft { return &draft.Draft{Spec: r.spec} }

// Complete turns a job with "model: auto" into an ordinary job with explicit layers. It also returns the inferred
// column types if it has read a table, and otherwise nil.
func Complete(ctx context.Context, spec *job.Spec, root string) (*job.Spec, *profile.Table, error) {
	return CompleteWith(ctx, spec, root, Downloads{})
}

// CompleteWith is like [Complete], and uses the given callbacks if it has to open a pretrained model.
func CompleteWith(ctx context.Context, spec *job.Spec, root string, downloads Downloads) (*job.Spec, *profile.Table, error) {
	if defaults.Of(spec).Resolved {
		return spec, nil, RefuseAllMachines(spec)
	}
	ctx, end := parsecache.With(ctx)
	defer end()

	completing, _, _, _, _ := stages()
	r := newResolver(spec, root)
	r.downloads = downloads
	if err := r.runEarly(ctx, completing); err != nil {
		return nil, nil, err
	}
	return r.spec, r.table, nil
}

// Pin downloads the job's pretrained models. It returns the job with the settings that follow from those models, and
// with the settings that it inherits from the model in start.weights. A resolved job only gets its files.
func Pin(ctx context.Context, spec *job.Spec, root string, downloads Downloads) (*job.Spec, error) {
	_, pinning, _, _, _ := stages()
	if defaults.Of(spec).Resolved {
		pinning = []stage{{run: (*resolver).fetchModels}}
	}
	r := newResolver(spec, root)
	r.downloads = downloads
	if err := r.runEarly(ctx, pinning); err != nil {
		return nil, err
	}
	return r.spec, nil
}

// Result is a resolved job, together with what resolving has learned about its data and its start model.
type Result struct {
	*Fitted
	Summary *dataset.Summary
	// Table holds the inferred column types if the job had "model: auto" and reads a table. Otherwise it is nil.
	Table *profile.Table
	Start *startmodel.Model
	// Scaling describes how the job's settings were adapted to the cluster in its "scale" section.
	Scaling Scaling
	// PrefixNote tells the user what the job's shared prefix saves. It is "" if the job has none.
	PrefixNote string
}

// Job resolves a job: it fills in every setting that the job does not specify. A job that is resolved already gets no
// default, and is only checked against its data.
func Job(ctx context.Context, spec *job.Spec, root string, fit Fit) (result *Result, err error) {
	if err := RefuseAllMachines(spec); err != nil {
		return nil, err
	}

	ctx, end := parsecache.With(ctx)
	defer end()

	r := newResolver(spec, root)
	r.fit = fit
	if defaults.Of(spec).Resolved {
		result, err = r.load(ctx)
	} else {
		result, err = r.resolve(ctx)
	}
	return result, r.explainMissingInputs(err)
}

// Resolving is the progress report with which each resolution of a job begins.
const Resolving = "choosing the job's settings"

// resolve runs all stages.
func (r *resolver) resolve(ctx context.Context) (*Result, error) {
	progress.Report(ctx, Resolving, 0, 0)
	completing, pinning, reading, splitting, training := stages()
	if err := errors.Join(r.dropVersion(), r.respell()); err != nil {
		return nil, err
	}
	r.given = r.spec

	if r.spec.Auto != nil {
		progress.Report(ctx, "choosing a model for the training data", 0, 0)
	}
	if err := r.run(ctx, completing); err != nil {
		return nil, err
	}
	AnnounceWeights(ctx, r.spec)
	if err := r.run(ctx, slices.Concat(pinning, reading)); err != nil {
		return nil, err
	}

	return resolveGrowing(r.spec, r.start, func(spec *job.Spec) (*Result, error) {
		r.spec = spec
		// These stages encode the data, so they fail too if the data have more classes than the start model.
		if err := r.run(ctx, splitting); err != nil {
			return nil, err
		}
		return r.finish(ctx, training)
	})
}

// dropVersion removes the field "version", which selects nothing. If it names an older release, the user gets a note.
func (r *resolver) dropVersion() (err error) {
	d := r.draft()
	if v := defaults.Of(r.spec).Version; v != 0 && v < defaults.Newest {
		d.Note(fmt.Sprintf("the job names version %s, but gets today's defaults, those of %s; remove the version to accept that. "+
			"To get the old model again, train the job.yaml of its run, with --data-root set to the folder of the original job; "+
			"if this file is such a resolved job that was edited, add `resolved: true`", v.Release(), defaults.Newest.Release()))
	}
	r.spec, err = without(d.Spec, "version")
	return err
}

// finish reads the job's data, and fills in the settings that depend on those data. The job's pretrained models must
// already be pinned to exact versions.
func (r *resolver) finish(ctx context.Context, training []stage) (*Result, error) {
	read, err := readData(ctx, r.spec, r.root)
	if err != nil {
		return nil, err
	}
	// Reading the data may reveal that the job needs settings which change how the data are encoded. If so, add them
	// and start over.
	measured, err := withBitDepth(r.spec, read.summary)
	if err == nil {
		measured, err = read.newValues.withGrowth(measured)
	}
	if err != nil {
		return nil, err
	}
	if measured != r.spec {
		r.spec = measured
		return r.finish(ctx, training)
	}

	if err := r.checkTypedColumns(read.summary.Train); err != nil {
		return nil, err
	}

	if err := r.runOnData(ctx, read, training); err != nil {
		return nil, err
	}
	if err := r.normalize(); err != nil {
		return nil, err
	}

	record := defaults.Of(r.spec)
	record.Mark = defaults.Mark{Version: defaults.Newest, Resolved: true}
	r.spec = draft.WithRecord(r.spec, record)
	return r.result(ctx, read)
}

// runOnData runs stages that need the job's data.
func (r *resolver) runOnData(ctx context.Context, read reading, stages []stage) error {
	r.data, r.train = read.manifests, read.summary.Train
	r.prefix = *finding.PrefixOf(read.summary.Train)

	progress.Report(ctx, "fitting the model to the data", 0, 0)
	if err := r.run(ctx, stages); err != nil {
		return read.explainClasses(r.spec, err)
	}
	return checkDeferred(r.spec)
}

// result builds the network of the resolved job, and collects the warnings about it.
func (r *resolver) result(ctx context.Context, read reading) (_ *Result, err error) {
	// Without tokens, the field is only a request, which must not get into the model's hash.
	if r.spec.Net.Prefix == nil {
		if r.spec, err = without(r.spec, prefixField); err != nil {
			return nil, err
		}
	}
	record := defaults.Of(r.spec)
	record.Settings = r.withRefusedPrefix(record.Settings)
	r.spec = draft.WithRecord(r.spec, record)
	j, err := r.fitted()
	if err != nil {
		return nil, read.explainClasses(r.spec, err)
	}

	seen := read.summary
	prefixNote, prefixWarnings := r.describePrefix(j)
	seen.Warnings = slices.Concat(r.forKeptInputs(withPinnedLength(r.given, seen.Warnings)), differences(r.spec, r.start),
		unreadColumns(r.spec, r.start, seen.Train), r.stillIgnored(ctx, seen.Train), read.newValues.warnings(), prefixWarnings)
	return &Result{Fitted: j, Summary: seen, Table: r.table, Start: r.start, Scaling: Scaling{j, r.choice}, PrefixNote: prefixNote}, nil
}

// NeedsData reports whether a job that has been through [Complete] and [Pin] may still lack settings that can only be
// chosen by reading its data.
func NeedsData(spec *job.Spec) bool {
	return len(spec.Pretrained) > 0 || spec.Scale != nil || leavesMuonOpen(spec) || lacksValidation(spec) || leavesPrecisionOpen(spec) ||
		len(BalancedWeights(spec)) > 0
}

// object and list are the mappings and lists of a job file.
type (
	object = map[string]any
	list   = []any
)
