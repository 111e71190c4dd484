package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// tuning is a search on a cluster that lives as long as it.
type tuning struct {
	file     jobFile
	cluster  localcluster.Config
	runs     runsFolder
	search   string // file with the search section; "" is the job file
	study    string
	out      string
	trials   int
	method   string
	parallel int
	rate     bool
	asJSON   bool

	spec *job.Spec
	text []byte
	plan *tune.Search
}

func newTune(r job.Reader) *cobra.Command {
	t := tuning{file: jobFile{reader: r}}
	cmd := &cobra.Command{
		Use:   "tune FILE",
		Short: "Search for the settings of a job file that give the best model",
		Long: `Search for the settings of a job file that give the best model. The search
section of the file names the fields to try:

  search:
    trials: 30
    metric: accuracy
    fields:
      optimizer.adam.lr: {from: 0.0001, to: 0.1, scale: log}
      model[0].dense: {from: 32, to: 512}
      model[2].dropout: [0, 0.2, 0.4]

Each trial is a training with other values; bad ones stop early. At the end the
best job file is written, ready to train. Run the same command again to go on after
an interruption, or with more --trials.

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
	f.IntVar(&t.parallel, "parallel", 0, "number of trials at a time (default: the number of workers)")
	f.BoolVar(&t.rate, "lr", false, "search for the learning rate alone")
	f.StringVar(&t.study, "study", "", "file that keeps the trials (default: the job file's name.study.json)")
	f.StringVarP(&t.out, "out", "o", "", "job file to write (default: the job file's name.best.yaml)")
	t.runs.addFlag(f)
	addJSON(cmd, &t.asJSON)
	return cmd
}

// prepare reads the job file and the search, and completes the settings.
func (t *tuning) prepare(ctx context.Context) (err error) {
	if t.spec, _, err = t.file.read(ctx); err != nil {
		return err
	}
	if t.text, err = os.ReadFile(t.file.path); err != nil {
		return usageError{err}
	}
	if t.cluster.Workers < 1 {
		return usageError{fmt.Errorf("--workers %d: a search needs at least one", t.cluster.Workers)}
	}
	if t.parallel = cmp.Or(t.parallel, t.cluster.Workers); t.parallel < 1 {
		return usageError{fmt.Errorf("--parallel %d: expected at least 1", t.parallel)}
	}
	base := strings.TrimSuffix(t.file.path, filepath.Ext(t.file.path))
	t.study, t.out = cmp.Or(t.study, base+".study.json"), cmp.Or(t.out, base+".best.yaml")
	text := t.text
	if t.search != "" {
		if text, err = os.ReadFile(t.search); err != nil {
			return usageError{err}
		}
	}
	if t.rate {
		text = []byte(rateSearch(t.spec.Net.Optimizer.Kind))
		t.file.overrides = append(t.file.overrides, fmt.Sprintf("steps=%d", rateSteps))
		t.study = ""
	}
	t.plan, err = tune.Parse(text, t.trials, t.method)
	if errors.Is(err, tune.ErrNoSearch) {
		return usageError{hint{fmt.Errorf("%s has no search section", cmp.Or(t.search, t.file.path)), "`lockstep tune --help` shows one"}}
	}
	if err != nil {
		return usageError{err}
	}
	if err := t.checkMetric(); err != nil {
		return err
	}
	settings := append([]string{}, t.file.overrides...)
	for _, f := range t.plan.Fields {
		settings = append(settings, f.Middle())
	}
	if _, err := t.file.reader.Decode(t.file.path, t.text, settings); err != nil {
		return usageError{fmt.Errorf("search.fields: %w", err)}
	}
	return nil
}

// checkMetric refuses a metric that no epoch reports.
func (t *tuning) checkMetric() error {
	names := append([]string{"loss"}, t.spec.Net.MetricNames()...)
	if slices.Contains(names, t.plan.Metric) {
		return nil
	}
	return usageError{fmt.Errorf("search.metric is %q; expected one of %s, which the job measures", t.plan.Metric, strings.Join(names, ", "))}
}

// run searches and writes the best job file.
func (t *tuning) run(ctx context.Context, stdout, stderr io.Writer) error {
	if err := t.prepare(ctx); err != nil {
		return err
	}
	show := stdout
	if t.asJSON {
		show = stderr
	}
	t.cluster.Coordinators = 1
	var trials []tune.Trial
	err := withCluster(ctx, t.cluster, stderr, func(ctx context.Context, c *client.Client, _ *localcluster.Cluster) (err error) {
		defer t.runs.show(ctx, stderr)()
		s := tune.Study{Search: t.plan, Epochs: t.spec.Epochs, Parallel: t.parallel, File: t.study,
			Run: func(ctx context.Context, trial tune.Trial, epoch func(float64)) (string, error) {
				return t.train(ctx, c, trial, epoch, stderr)
			},
			Changed: func(trial tune.Trial) {
				if trial.Done {
					fmt.Fprintln(show, t.line(trial))
				}
			},
		}
		trials, err = s.Do(ctx, t.spec.Canonical())
		return err
	})
	if err != nil {
		if t.study != "" && ctx.Err() != nil {
			fmt.Fprintf(stderr, "%s keeps the trials that have ended; the same command goes on with the search\n", t.study)
		}
		return err
	}
	return t.conclude(trials, stdout)
}

// train runs one trial as a job of the cluster.
func (t *tuning) train(ctx context.Context, c *client.Client, trial tune.Trial, epoch func(float64), warn io.Writer) (string, error) {
	settings := slices.Concat(t.file.settings(), trial.Settings)
	root, err := t.file.root()
	if err != nil {
		return "", err
	}
	each := max(t.cluster.Workers/t.parallel, 1)
	answer, err := c.Submit(ctx, &pb.SubmitRequest{JobYaml: t.text, FileName: t.file.path, DataRoot: root,
		Overrides: append(settings, "workers.min=1", fmt.Sprintf("workers.max=%d", min(each, t.spec.Lanes)))})
	if err != nil {
		return "", err
	}
	id := answer.GetJobId()
	k := t.runs.keep(t.spec.Name, t.file.path, settings, warn)
	var last *pb.Job
	told := 0
	err = c.Watch(ctx, id, func(r *pb.WatchResponse) error {
		if r.GetJob() != nil {
			last = r.GetJob()
		}
		k.update(last, r.GetPoints())
		for _, e := range runs.Since(last.GetHistory(), told) {
			epoch(t.figure(e))
			told = int(e.GetEpoch()) + 1
		}
		return nil
	})
	if ctx.Err() != nil { // the trial stops, or the whole search
		late, done := context.WithTimeout(context.WithoutCancel(ctx), answerTimeout)
		defer done()
		if j, err := c.Cancel(late, id); err == nil {
			last = j
		}
	}
	k.end(context.WithoutCancel(ctx), c, last, "")
	if err != nil {
		return id, err
	}
	return id, outcome(last)
}

// figure returns what an epoch reached; lower is better.
func (t *tuning) figure(e *pb.EpochResult) float64 {
	loss, metrics := e.GetTrainLoss(), e.GetTrainMetrics()
	if e.TestLoss != nil {
		loss, metrics = e.GetTestLoss(), e.GetTestMetrics()
	}
	if e.ValidationLoss != nil {
		loss, metrics = e.GetValidationLoss(), e.GetValidationMetrics()
	}
	switch v, ok := metrics[t.plan.Metric]; {
	case t.plan.Metric == "loss":
		return loss
	case !ok:
		return math.NaN()
	case nn.HigherIsBetter(t.plan.Metric):
		return -v
	default:
		return v
	}
}

// shown returns a result as the job reports it.
func (t *tuning) shown(v float64) float64 {
	if nn.HigherIsBetter(t.plan.Metric) {
		return -v
	}
	return v
}

// line describes a trial.
func (t *tuning) line(trial tune.Trial) string {
	text := fmt.Sprintf("trial %d/%d  %s  ", trial.Number+1, t.plan.Trials, strings.Join(trial.Settings, " "))
	switch {
	case trial.Error != "":
		first, _, _ := strings.Cut(trial.Error, "\n")
		return text + "failed: " + first
	case trial.Stopped > 0:
		return text + fmt.Sprintf("%s %s  stopped after epoch %d", t.plan.Metric, number(t.shown(trial.Value())), trial.Stopped)
	}
	return text + t.plan.Metric + " " + number(t.shown(trial.Value()))
}

// tuned is the output of tune --json.
type tuned struct {
	Metric     string            `json:"metric"`
	Best       *tune.Trial       `json:"best"`
	Result     jobjson.Number    `json:"result"`
	Job        string            `json:"job,omitempty"` // the file that was written
	Importance []tune.Importance `json:"importance"`
	Trials     []tune.Trial      `json:"trials"`
}

// noneEnded says why a search has no result.
func noneEnded(trials []tune.Trial) error {
	for _, trial := range trials {
		if trial.Error != "" {
			return fmt.Errorf("no trial came to its end; trial %d: %s", trial.Number+1, trial.Error)
		}
	}
	return hint{errors.New("no trial came to its end with a result"), "`lockstep runs` shows what they did"}
}

// conclude writes the best job file and says what mattered.
func (t *tuning) conclude(trials []tune.Trial, out io.Writer) error {
	best := tune.Best(trials)
	if best == nil {
		return noneEnded(trials)
	}
	spec, err := t.file.reader.Decode(t.file.path, t.text, append(append([]string{}, t.file.overrides...), best.Settings...))
	if err != nil {
		return err
	}
	result := tuned{Metric: t.plan.Metric, Best: best, Result: jobjson.Number(t.shown(best.Value())), Importance: t.plan.Importances(trials, t.plan.Seed), Trials: trials}
	if !t.rate {
		result.Job = t.out
		if err := replaceFile(t.out, func(w io.Writer) error {
			_, err := w.Write(spec.Canonical())
			return err
		}); err != nil {
			return err
		}
	}
	if t.asJSON {
		return jsonLine(out, result)
	}
	fmt.Fprintf(out, "\nbest: %s  %s\n", strings.Join(best.Settings, " "), t.plan.Metric+" "+number(t.shown(best.Value())))
	if len(result.Importance) > 1 {
		rows := [][]string{{"\nWHAT MATTERED", "", ""}}
		for _, i := range result.Importance {
			rows = append(rows, []string{i.Field, strings.Repeat("█", int(math.Round(30*i.Share))), fmt.Sprintf("%.0f %%", 100*i.Share)})
		}
		if err := table(out, rows); err != nil {
			return err
		}
	}
	if result.Job != "" {
		fmt.Fprintf(out, "\n%s has these settings: lockstep train %s%s\n", t.out, t.out, t.rootFlag())
	}
	return nil
}

// rootFlag returns the flag that the written job file needs to find the data; empty if it lies
// beside the job file that was searched.
func (t *tuning) rootFlag() string {
	if t.file.dataRoot == "" && filepath.Dir(t.out) == filepath.Dir(t.file.path) {
		return ""
	}
	if remote.Is(t.file.dataRoot) {
		return " --data-root " + t.file.dataRoot
	}
	root, err := t.file.root()
	if err != nil {
		return ""
	}
	return " --data-root " + root
}

// rateSteps is the length of a training that tries a learning rate.
const rateSteps = 100

// rateSearch returns the search of --lr: powers of ten and their roots.
func rateSearch(optimizer string) string {
	return fmt.Sprintf("search: {method: grid, halving: false, fields: {optimizer.%s.lr: [0.00001, 0.00003, 0.0001, 0.0003, 0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1]}}", optimizer)
}
