package traincmd

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/cli/runscmd"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/internal/workflow/tuning"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// tuneCommand holds the flags of `lockstep tune`, which runs a hyperparameter search.
type tuneCommand struct {
	tuning.Tuning
	attach string // attach is the id of an existing search to follow.
	asJSON bool
}

const tuneHelp = `Run a hyperparameter search. The search section of the job file names the
fields to try:

  search:
    trials: 30
    metric: accuracy
    fields:
      lr: {from: 0.0001, to: 0.1, scale: log}
      model[0].dense: {from: 32, to: 512}
      model[2].dropout: [0, 0.2, 0.4]

A range between two integers gives only integers, and step allows only evenly
spaced values. No combination is trained twice, so a search may end early.

The job is first trained as it is, as the baseline. Each trial then trains it
with other values. After 1/27, 1/9 and 1/3 of its epochs, a trial is stopped
unless it is in the best third so far; halving: false turns that off. Trials are
ranked by their final model, which with early_stop is the restored one. A trial
that was stopped, has failed or has an undefined metric cannot win. The best job
file is written at the end, and training it gives exactly the printed result.

A warning is printed if a field may change what is evaluated, as data.validation
does, or if the job starts from a model that may have trained on that data.

Without --coordinators the trials train on this machine. Run the same command
again to resume after an interruption, or with more --trials. If a new release
computes differently, it trains the best trial again to confirm its result.

With --coordinators the cluster runs the search, and continues when this command
ends. --attach follows it again. The commands cancel, delete and download take
the id of a search, and lockstep searches lists all. LOCKSTEP_COORDINATORS also
selects a cluster, unless you pass --workers, --threads, --study or
--coordinators= with an empty value.

--lr searches for the learning rate alone, in short trainings, without a search
section. It prints the best rate, and writes no job file.

With --json, one object is printed, with the fields best, baseline and trials.
Each trial has a name, its settings, and the value of the metric. Its fields
result and results hold the score that the search minimizes, in which a metric
such as accuracy is negated. Its number counts from 0, and is -1 for the baseline.`

// NewTune returns the `lockstep tune` command.
func NewTune(r job.Reader) *cobra.Command {
	t := tuneCommand{Tuning: tuning.Tuning{File: jobfile.File{Reader: r}, On: runner.Target{Reader: r, Local: localcluster.Config{Coordinators: 1}}}}
	cmd := &cobra.Command{
		Use:   "tune FILE",
		Short: "Run a hyperparameter search, and write the best job file",
		Long:  tuneHelp,
		Example: "  lockstep tune job.yaml --workers 4\n  lockstep tune job.yaml --trials 60 --method random\n  lockstep tune job.yaml --lr\n" +
			"  lockstep tune job.yaml -c 10.0.0.1:7400 --detach\n  lockstep tune --attach digits-search-7 -c 10.0.0.1:7400",
		Args: func(cmd *cobra.Command, args []string) error {
			if t.attach == "" {
				return cliflag.OneFile(cmd, args)
			}
			if len(args) > 0 {
				return errors.New("--attach takes no job file, because it follows a search that was already submitted; leave out the job file")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				t.File.Path = args[0]
			}
			return t.execute(cmd)
		},
	}
	f := cmd.Flags()
	cliflag.JobFile(&t.File, f)
	f.IntVarP(&t.On.Local.Workers, "workers", "n", tuning.DefaultWorkers, "number of workers to start on this machine")
	f.IntVar(&t.On.Local.Threads, "threads", 0, "threads per worker (default: all cores, divided among the workers)")
	f.StringVar(&t.Search, "search", "", "file with the search section (default: the job file)")
	f.IntVar(&t.Trials, "trials", 0, "number of trials, instead of search.trials")
	f.StringVar(&t.Method, "method", "", "bayes, random or grid, instead of search.method")
	f.IntVar(&t.Parallel, "parallel", 0, fmt.Sprintf("maximum number of trials at a time (default: %d for bayes, whose trials depend on it; otherwise one per worker)", search.DefaultParallel))
	f.BoolVar(&t.Rate, "lr", false, "search for the learning rate alone")
	cliflag.Training(&t.File, cmd)
	f.StringVar(&t.StudyFile, "study", "", "file that stores the trials of a local search (default: the job file's name.study.json)")
	f.StringVarP(&t.Out, "out", "o", "", "job file to write (default: the job file's name.best.yaml)")
	cliflag.Runs(&t.Runs, f)
	cliflag.FollowingSession(&t.On.Session, f)
	at := f.Lookup("coordinators")
	at.DefValue, at.Usage = "", "run the search on the cluster whose coordinators have these addresses, host:port"
	cliflag.Upload(&t.On.Send, f)
	f.BoolVarP(&t.Detach, "detach", "d", false, "print the id of the search on the cluster, and do not follow it")
	f.StringVar(&t.attach, "attach", "", "follow the search on the cluster that has this id")
	cliflag.JSON(cmd, &t.asJSON)
	return cmd
}

// execute runs the hyperparameter search on this machine or on a cluster, depending on the flags, and prints the
// result.
func (t *tuneCommand) execute(cmd *cobra.Command) error {
	flags, stdout, stderr := cmd.Flags(), cmd.OutOrStdout(), cmd.ErrOrStderr()
	show := stdout
	if t.asJSON {
		show = stderr
	}
	t.On.Remote, t.On.Log, t.On.Started = t.File.Path == "" || t.onCluster(flags), stderr, runscmd.ServeWhileTraining(t.Runs, stderr)
	if err := useLaunch(cmd, &t.On); err != nil {
		return err
	}
	t.Finished = func(trial search.Trial) { fmt.Fprintln(show, display.OneLine(t.line(trial))) }
	switch {
	case t.File.Path == "":
		r, err := t.AttachTo(cmd.Context(), t.attach)
		return t.print(stdout, r, err)
	case jobfile.IsTable(t.File.Path):
		return usererr.Usage(usererr.Hint(fmt.Errorf("tune needs a job file, but %s is a data file", t.File.Path),
			"`lockstep init` writes the job file; it takes the same data and flags as train"))
	case t.On.Remote && t.On.Launch == nil:
		for _, name := range localFlags(flags) {
			display.Warn(stderr, fmt.Sprintf("lockstep: warning: --%s has no effect when the search runs on a cluster; leave out --coordinators to search on this machine", name))
		}
	case t.Detach && config.OnCommandLine(flags, "detach"):
		return usererr.Usage(errors.New("--detach only works when the search runs on a cluster; give the cluster's address with --coordinators"))
	}
	for _, name := range []string{"out", "study"} {
		if t.Rate && config.OnCommandLine(flags, name) {
			display.Warn(stderr, fmt.Sprintf("lockstep: warning: --%s has no effect with --lr, which prints the best learning rate and writes no file", name))
		}
	}

	base := strings.TrimSuffix(t.File.Path, filepath.Ext(t.File.Path))
	t.DefaultStudy = t.StudyFile == ""
	t.StudyFile = cmp.Or(t.StudyFile, base+".study.json")
	if t.Out == "" {
		t.Out, t.Origin = base+".best.yaml", &outfile.Origin{Source: t.File.Path}
	}
	r, err := t.Run(cmd.Context())
	return t.print(stdout, r, err)
}

// onCluster reports whether the hyperparameter search should run on an existing cluster instead of this machine. If the
// command line has a flag that only local searches use, coordinator addresses from the environment or a configuration
// file are ignored.
func (t *tuneCommand) onCluster(flags *pflag.FlagSet) bool {
	addresses := strings.Join(t.On.Session.Coordinators, ",")
	// For `lockstep train` and `lockstep up`, LOCKSTEP_COORDINATORS may be a number of coordinators. Such a value is
	// not the address of a cluster.
	_, notCount := strconv.Atoi(addresses)
	if !flags.Changed("coordinators") || addresses == "" || notCount == nil {
		return false
	}
	return config.OnCommandLine(flags, "coordinators") || len(localFlags(flags)) == 0
}

// localFlags returns the flags on the command line that apply only to a search on this machine.
func localFlags(flags *pflag.FlagSet) []string {
	return slices.DeleteFunc([]string{"workers", "threads", "study"}, func(name string) bool { return !config.OnCommandLine(flags, name) })
}
