// Package tuning runs a hyperparameter search, for `lockstep tune` and pkg/lockstep. On a temporary cluster, it drives
// the trials itself. On a running cluster, it submits the search to the coordinators. In both cases a search.Study
// chooses the trials.
package tuning

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/yamltext"
	"github.com/lockstep-ml/lockstep/internal/history/runlog"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// DefaultWorkers is the number of workers of a temporary cluster, unless the user sets it.
const DefaultWorkers = 2

// Tuning configures and runs a hyperparameter search, on a running cluster or on a temporary one.
type Tuning struct {
	File     jobfile.File
	On       runner.Target
	Search   string // Search is the path of the file with the search section. If it is empty, the job file is used.
	Out      string // Out is the path to which the best job file is written. If it is empty, no file is written.
	Trials   int    // Trials overrides search.trials, unless it is 0.
	Method   string // Method overrides search.method, unless it is empty.
	Parallel int    // maximum number of trials at a time; 0 selects the default
	Rate     bool   // Rate selects a built-in search over only the learning rate.

	// Origin keeps Out from replacing a file of another origin. It is nil if the user has typed that name.
	Origin *outfile.Origin

	// Runs, StudyFile and Observe apply only if this process drives the search, which it does on a temporary cluster
	// and inside `lockstep run`.
	Runs      runlog.Folder
	StudyFile string          // StudyFile, if not empty, stores the finished trials so that the search can be resumed.
	Observe   runner.Observer // Observe, if not nil, receives the progress of the trials. It is called concurrently.
	// DefaultStudy means that the user has not chosen StudyFile, so Run may choose another name if that one is taken.
	DefaultStudy bool
	// Detach makes Run return as soon as a running cluster has accepted the search.
	Detach bool
	// Attended is true if a search on a running cluster should be cancelled when the context is. Otherwise the search
	// continues there.
	Attended bool
	// Finished, if not nil, is called with each trial when it finishes.
	Finished func(search.Trial)

	// Plan is the parsed search section, and Objective is the metric that ranks the trials. Run sets both before the
	// first trial.
	Plan      *search.Search
	Objective search.Objective

	given   *jobfile.Job // given is the job without the settings of any trial, and without an added validation set.
	job     search.Job
	section []byte // YAML with the search section
	study   *search.Study

	origin      search.Origin // origin records how a local search began.
	keepsStored bool          // keepsStored is the value of search.Study.KeepsStored.
	// isContinued is true if job holds the resolved baseline of an earlier release, instead of the user's file.
	isContinued bool
}

// Run runs the search, and writes the job file of the best trial. With Detach on a running cluster, it returns
// immediately, and the result contains only the id of the search.
func (t *Tuning) Run(ctx context.Context) (*Result, error) {
	if t.clusterSearches() {
		return t.runOnCluster(ctx)
	}
	return t.runLocally(ctx)
}

// clusterSearches reports whether the coordinators drive the search, instead of this process. Inside `lockstep run`,
// this process drives it, so that the next launch can resume the search from the study file.
func (t *Tuning) clusterSearches() bool { return t.On.Remote && t.On.Launch == nil }

// prepare loads the job file and parses the search section. It returns the job and the request that submits it.
func (t *Tuning) prepare(ctx context.Context) (spec *job.Spec, request *pb.SubmitRequest, err error) {
	if t.Parallel < 0 {
		return nil, nil, usererr.Usage(fmt.Errorf("--parallel %d: expected at least 1", t.Parallel))
	}
	if spec, request, err = t.On.Read(ctx, &t.File); err != nil {
		return nil, nil, err
	}
	t.given = &jobfile.Job{Spec: spec, Root: request.GetDataRoot()}
	t.job = search.Job{Reader: t.File.Reader, File: t.File.Path, Resolved: spec}
	if t.job.Text, err = t.File.Text(); err != nil {
		return nil, nil, usererr.Usage(err)
	}
	// Resolve the job locally only if necessary. A running cluster resolves it itself, and the data may exist only
	// there.
	if !t.clusterSearches() || t.Rate && spec.Data.Name == "" {
		if t.job.Resolved, err = t.given.Complete(ctx, t.File.Warnings()); err != nil {
			return nil, nil, err
		}
	}
	t.section = t.job.Text
	if t.Search != "" {
		if t.section, err = os.ReadFile(t.Search); err != nil {
			return nil, nil, usererr.Usage(err)
		}
	}
	// A learning-rate search runs short trials over a built-in grid, and writes neither a study file nor a job file.
	if t.Rate {
		steps := fmt.Sprintf("steps=%d", rateSteps)
		t.File.Overrides, request.Overrides = append(t.File.Overrides, steps), append(request.Overrides, steps)
		t.section, t.StudyFile, t.Out = []byte(rateSearch(cmp.Or(spec.Net.Optimizer.Kind, t.job.Resolved.Net.Optimizer.Kind))), "", ""
	}
	t.job.Overrides, t.section = t.File.Settings(), yamltext.Clean(t.section)
	t.Plan, err = search.Parse(t.section, t.Trials, t.Method)
	if err := t.checkOutputs(ctx, t.inputs(request.GetDataRoot())...); err != nil {
		return nil, nil, err
	}
	if errors.Is(err, search.ErrNoSearch) {
		err = usererr.Hint(fmt.Errorf("%s has no search section", cmp.Or(t.Search, t.File.Path)), "`lockstep tune --help` shows an example")
	}
	if err != nil {
		return nil, nil, usererr.Usage(err)
	}
	t.Objective = t.job.Objective(t.Plan)
	return spec, request, nil
}

// inputs returns the input files of the job and of every choice in the search space, which outputs must not overwrite.
func (t *Tuning) inputs(root string) []outfile.Input {
	all := []outfile.Input{outfile.Job("", t.job.Resolved, root), t.File.Folder(t.job.Resolved, root)}
	for _, spec := range t.choices() {
		all = append(all, outfile.Job("", spec, root))
	}
	return all
}

// checkOutputs checks the search's two output files before the search starts: the job file for the best trial, and the
// study file with the finished trials. It returns an error if the first cannot be written, or if either would overwrite
// an input. The best trial's job file may replace the original job file, unless the original has a search section,
// which would be lost.
func (t *Tuning) checkOutputs(ctx context.Context, inputs ...outfile.Input) error {
	outputs := []outfile.Output{{Flag: "--out", Path: t.Out, Kind: outfile.JobFile}, {Flag: "--study", Path: t.StudyFile, Kind: outfile.Study}}
	if t.Origin != nil { // A file that has the default name is moved aside.
		outputs[0].Kind = ""
	}
	others := outputs
	if !search.HasSearch(t.job.Text) {
		others = outputs[1:]
	}
	if err := cmp.Or(outfile.Guard(ctx, outfile.WithoutKinds(others), outfile.Job(t.job.File, nil, "")), outfile.Guard(ctx, outputs, inputs...)); err != nil || t.Out == "" {
		return err
	}
	return outfile.Check(t.Out)
}

// warn prints the given warnings about the search. It adds a warning if the trials are not ranked on validation data.
func (t *Tuning) warn(warnings []string) {
	if t.Objective.Split != "validation" && !t.Rate {
		warnings = append(warnings, fmt.Sprintf("trials are ranked on the %s data, which makes the best result optimistic; add data.validation, such as {fraction: 0.2}", t.Objective.Split))
	}
	for _, warning := range warnings {
		display.Warn(t.On.Log, "lockstep: warning: "+display.OneLine(warning))
	}
}

// otherFiles returns a job for each choice in the search space that reads different data files or initial weights than
// the base job.
func (t *Tuning) otherFiles() []*job.Spec {
	base, err := t.job.Trial(nil)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(t.choices(), func(spec *job.Spec) bool {
		return spec.Start.Weights == base.Start.Weights && maps.Equal(maps.Collect(spec.Data.Fields()), maps.Collect(base.Data.Fields()))
	})
}

// choices returns one job for each value that the search space lists explicitly, skipping values that make the job
// invalid.
func (t *Tuning) choices() (specs []*job.Spec) {
	if t.Plan == nil {
		return nil
	}
	for _, f := range t.Plan.Fields {
		for _, choice := range f.Choices() {
			if spec, err := t.job.Trial([]string{choice}); err == nil {
				specs = append(specs, spec)
			}
		}
	}
	return specs
}

// rateSteps is the number of training steps in each trial of a learning-rate search.
const rateSteps = 100

// rateSearch returns the search section for --lr, a grid with two learning rates per decade.
func rateSearch(optimizer string) string {
	return fmt.Sprintf("search: {method: grid, halving: false, fields: {optimizer.%s.lr: [0.00001, 0.00003, 0.0001, 0.0003, 0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1]}}", optimizer)
}

// Result is the outcome of a search, which `lockstep tune --json` includes. In the individual trials, lower scores are
// always better, so a metric that is maximized appears negated there. The overall result has the metric's true sign.
type Result struct {
	Search     string              `json:"search,omitempty"` // the id of a search on a cluster
	Metric     string              `json:"metric"`
	Split      string              `json:"split"`
	Best       *search.Trial       `json:"best"`
	Result     jobjson.Number      `json:"result"`
	NewValues  *jobjson.NewValues  `json:"new_values,omitempty"` // the best trial's score on new values, if it needs one
	Job        string              `json:"job,omitempty"`        // path of the best job file, if one was written
	Importance []search.Importance `json:"importance"`
	Baseline   search.Trial        `json:"baseline"`
	Trials     []search.Trial      `json:"trials"`
	Text       []byte              `json:"-"` // content of the best job file
}

// conclude writes the job file of the best trial, and returns the search's result. The id identifies a search on a
// cluster, and is "" for a local search.
func (t *Tuning) conclude(ctx context.Context, report *search.Report, best *search.Trial, id string) (*Result, error) {
	overrides := best.Settings
	if !t.isContinued { // Use the overrides as the user typed them, which have URLs instead of their local copies.
		overrides = slices.Concat(t.File.Overrides, best.Settings)
	}
	spec, err := t.File.Reader.Decode(t.job.File, t.job.Text, overrides)
	if err != nil {
		return nil, err
	}
	r := &Result{Search: id, Metric: t.Objective.Metric, Split: t.Objective.Split, Best: best, Result: t.Objective.Signed(best.Result), Job: t.Out,
		Importance: t.Plan.Importances(report.Trials, t.Plan.Seed), Baseline: report.Baseline, Trials: report.Trials, Text: spec.File()}
	if t.Out != "" {
		err = t.Origin.Replace(ctx, t.Out, t.On.Log, func(w io.Writer) error {
			_, err := w.Write(r.Text)
			return err
		})
	}

	// A command that has only attached to the search does not know where the data are. The trials of a learning-rate
	// search are too short for a score that means anything.
	if err == nil && t.given != nil && !t.Rate {
		if winner, err := t.job.Trial(best.Settings); err == nil {
			r.NewValues = t.On.MeasureNewValues(ctx, &jobfile.Job{Spec: winner, Root: t.given.Root})
		}
	}
	return r, err
}
