package cli

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/config"
	"github.com/lockstep-ml/lockstep/internal/app/daemon"
	"github.com/lockstep-ml/lockstep/internal/app/wrap"
	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
)

const about = `lockstep is a deterministic, data-parallel training cluster for neural networks.
Results are reproducible: the same job file and data give a bit-identical model
on one worker or on eight, even if workers are killed or join late and
coordinators are lost.

  coordinator  manages the jobs and assigns them to workers; run one, or three
               so that one may fail
  worker       trains; run one on each machine
  job file     describes the network, its data and its training; see
               docs/job-spec.md

New here? This starts a cluster on this machine and trains a network that reads
handwritten digits, in less than a minute:

  lockstep demo

Then train on your own table with ` + "`lockstep train table.csv --target COLUMN`" + `,
or a job file with ` + "`lockstep train job.yaml --workers 2`" + `.
Every flag can also be set by an environment variable (LOCKSTEP_DATA_ROOT for
--data-root), or in the YAML file that --config names.`

// Groups of commands in the help.
const (
	groupStart   = "start"
	groupCluster = "cluster"
	groupJobs    = "jobs"
	groupModels  = "models"
	groupMachine = "machine"
)

func (p Program) root() *cobra.Command {
	cobra.EnableCommandSorting = false // help lists commands in the order below, for newcomers
	root := &cobra.Command{
		Use:           "lockstep",
		Short:         "Train neural networks on several machines, with bit-identical results",
		Long:          about,
		Version:       buildinfo.Version(),
		SilenceErrors: true, // Main reports them
		SilenceUsage:  true,
		Args:          cobra.NoArgs,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return usage(cmd, err) })
	root.SetVersionTemplate("lockstep {{.Version}}\n")
	root.AddGroup(
		&cobra.Group{ID: groupStart, Title: "All in one command:"},
		&cobra.Group{ID: groupCluster, Title: "Clusters:"},
		&cobra.Group{ID: groupJobs, Title: "Jobs on a running cluster:"},
		&cobra.Group{ID: groupModels, Title: "Job files and models:"},
		&cobra.Group{ID: groupMachine, Title: "This machine and this program:"},
	)
	add := func(group string, commands ...*cobra.Command) {
		for _, c := range commands {
			c.GroupID = group
			checkArgs(c)
			root.AddCommand(c)
		}
	}
	add(groupStart, newDemo(p.reader()), newExample(), newTrain(p.reader()), newCV(p.reader()), newTune(p.reader()), newRuns(), newUI())
	add(groupCluster, newUp(), newNodes(), newWorkers(), newCluster(), newCerts())
	add(groupJobs, newSubmit(p.reader()), newJobs(), newSearches(), newWatch(p.reader()), newLogs(), newCancel(), newResume(), newDelete(), newDownload(), newTrace())
	add(groupModels, newInit(p.reader()), newValidate(p.reader()), newData(p.reader()), newEval(p.reader()), newPredict(p.reader()), newExplain(p.reader()), newSample(p.reader()), newGenerate(p.reader()), newServe(p.reader()), newVerify(p.reader()), newExport(p.reader()), newImport(), newLayers(p.reader()), newSchema(p.reader()))
	add(groupMachine, newBench(), newVersion())
	root.SetCompletionCommandGroupID(groupMachine)
	root.SetHelpCommandGroupID(groupMachine)
	// A cluster on this machine runs this binary again, with these commands.
	root.AddCommand(hide(daemon.Coordinator(p.Kinds)), hide(daemon.Worker(p.Kinds)), newHealth())
	config.Bind(root, os.LookupEnv)
	wrap.Help(root)
	bound := root.PersistentPreRunE
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		if err := bound(cmd, args); err != nil {
			return usageError{err}
		}
		return nil
	}
	return root
}

func hide(cmd *cobra.Command) *cobra.Command {
	cmd.Hidden = true
	return cmd
}

// checkArgs makes a wrong number of arguments a usage error, for cmd and its subcommands.
func checkArgs(cmd *cobra.Command) {
	if check := cmd.Args; check != nil {
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			if err := check(cmd, args); err != nil {
				return usage(cmd, err)
			}
			return nil
		}
	}
	for _, c := range cmd.Commands() {
		checkArgs(c)
	}
}

// usage marks err as an error in the command line, and points to the command's help.
func usage(cmd *cobra.Command, err error) error {
	return usageError{hint{err, "`" + cmd.CommandPath() + " --help` explains the command"}}
}

// hint is an error with a line that says what to do.
type hint struct {
	error
	todo string
}

func (e hint) Error() string { return e.error.Error() + "\n  " + e.todo }
func (e hint) Unwrap() error { return e.error }
