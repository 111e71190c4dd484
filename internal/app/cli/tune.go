package cli

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// tuning is a hyperparameter search on a local cluster of its own.
type tuning struct {
	file    jobFile
	cluster localcluster.Config
	runs    runsFolder
	search  string // file with the search section; "" is the job file
	out     string
	trials  int
	method  string
	rate    bool
	asJSON  bool

	spec     *job.Spec
	text     []byte
	plan     *tune.Search
	study    tune.Study
	warnings []string
}

func newTune(r job.Reader) *cobra.Command {
	t := tuning{file: jobFile{reader: r}}
	cmd := &cobra.Command{
		Use:   "tune FILE",
		Short: "Run a hyperparameter search, and write the best job file",
		Long: `Run a hyperparameter search. The search section of the job file names the
fields to try:

  search:
    trials: 30
    metric: accuracy
    fields:
      optimizer.adam.lr: {from: 0.0001, to: 0.1, scale: log}
      model[0].dense: {from: 32, to: 512}
      model[2].dropout: [0, 0.2, 0.4]

The job is first trained as it is, as the baseline. Each trial then trains it
with other values; successive halving stops bad trials early. The best job file
is written at the end, and training it gives exactly the printed result. Run the
same command again to resume after an interruption, or with more --trials.

--lr searches for the learning rate alone, in short trainings, without a search
section.`,
		Example: "  lockstep tune job.yaml --workers 4\n  lockstep tune job.yaml --trials 60 --method random\n  lockstep tune job.yaml --lr",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			t.file.path = args[0]
			return t.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	f := cmd.Flags()
	t.file.addFlags(f)
	f.IntVarP(&t.cluster.Workers, "workers", "n", 2, "number of workers to start on this machine")
	f.IntVar(&t.cluster.Threads, "threads", 0, "threads per worker (default: all cores, divided among the workers)")
	f.StringVar(&t.search, "search", "", "file with the search section (default: the job file)")
	f.IntVar(&t.trials, "trials", 0, "number of trials, instead of search.trials")
	f.StringVar(&t.method, "method", "", "bayes, random or grid, instead of search.method")
	f.IntVar(&t.study.Parallel, "parallel", 0, "number of trials at a time (default: the number of workers)")
	f.BoolVar(&t.rate, "lr", false, "search for the learning rate alone")
	f.StringVar(&t.study.File, "study", "", "file that stores the trials (default: the job file's name.study.json)")
	f.StringVarP(&t.out, "out", "o", "", "job file to write (default: the job file's name.best.yaml)")
	t.runs.addFlag(f)
	addJSON(cmd, &t.asJSON)
	return cmd
}

// prepare reads the job file and the search, and completes the settings.
func (t *tuning) prepare(ctx context.Context) (err error) {
	spec, request, err := t.file.read(ctx)
	if err != nil {
		return err
	}
	if t.spec, err = resolve(ctx, spec, request.GetDataRoot(), os.Stderr); err != nil {
		return err
	}
	if t.text, err = os.ReadFile(t.file.path); err != nil {
		return usageError{err}
	}
	if t.cluster.Workers < 1 {
		return usageError{fmt.Errorf("--workers %d: a search needs at least one", t.cluster.Workers)}
	}
	if t.study.Parallel = cmp.Or(t.study.Parallel, t.cluster.Workers); t.study.Parallel < 1 {
		return usageError{fmt.Errorf("--parallel %d: expected at least 1", t.study.Parallel)}
	}
	base := strings.TrimSuffix(t.file.path, filepath.Ext(t.file.path))
	t.study.File, t.out = cmp.Or(t.study.File, base+".study.json"), cmp.Or(t.out, base+".best.yaml")
	text := t.text
	if t.search != "" {
		if text, err = os.ReadFile(t.search); err != nil {
			return usageError{err}
		}
	}
	if t.rate {
		text = []byte(rateSearch(t.spec.Net.Optimizer.Kind))
		t.file.overrides = append(t.file.overrides, fmt.Sprintf("steps=%d", rateSteps))
		t.study.File = ""
	}
	t.plan, err = tune.Parse(text, t.trials, t.method)
	if errors.Is(err, tune.ErrNoSearch) {
		return usageError{hint{fmt.Errorf("%s has no search section", cmp.Or(t.search, t.file.path)), "`lockstep tune --help` shows one"}}
	}
	if err != nil {
		return usageError{err}
	}
	s := &t.study
	s.ID = t.spec.Name + time.Now().Format("-20060102-150405-") + strings.ToLower(rand.Text()[:3])
	s.Search, s.Job, s.Epochs, s.EarlyStop = t.plan, t.spec.Canonical(), t.spec.Epochs, t.spec.Net.EarlyStop != nil
	s.Digests, s.IsBaseline = t.digests, t.isBaseline
	return t.checkSearch()
}

// checkSearch refuses a search whose fields or metric do not fit the job, and notes warnings.
func (t *tuning) checkSearch() (err error) {
	names := append([]string{"loss"}, t.spec.Net.MetricNames()...)
	if !slices.Contains(names, t.plan.Metric) {
		return usageError{fmt.Errorf("search.metric is %q; expected one of %s, which the job measures", t.plan.Metric, strings.Join(names, ", "))}
	}
	if t.warnings, err = t.plan.Check(t.spec.Data.Format); err != nil {
		return usageError{err}
	}
	if t.split() != "validation" && !t.rate {
		t.warnings = append(t.warnings, fmt.Sprintf("trials are ranked on the %s data, which makes the best result optimistic; add data.validation, such as {fraction: 0.2}", t.split()))
	}
	var settings []string
	for _, f := range t.plan.Fields {
		settings = append(settings, f.Middle())
	}
	if _, err := t.trialSpec(settings); err != nil {
		return usageError{fmt.Errorf("search.fields: %w", err)}
	}
	return nil
}

// split returns the data that trials are ranked on.
func (t *tuning) split() string {
	switch {
	case !t.spec.Data.Validation.IsZero():
		return "validation"
	case !t.spec.Data.Test.IsZero():
		return "test"
	}
	return "training"
}

// run searches and writes the best job file.
func (t *tuning) run(ctx context.Context, stdout, stderr io.Writer) error {
	if err := t.prepare(ctx); err != nil {
		return err
	}
	if !t.rate {
		if err := checkOut(t.out); err != nil {
			return err
		}
	}
	for _, warning := range t.warnings {
		fmt.Fprintln(stderr, "lockstep: warning:", warning)
	}
	progress := stdout
	if t.asJSON {
		progress = stderr
	}
	t.cluster.Coordinators = 1
	var report *tune.Report
	err := withCluster(ctx, t.cluster, stderr, func(ctx context.Context, c *client.Client, _ *localcluster.Cluster) (err error) {
		defer t.runs.show(ctx, stderr)()
		t.study.Run = func(ctx context.Context, trial tune.Trial, epoch func(float64)) (tune.Outcome, error) {
			return t.train(ctx, c, trial, epoch, stderr)
		}
		t.study.Finished = func(trial tune.Trial) {
			fmt.Fprintln(progress, t.line(trial))
			t.label(trial, false, stderr)
		}
		report, err = t.study.Do(ctx)
		return err
	})
	if errors.Is(err, tune.ErrOther) {
		return usageError{err}
	}
	if err != nil {
		if t.study.File != "" && ctx.Err() != nil {
			fmt.Fprintf(stderr, "%s has the finished trials; the same command resumes the search\n", t.study.File)
		}
		return err
	}
	return t.conclude(report, stdout, stderr)
}

// trialSpec returns the job of a trial.
func (t *tuning) trialSpec(settings []string) (*job.Spec, error) {
	return t.file.reader.Decode(t.file.path, t.text, slices.Concat(t.file.settings(), settings))
}

// isBaseline reports whether settings leave the job as it is.
func (t *tuning) isBaseline(settings []string) bool {
	baseline, err := t.trialSpec(nil)
	if err != nil {
		return false
	}
	trial, err := t.trialSpec(settings)
	return err == nil && bytes.Equal(trial.Canonical(), baseline.Canonical())
}

// digests hashes the files that the job reads, and those that the search lists as choices.
func (t *tuning) digests(ctx context.Context) (map[string]string, error) {
	root, err := t.file.root()
	if err != nil {
		return nil, err
	}
	digests, err := prepare.Digests(ctx, t.spec, root)
	if err != nil {
		return nil, usageError{err}
	}
	for _, f := range t.plan.Fields {
		for _, choice := range f.Choices() {
			spec, err := t.trialSpec([]string{choice})
			if err != nil || spec.Start.Weights == t.spec.Start.Weights && maps.Equal(maps.Collect(spec.Data.Fields()), maps.Collect(t.spec.Data.Fields())) {
				continue
			}
			more, _ := prepare.Digests(ctx, spec, root) // the trial reports a file that it cannot read
			maps.Copy(digests, more)
		}
	}
	return digests, nil
}

// rateSteps is the length of a training that tries a learning rate.
const rateSteps = 100

// rateSearch returns the search of --lr: two learning rates per decade.
func rateSearch(optimizer string) string {
	return fmt.Sprintf("search: {method: grid, halving: false, fields: {optimizer.%s.lr: [0.00001, 0.00003, 0.0001, 0.0003, 0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1]}}", optimizer)
}
