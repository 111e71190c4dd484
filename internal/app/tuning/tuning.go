// Package tuning runs a hyperparameter search, for `lockstep tune` and pkg/lockstep. It drives the trials
// on a temporary cluster itself, or hands the search to the coordinators of a running one.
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

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/app/runlog"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/format/yamltext"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// DefaultWorkers is the number of workers of a temporary cluster, unless the user sets it.
const DefaultWorkers = 2

// Tuning is a hyperparameter search: on a running cluster, or on a temporary one.
type Tuning struct {
	File     jobfile.File
	On       runner.Target
	Search   string // file with the search section; "" is the job file
	Out      string // for the best job file; "" writes none
	Trials   int    // instead of search.trials, unless 0
	Method   string // instead of search.method, unless ""
	Parallel int    // maximum number of trials at a time; 0 selects the default
	Rate     bool   // search for the learning rate alone

	// For a search on a temporary cluster.
	Runs      runlog.Folder
	StudyFile string          // stores the trials, so that the search can be resumed; may be ""
	Observe   runner.Observer // may be nil; it is called concurrently
	// Detach returns as soon as a running cluster has the search.
	Detach bool
	// Attended cancels a search on a running cluster when the context ends. Otherwise it continues.
	Attended bool
	// Finished, if not nil, receives each trial that is done.
	Finished func(tune.Trial)

	// Plan and Objective are set before the first trial.
	Plan      *tune.Search
	Objective tune.Objective

	job     search.Job
	section []byte // YAML with the search section
	study   *tune.Study
}

// Run searches, and writes the best job file. With Detach, the result has only the id of the search.
func (t *Tuning) Run(ctx context.Context) (*Result, error) {
	if t.clusterSearches() {
		return t.runOnCluster(ctx)
	}
	return t.runLocally(ctx)
}

// clusterSearches reports whether the coordinators choose the trials. Inside `lockstep run` this process does, as in a
// local search, because the study file then lets the next launch resume it.
func (t *Tuning) clusterSearches() bool { return t.On.Remote && t.On.Launch == nil }

// prepare reads the job file and the search, and completes the settings. It returns the job with
// the request that submits it.
func (t *Tuning) prepare(ctx context.Context) (spec *job.Spec, request *pb.SubmitRequest, err error) {
	if t.Parallel < 0 {
		return nil, nil, usererr.Usage(fmt.Errorf("--parallel %d: expected at least 1", t.Parallel))
	}
	if spec, request, err = t.On.Read(ctx, &t.File); err != nil {
		return nil, nil, err
	}
	t.job = search.Job{Reader: t.File.Reader, File: t.File.Path, Resolved: spec}
	if t.job.Text, err = t.File.Text(); err != nil {
		return nil, nil, usererr.Usage(err)
	}
	if !t.clusterSearches() || t.Rate && spec.Data.Name == "" { // a cluster resolves the job itself, and may be the only one with the data
		if t.job.Resolved, err = jobfile.Resolve(ctx, spec, request.GetDataRoot(), t.File.Warnings()); err != nil {
			return nil, nil, err
		}
	}
	if t.section = t.job.Text; t.Search != "" {
		if t.section, err = os.ReadFile(t.Search); err != nil {
			return nil, nil, usererr.Usage(err)
		}
	}
	if t.Rate {
		steps := fmt.Sprintf("steps=%d", rateSteps)
		t.File.Overrides, request.Overrides = append(t.File.Overrides, steps), append(request.Overrides, steps)
		t.section, t.StudyFile, t.Out = []byte(rateSearch(cmp.Or(spec.Net.Optimizer.Kind, t.job.Resolved.Net.Optimizer.Kind))), "", ""
	}
	t.job.Overrides, t.section = t.File.Settings(), yamltext.Clean(t.section)
	t.Plan, err = tune.Parse(t.section, t.Trials, t.Method)
	if err := t.checkOutputs(ctx, t.inputs(request.GetDataRoot())...); err != nil {
		return nil, nil, err
	}
	if errors.Is(err, tune.ErrNoSearch) {
		err = usererr.Hint(fmt.Errorf("%s has no search section", cmp.Or(t.Search, t.File.Path)), "`lockstep tune --help` shows one")
	}
	if err != nil {
		return nil, nil, usererr.Usage(err)
	}
	t.Objective = t.job.Objective(t.Plan)
	return spec, request, nil
}

// inputs returns the files that the job or a choice of the search names.
func (t *Tuning) inputs(root string) []outfile.Input {
	all := []outfile.Input{outfile.Job("", t.job.Resolved, root), t.File.Folder(t.job.Resolved, root)}
	for _, spec := range t.choices() {
		all = append(all, outfile.Job("", spec, root))
	}
	return all
}

// checkOutputs says early that the best job file cannot be written, or that it or the study is an input.
// The best job may replace a job file that has no search section to lose.
func (t *Tuning) checkOutputs(ctx context.Context, inputs ...outfile.Input) error {
	outputs := []outfile.Output{{Flag: "--out", Path: t.Out}, {Flag: "--study", Path: t.StudyFile}}
	others := outputs
	if !tune.HasSearch(t.job.Text) {
		others = outputs[1:]
	}
	if err := cmp.Or(outfile.Guard(ctx, outputs, inputs...), outfile.Guard(ctx, others, outfile.Job(t.job.File, nil, ""))); err != nil || t.Out == "" {
		return err
	}
	return outfile.Check(t.Out)
}

// warn prints the warnings about the fields of the search, and about its split.
func (t *Tuning) warn(warnings []string) {
	if t.Objective.Split != "validation" && !t.Rate {
		warnings = append(warnings, fmt.Sprintf("trials are ranked on the %s data, which makes the best result optimistic; add data.validation, such as {fraction: 0.2}", t.Objective.Split))
	}
	for _, warning := range warnings {
		display.Warn(t.On.Log, "lockstep: warning: "+display.OneLine(warning))
	}
}

// otherFiles returns the jobs of those choices of the search that read other files than the job.
func (t *Tuning) otherFiles() []*job.Spec {
	base, err := t.job.Trial(nil)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(t.choices(), func(spec *job.Spec) bool {
		return spec.Start.Weights == base.Start.Weights && maps.Equal(maps.Collect(spec.Data.Fields()), maps.Collect(base.Data.Fields()))
	})
}

// choices returns a job for each valid value that the search lists.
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

// rateSteps is the length of a training that tries a learning rate.
const rateSteps = 100

// rateSearch returns the search of --lr: two learning rates per decade.
func rateSearch(optimizer string) string {
	return fmt.Sprintf("search: {method: grid, halving: false, fields: {optimizer.%s.lr: [0.00001, 0.00003, 0.0001, 0.0003, 0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1]}}", optimizer)
}

// Result is the output of tune --json. Within trials lower is better: a metric that is maximized
// appears negated there, but not in Result.
type Result struct {
	Search     string            `json:"search,omitempty"` // the id of a search on a cluster
	Metric     string            `json:"metric"`
	Split      string            `json:"split"`
	Best       *tune.Trial       `json:"best"`
	Result     jobjson.Number    `json:"result"`
	Job        string            `json:"job,omitempty"` // the file that was written
	Importance []tune.Importance `json:"importance"`
	Baseline   tune.Trial        `json:"baseline"`
	Trials     []tune.Trial      `json:"trials"`
	Text       []byte            `json:"-"` // the best job file
}

// conclude writes the best job file and returns the result. id is that of a search on a cluster, or "".
func (t *Tuning) conclude(report *tune.Report, best *tune.Trial, id string) (*Result, error) {
	spec, err := t.File.Reader.Decode(t.job.File, t.job.Text, slices.Concat(t.File.Overrides, best.Settings))
	if err != nil {
		return nil, err
	}
	r := &Result{Search: id, Metric: t.Objective.Metric, Split: t.Objective.Split, Best: best, Result: t.Objective.Signed(best.Result), Job: t.Out,
		Importance: t.Plan.Importances(report.Trials, t.Plan.Seed), Baseline: report.Baseline, Trials: report.Trials, Text: resolve.File(spec)}
	if t.Out == "" {
		return r, nil
	}
	return r, outfile.Replace(t.Out, func(w io.Writer) error {
		_, err := w.Write(r.Text)
		return err
	})
}
