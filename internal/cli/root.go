package cli

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/cli/benchcmd"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/cli/clustercmd"
	"github.com/lockstep-ml/lockstep/internal/cli/datacmd"
	"github.com/lockstep-ml/lockstep/internal/cli/modelcmd"
	"github.com/lockstep-ml/lockstep/internal/cli/runscmd"
	"github.com/lockstep-ml/lockstep/internal/cli/traincmd"
	"github.com/lockstep-ml/lockstep/internal/format/selftest"
	"github.com/lockstep-ml/lockstep/internal/node/daemon"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

const about = `lockstep trains and fine-tunes neural networks on one CPU machine or on many.
Training is deterministic: the same job file and data give a bit-identical model
on one worker or on eight, even if workers are killed or join late and
coordinators are lost.

  coordinator  manages the jobs and assigns them to workers; run one, or three
               so that one may fail
  worker       trains; run one on each machine
  job file     describes the network, its data and its training; see
               docs/train/job-files.md

New here? This starts a cluster on this machine and trains a network that reads
handwritten digits, in less than a minute:

  lockstep demo

Then train on a table, fine-tune a model from Hugging Face, or run a job file:

  lockstep train table.csv --target COLUMN
  lockstep train chats.jsonl --model hf://HuggingFaceTB/SmolLM2-135M-Instruct
  lockstep train job.yaml --workers 2

To train a PyTorch module, call lockstep.torch.fit in Python. To train on several
machines, put ` + "`lockstep run --`" + ` before any of these commands; its help says how.

Every flag can also be set by an environment variable (LOCKSTEP_DATA_ROOT for
--data-root), or in the YAML file that --config names.`

// These are the ids of the groups under which the help lists the commands.
const (
	groupStart   = "start"
	groupCluster = "cluster"
	groupJobs    = "jobs"
	groupModels  = "models"
	groupMachine = "machine"
)

// Commands returns the root command of a program without custom layers, so that other packages can inspect the commands
// and their flags.
func Commands() *cobra.Command { return Program{}.root() }

func (p Program) root() *cobra.Command {
	root := &cobra.Command{
		Use:           "lockstep",
		Short:         "Train neural networks on several machines, with bit-identical results",
		Long:          about,
		Version:       buildinfo.Version(),
		SilenceErrors: true, // Main prints errors itself.
		SilenceUsage:  true,
		Args:          cobra.NoArgs,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return cliflag.Usage(cmd, err) })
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
	add(groupStart, traincmd.NewDemo(p.reader()), traincmd.NewExample(), traincmd.NewTrain(p.reader()), traincmd.NewCV(p.reader()), traincmd.NewTune(p.reader()), clustercmd.NewRun(p.reader()), runscmd.NewRuns(), runscmd.NewUI(p.reader()))
	add(groupCluster, clustercmd.NewUp(p.reader()), daemon.Join(p.Kinds), clustercmd.NewToken(), clustercmd.NewWhoami(), clustercmd.NewLeave(), clustercmd.NewNodes(), clustercmd.NewWorkers(), clustercmd.NewCluster(), clustercmd.NewCerts())
	root.AddCommand(node(daemon.Coordinator(p.Kinds)), node(daemon.Worker(p.Kinds)))
	add(groupJobs, traincmd.NewSubmit(p.reader()), clustercmd.NewJobs(), clustercmd.NewSearches(), clustercmd.NewWatch(p.reader()), clustercmd.NewLogs(), clustercmd.NewCancel(), clustercmd.NewResume(), clustercmd.NewDelete(), clustercmd.NewDownload(), clustercmd.NewTrace())
	add(groupModels, datacmd.NewInit(p.reader()), datacmd.NewValidate(p.reader()), datacmd.NewData(p.reader()), modelcmd.NewEval(p.reader()), modelcmd.NewPredict(p.reader()), modelcmd.NewExplain(p.reader()), modelcmd.NewSample(p.reader()), modelcmd.NewGenerate(p.reader()), modelcmd.NewServe(p.reader()), traincmd.NewVerify(p.reader()), modelcmd.NewExport(p.reader()), modelcmd.NewImport(), datacmd.NewLayers(p.reader()), datacmd.NewSchema(p.reader()))
	add(groupMachine, benchcmd.NewBench(p.reader()), newVersion(selftest.Run))
	root.SetCompletionCommandGroupID(groupMachine)
	root.SetHelpCommandGroupID(groupMachine)
	root.AddCommand(clustercmd.NewHealth(), traincmd.NewFitInfo(p.reader()), traincmd.NewFitJobs(p.reader()))
	config.Bind(root, os.LookupEnv)
	setHelp(root)
	bound := root.PersistentPreRunE
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		if err := bound(cmd, args); err != nil {
			return usererr.Usage(err)
		}
		cmd.SetOut(display.Spelling(cmd.OutOrStdout(), wayOf(cmd)))
		cmd.SetErr(display.Spelling(cmd.ErrOrStderr(), wayOf(cmd)))
		cmd.SetContext(outfile.WithFlags(cmd.Context(), cmd.Flags()))
		return nil
	}
	return root
}

// node prepares the coordinator or worker command for use as a subcommand of lockstep. `lockstep up` and `lockstep
// train` start their local clusters by running these subcommands as child processes.
func node(cmd *cobra.Command) *cobra.Command {
	cmd.GroupID = groupCluster
	return daemon.CompleteAddresses(cmd)
}

// checkArgs makes a wrong number of arguments a usage error, for cmd and its subcommands.
func checkArgs(cmd *cobra.Command) {
	if check := cmd.Args; check != nil {
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			if err := check(cmd, args); err != nil {
				return cliflag.Usage(cmd, err)
			}
			return nil
		}
	}
	for _, c := range cmd.Commands() {
		checkArgs(c)
	}
}
