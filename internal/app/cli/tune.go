package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/app/config"
	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/format/yamltext"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// tuning is a hyperparameter search: on a running cluster, or on a local one of its own.
type tuning struct {
	file     jobFile
	search   string // file with the search section; "" is the job file
	out      string
	trials   int
	method   string
	parallel int
	rate     bool
	asJSON   bool

	// For a local search.
	cluster   localcluster.Config
	runs      runsFolder
	studyFile string
	study     *tune.Study

	// For a search on a running cluster.
	session session
	send    upload
	detach  bool
	attach  string // id of the search

	job       search.Job
	section   []byte // YAML with the search section
	plan      *tune.Search
	objective tune.Objective
}

const tuneHelp = `Run a hyperparameter search. The search section of the job file names the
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
is written at the end, and training it gives exactly the printed result.

Without --coordinators the trials train on this machine. Run the same command
again to resume after an interruption, or with more --trials.

With --coordinators the cluster runs the search, and continues when this command
ends. --attach follows it again. The commands cancel, delete and download take
the id of a search, and lockstep searches lists all.

--lr searches for the learning rate alone, in short trainings, without a search
section.`

func newTune(r job.Reader) *cobra.Command {
	t := tuning{file: jobFile{reader: r}}
	cmd := &cobra.Command{
		Use:   "tune FILE",
		Short: "Run a hyperparameter search, and write the best job file",
		Long:  tuneHelp,
		Example: "  lockstep tune job.yaml --workers 4\n  lockstep tune job.yaml --trials 60 --method random\n  lockstep tune job.yaml --lr\n" +
			"  lockstep tune job.yaml -c 10.0.0.1:7400 --detach\n  lockstep tune --attach digits-search-7 -c 10.0.0.1:7400",
		Args: func(cmd *cobra.Command, args []string) error {
			if t.attach == "" {
				return cobra.ExactArgs(1)(cmd, args)
			}
			if len(args) > 0 {
				return errors.New("--attach takes no job file: the cluster has it")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				t.file.path = args[0]
			}
			return t.run(cmd)
		},
	}
	f := cmd.Flags()
	t.file.addFlags(f)
	f.IntVarP(&t.cluster.Workers, "workers", "n", 2, "number of workers to start on this machine")
	f.IntVar(&t.cluster.Threads, "threads", 0, "threads per worker (default: all cores, divided among the workers)")
	f.StringVar(&t.search, "search", "", "file with the search section (default: the job file)")
	f.IntVar(&t.trials, "trials", 0, "number of trials, instead of search.trials")
	f.StringVar(&t.method, "method", "", "bayes, random or grid, instead of search.method")
	f.IntVar(&t.parallel, "parallel", 0, fmt.Sprintf("maximum number of trials at a time (default: %d for bayes, whose trials depend on it; otherwise one per worker)", tune.DefaultParallel))
	f.BoolVar(&t.rate, "lr", false, "search for the learning rate alone")
	f.StringVar(&t.studyFile, "study", "", "file that stores the trials of a local search (default: the job file's name.study.json)")
	f.StringVarP(&t.out, "out", "o", "", "job file to write (default: the job file's name.best.yaml)")
	t.runs.addFlag(f)
	t.session.addFlags(f)
	at := f.Lookup("coordinators")
	at.DefValue, at.Usage = "", "run the search on the cluster whose coordinators have these addresses, host:port"
	t.send.addFlag(f)
	f.BoolVarP(&t.detach, "detach", "d", false, "print the id of the search on the cluster, and do not follow it")
	f.StringVar(&t.attach, "attach", "", "follow the search on the cluster that has this id")
	addJSON(cmd, &t.asJSON)
	return cmd
}

// run searches where the flags say.
func (t *tuning) run(cmd *cobra.Command) error {
	ctx, stdout, stderr := cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr()
	switch flags := cmd.Flags(); {
	case t.file.path == "":
		return t.session.follow(ctx, func(ctx context.Context, c *client.Client) error { return t.attachTo(ctx, c, stdout, stderr) })
	case t.onCluster(flags):
		for _, name := range localFlags(flags) {
			fmt.Fprintf(stderr, "lockstep: warning: --%s has no effect on a cluster; without --coordinators it searches on this machine\n", name)
		}
		return t.runOnCluster(ctx, stdout, stderr)
	case t.detach && config.OnCommandLine(flags, "detach"):
		return usageError{errors.New("--detach needs a cluster that continues the search: give --coordinators")}
	}
	return t.runLocally(ctx, stdout, stderr)
}

// onCluster reports whether the flags ask for a search on a running cluster. Coordinators from the
// environment or a file do not count if the command line has a flag of local searches.
func (t *tuning) onCluster(flags *pflag.FlagSet) bool {
	addresses := strings.Join(t.session.coordinators, ",")
	_, notCount := strconv.Atoi(addresses) // for train and up, LOCKSTEP_COORDINATORS may be a number
	if !flags.Changed("coordinators") || addresses == "" || notCount == nil {
		return false
	}
	return config.OnCommandLine(flags, "coordinators") || len(localFlags(flags)) == 0
}

// localFlags returns the flags of the command line that only a local search uses.
func localFlags(flags *pflag.FlagSet) []string {
	return slices.DeleteFunc([]string{"workers", "threads", "study"}, func(name string) bool { return !config.OnCommandLine(flags, name) })
}

// prepare reads the job file and the search, and completes the settings. It returns the job with
// the request that submits it.
func (t *tuning) prepare(ctx context.Context) (spec *job.Spec, request *pb.SubmitRequest, err error) {
	if t.parallel < 0 {
		return nil, nil, usageError{fmt.Errorf("--parallel %d: expected at least 1", t.parallel)}
	}
	if spec, request, err = t.file.read(ctx); err != nil {
		return nil, nil, err
	}
	t.job = search.Job{Reader: t.file.reader, File: t.file.path, Resolved: spec}
	if t.job.Text, err = os.ReadFile(t.file.path); err != nil {
		return nil, nil, usageError{err}
	}
	if t.file.permit == nil || t.rate && spec.Data.Name == "" { // a cluster resolves the job itself, and may be the only one with the data
		if t.job.Resolved, err = resolve(ctx, spec, request.GetDataRoot(), os.Stderr); err != nil {
			return nil, nil, err
		}
	}
	base := strings.TrimSuffix(t.file.path, filepath.Ext(t.file.path))
	t.studyFile, t.out = cmp.Or(t.studyFile, base+".study.json"), cmp.Or(t.out, base+".best.yaml")
	if t.section = t.job.Text; t.search != "" {
		if t.section, err = os.ReadFile(t.search); err != nil {
			return nil, nil, usageError{err}
		}
	}
	if t.rate {
		steps := fmt.Sprintf("steps=%d", rateSteps)
		t.file.overrides, request.Overrides = append(t.file.overrides, steps), append(request.Overrides, steps)
		t.section, t.studyFile, t.out = []byte(rateSearch(t.job.Resolved.Net.Optimizer.Kind)), "", ""
	} else if err := checkOut(t.out); err != nil {
		return nil, nil, err
	}
	t.job.Overrides, t.section = t.file.settings(), yamltext.Clean(t.section)
	t.plan, err = tune.Parse(t.section, t.trials, t.method)
	if errors.Is(err, tune.ErrNoSearch) {
		err = hint{fmt.Errorf("%s has no search section", cmp.Or(t.search, t.file.path)), "`lockstep tune --help` shows one"}
	}
	if err != nil {
		return nil, nil, usageError{err}
	}
	t.objective = t.job.Objective(t.plan)
	return spec, request, nil
}

// warn prints the warnings about the fields of the search, and about its split.
func (t *tuning) warn(stderr io.Writer, warnings []string) {
	if t.objective.Split != "validation" && !t.rate {
		warnings = append(warnings, fmt.Sprintf("trials are ranked on the %s data, which makes the best result optimistic; add data.validation, such as {fraction: 0.2}", t.objective.Split))
	}
	for _, warning := range warnings {
		fmt.Fprintln(stderr, "lockstep: warning:", warning)
	}
}

// progress returns where the lines of finished trials go.
func (t *tuning) progress(stdout, stderr io.Writer) io.Writer {
	if t.asJSON {
		return stderr
	}
	return stdout
}

// otherFiles returns the jobs of those choices of the search that read other files than the job.
func (t *tuning) otherFiles() (specs []*job.Spec) {
	base, err := t.job.Trial(nil)
	if err != nil {
		return nil
	}
	for _, f := range t.plan.Fields {
		for _, choice := range f.Choices() {
			spec, err := t.job.Trial([]string{choice})
			if err == nil && (spec.Start.Weights != base.Start.Weights || !maps.Equal(maps.Collect(spec.Data.Fields()), maps.Collect(base.Data.Fields()))) {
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
