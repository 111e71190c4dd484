package resolve

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/input/startmodel"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// A stage fills in some settings. run returns the resolver's own job if it has nothing to add.
type stage struct {
	run    func(*resolver, context.Context) (*job.Spec, error)
	origin defaults.Origin
	reason string
}

// stages returns all stages in their order. Each adds its fields at the end of the job. Up to version 0.8 that text is
// part of the model file, so another order gives other hashes.
func stages() (completing, pinning, reading, training []stage) {
	labels := stage{(*resolver).labels, defaults.Default, "the classes of the images need it"}
	completing = []stage{
		{(*resolver).dataRules, defaults.Default, "those of the job's version of the defaults"},
		{(*resolver).adjustable, defaults.Default, "the job leaves them open"},
		{(*resolver).splitByColumn, defaults.Default, "the usual size of this split"},
		labels,
		{(*resolver).complete, defaults.Default, "suits the task and the training data"},
		{(*resolver).adoptStart, defaults.StartModel, "its weights need the network that they were trained in"},
	}
	pinning = []stage{
		{(*resolver).inherit, defaults.StartModel, "as in the job that trained it"},
		{(*resolver).pin, defaults.Default, "follows from the files of the pretrained model"},
	}
	reading = []stage{
		{(*resolver).claim, defaults.Default, "the data show the task"},
		{(*resolver).splitter, defaults.StartModel, "the same data are split as they were"},
		{(*resolver).dataRules, defaults.Default, "those of the job's version of the defaults"},
		{(*resolver).chats, defaults.Default, "the conversations need it"},
		labels,
	}
	edition := stage{(*resolver).edition, defaults.Default, "its int8 products are more accurate for pretrained weights"}
	training = []stage{
		{(*resolver).draws, defaults.StartModel, "it has the same training records"},
		{(*resolver).preshuffle, defaults.Default, "the training records exceed a shuffle window"},
		{(*resolver).objective, defaults.Default, "suits the kind of target"},
		{(*resolver).size, defaults.Default, "suits the number of training records"},
		{(*resolver).optimizer, defaults.Default, "usual for this kind of model"},
		{(*resolver).length, defaults.Default, "suits the number of training records"},
		{(*resolver).groups, defaults.Default, "new layers may learn faster, and vectors have no weight decay"},
		{(*resolver).featureCache, defaults.Default, "frozen layers compute each record only once"},
		{(*resolver).calibrate, defaults.Default, "a new head on a pretrained model tends to be overconfident"},
		{(*resolver).muon, defaults.Default, "tuned for Muon, where the job names no rate"},
		{(*resolver).precision, defaults.Default, "this network is wide enough to gain from int8 products"},
		edition, // the costs of a plan depend on it
		{(*resolver).plan, defaults.Plan, "reaches the quality of the one-machine job soonest on the machines of scale"},
		edition, // a larger batch may quantize more layers
		{(*resolver).unnameFirstEdition, defaults.Default, "a job without an edition has the first one"},
	}
	return completing, pinning, reading, training
}

// resolver holds a job on its way through the stages, and what they pass on.
type resolver struct {
	spec      *job.Spec
	root      string
	downloads Downloads
	fit       Fit

	given     *job.Spec         // the job before all stages
	automatic *job.Spec         // the job before complete, if it had "model: auto"
	table     *profile.Table    // from complete
	start     *startmodel.Model // from inherit
	data      dataset.Manifests // for the stages of training
	usual     draft.Training    // from objective
	batch     draft.Size        // from size
	ungrouped *Fitted           // from groups; nil without pretrained models
	choice    *choice           // from plan
}

func newResolver(spec *job.Spec, root string) *resolver {
	spec = withoutVersionField(spec)
	record := defaults.Of(spec)
	record.Settings = nil
	stated := record.Version
	record.Mark = markOf(spec)

	d := &draft.Draft{Spec: draft.WithRecord(spec, record)}
	if stated > record.Version {
		d.Note(fmt.Sprintf("the job names defaults %d, which need a newer release of lockstep; it gets defaults %d", stated, record.Version))
	}
	return &resolver{spec: d.Spec, root: root}
}

// run runs stages, and records what each has chosen.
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

// runEarly is run on the user's machine. A job that has its layers keeps its spelling, so that a coordinator can get its file.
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

func (r *resolver) defaults() defaults.Table { return r.draft().Defaults() }

// Complete turns a job with "model: auto" into an ordinary one. The table is nil unless one was read.
func Complete(ctx context.Context, spec *job.Spec, root string) (*job.Spec, *profile.Table, error) {
	ctx, end := parsecache.With(ctx)
	defer end()

	completing, _, _, _ := stages()
	r := newResolver(spec, root)
	if err := r.runEarly(ctx, completing); err != nil {
		return nil, nil, err
	}
	return r.spec, r.table, nil
}

// Pin returns a job with what it inherits from its start model, and what follows from its pretrained models,
// which it downloads.
func Pin(ctx context.Context, spec *job.Spec, root string, downloads Downloads) (*job.Spec, error) {
	_, pinning, _, _ := stages()
	r := newResolver(spec, root)
	r.downloads = downloads
	if err := r.runEarly(ctx, pinning); err != nil {
		return nil, err
	}
	return r.spec, nil
}

// Result is a resolved job, with what was read on the way.
type Result struct {
	*Fitted
	Summary *dataset.Summary
	// Table has the inferred columns of an automatic job for a table; otherwise it is nil.
	Table *profile.Table
	Start *startmodel.Model
	// Scaling says what the field scale has chosen.
	Scaling Scaling
}

// Job fills in every setting that a job leaves open.
func Job(ctx context.Context, spec *job.Spec, root string, fit Fit) (*Result, error) {
	if err := RefuseAllMachines(spec); err != nil {
		return nil, err
	}

	ctx, end := parsecache.With(ctx)
	defer end()

	completing, pinning, reading, training := stages()
	r := newResolver(spec, root)
	r.fit = fit
	if err := r.respell(); err != nil {
		return nil, err
	}
	r.given = r.spec

	if spec.Auto != nil {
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
		return r.finish(ctx, training)
	})
}

// finish reads the data of a pinned job, and runs the stages that depend on them.
func (r *resolver) finish(ctx context.Context, training []stage) (*Result, error) {
	read, err := readData(ctx, r.spec, r.root)
	if err != nil {
		return nil, err
	}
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

	r.data = read.manifests
	r.spec = recognizeByGroups(r.spec)

	progress.Report(ctx, "fitting the model to the data", 0, 0)
	if err := r.run(ctx, training); err != nil {
		return nil, read.explainClasses(r.spec, err)
	}
	if err := checkDeferred(r.spec); err != nil {
		return nil, err
	}
	if err := r.normalize(ctx, training, read.summary); err != nil {
		return nil, read.explainClasses(r.spec, err)
	}

	record := defaults.Of(r.spec)
	record.Resolved = true
	r.spec = draft.WithRecord(r.spec, record)
	j, err := r.fitted()
	if err != nil {
		return nil, read.explainClasses(r.spec, err)
	}

	seen := read.summary
	seen.Warnings = slices.Concat(r.forKeptInputs(withPinnedLength(r.given, seen.Warnings)), differences(r.spec, r.start),
		unreadColumns(r.spec, r.start, seen.Train), r.stillIgnored(ctx, seen.Train), read.newValues.warnings())
	return &Result{Fitted: j, Summary: seen, Table: r.table, Start: r.start, Scaling: Scaling{j, r.choice}}, nil
}

// NeedsData reports whether a complete and pinned job may still get settings from its data.
func NeedsData(spec *job.Spec) bool {
	return len(spec.Pretrained) > 0 || spec.Scale != nil || leavesMuonOpen(spec)
}

// object and list are the mappings and lists of a job file.
type (
	object = map[string]any
	list   = []any
)
