// Package cliflag defines the flags that several commands share, so that each has the same name and help text
// everywhere. These flags override fields of a job file, connect to a running cluster, or set the size of a temporary
// cluster.
package cliflag

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/shortname"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/history/runlog"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// JSON adds the flag --json to a command.
func JSON(cmd *cobra.Command, asJSON *bool) {
	cmd.Flags().BoolVar(asJSON, "json", false, "print JSON")
}

// JobFile adds the flags --set and --data-root, which override parts of a job file.
func JobFile(f *jobfile.File, flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.Overrides, "set", nil, "replace a field of the job file: --set seed=1 --set lr=0.01")
	flags.StringVar(&f.DataRoot, "data-root", "",
		"directory for relative data paths, on the cluster or on this machine, or a URL: https://… or s3://… (default: the job file's)")
}

// AutoHelp is appended to the help of the commands that accept a data file in place of a job file. It explains how the
// job is then derived from the data.
const AutoHelp = `

FILE may also be a table with --target, --anomalies, or --user and --item, or a folder
with one subfolder of images or texts per class, or with splits such as train and test.
Column types, splits, the model and its training are then chosen from the data.
--model fine-tunes an encoder on them, or a language model on chats or text.
` + "`lockstep init`" + ` writes that job as a file.`

// scale adds --machines and its related flags. They are shorthands for using --set on the job's scale field, which
// describes the machines for which the job is planned.
func scale(flags *pflag.FlagSet) {
	cleared := false
	set := func(field, value string) error {
		all := flags.Lookup("set").Value
		if err := all.Set("scale." + field + "=" + value); err != nil || cleared {
			return err
		}

		// scale.planned holds the result of planning the job for its machines. Clear it, so that a job that already has
		// a plan is planned again. Do so only once, because `lockstep jobs` lists every override.
		cleared = true
		return all.Set("scale.planned=null")
	}
	add := func(name, field, usage string) {
		flags.Func(name, usage, func(value string) error {
			if _, err := strconv.ParseFloat(value, 64); err == nil && field != "machines" {
				return errors.New("the number needs a unit, as in --network 100Mbit or --network-latency 50ms")
			}
			return set(field, value)
		})
	}
	adjustable := strings.Join(job.AdjustableSettings(), ", ")
	flags.BoolFunc("adjust", "with --machines: let the plan change these settings even if the job names them: "+adjustable, func(value string) error {
		if on, err := strconv.ParseBool(value); !on {
			return err
		}
		return set("adjust", "["+adjustable+"]")
	})
	add("machines", "machines", "plan the job for this number of machines, or for \"all\" of a running cluster: choose the batch, lanes and communication that finish soonest")
	add("network", "network", "with --machines: the rate of their links, such as 100Mbit (default: 1Gbit)")
	add("network-latency", "latency", "with --machines: the one-way delay of their links, such as 50ms (default: 0.2ms)")
}

// AutoJob adds the flags that derive a job from a table or a folder of images, and the flags that plan it for several
// machines. The command must also call [JobFile], because some of these flags are implemented with --set.
func AutoJob(f *jobfile.File, flags *pflag.FlagSet) {
	scale(flags)
	a := &jobfile.Auto{}
	f.Auto = a
	flags.StringVar(&a.Target, "target", "", "the column of a table to predict, or several with commas")
	flags.BoolVar(&a.Anomalies, "anomalies", false, "train a model that finds unusual rows of a table, without a target")
	flags.StringVar(&a.Test, "test", "", "the test data (default: a fifth of FILE; for a language model a tenth)")
	flags.StringVar(&a.Group, "split-group", "", "keep the rows with the same value in this column in one split")
	flags.StringVar(&a.SplitTime, "split-time", "", "hold out the latest rows by this column of dates or numbers")
	flags.Float64SliceVar(&a.Quantiles, "quantiles", nil, "predict these quantiles of the target, such as 0.1,0.5,0.9")
	flags.Lookup("quantiles").DefValue = ""
	flags.StringVar(&a.Time, "time", "", "the column of time, or several with commas; also orders the rows for --user")
	flags.StringVar(&a.By, "by", "", "the columns that identify each of several series")
	flags.StringVar(&a.Known, "known", "", "the columns that are known in advance")
	flags.IntVar(&a.Horizon, "horizon", 0, "the number of steps ahead")
	flags.StringVar(&a.Period, "period", "", "sum the rows of each hour, day, week, month, quarter, year or step")
	flags.StringVar(&a.Combine, "combine", "", "instead of the sum, a period's count, mean, min, max or last; by column as price=last,visits=sum")
	flags.StringVar(&a.Gaps, "gaps", "", "a period without rows is zero (the default) or missing")
	flags.StringVar(&a.User, "user", "", "the column that identifies the user")
	flags.StringVar(&a.Item, "item", "", "the column that identifies the item")
	flags.StringVar(&a.Rating, "rating", "", "the column of ratings, of which low ones do not count as liked")
	flags.StringVar(&a.TextEncoder, "text-encoder", "", "frozen model for text columns, hf://owner/name or a folder (default: none)")
	flags.StringVar(&a.ImageEncoder, "image-encoder", "", "frozen model for images, hf://owner/name or a folder (default: none)")
	pretrainedModel(a, flags)
}

// pretrainedModel adds the flags that fine-tune a pretrained model.
func pretrainedModel(a *jobfile.Auto, flags *pflag.FlagSet) {
	flags.Func("model", "fine-tune this text encoder, image model or language model: hf://owner/name, a folder or a model file", func(model string) error {
		if _, err := os.Stat(model); err != nil && !strings.ContainsAny(model, `./\`) {
			return errors.New("expected hf://owner/name, a folder or a model file")
		}
		a.Model = model
		return nil
	})
	// Give the flag its own name in the environment and in configuration files, because the bench commands use --model
	// for their reference networks.
	config.Rename(flags.Lookup("model"), "language-model")
	flags.StringVar(&a.Prompt, "prompt-column", "", "for a language model: the column or key of the prompts (default: prompt)")
	flags.StringVar(&a.Answer, "answer-column", "", "for a language model: the column or key of the answers (default: completion)")
}

// Session adds the flags for connecting to a running cluster.
func Session(s *connect.Session, f *pflag.FlagSet) {
	f.StringSliceVarP(&s.Coordinators, "coordinators", "c", []string{fmt.Sprintf("127.0.0.1:%d", connect.BasePort)},
		"addresses of coordinators, host:port; one is enough. \"joined\" is the cluster of lockstep join, which replaces the default")
	s.Joined = &connect.Joined{Addressed: func() bool { return f.Changed("coordinators") }}
	f.StringVar(&s.Security.CA, "tls-ca", "", "certificate of the cluster's authority (ca.pem from lockstep certs)")
	f.StringVar(&s.Security.Cert, "tls-cert", "", "your certificate")
	f.StringVar(&s.Security.Key, "tls-key", "", "private key of your certificate")
	s.Security.AddProxyFlag(f)
}

// FollowingSession is like [Session], but also adds --reconnect-timeout. It is for long-running commands that follow a
// job or download its model.
func FollowingSession(s *connect.Session, f *pflag.FlagSet) {
	Session(s, f)
	f.DurationVar(&s.ReconnectTimeout, "reconnect-timeout", 0, "how long to wait for a cluster that is down, such as 30m (default: no limit, but fail if it is down at the start)")
}

// Upload adds the flag --upload, which controls whether a job's data is sent to the cluster.
func Upload(u *runner.Upload, f *pflag.FlagSet) {
	*u = "auto"
	f.Var(u, "upload", "send the job's data to the cluster: auto if the coordinators do not have identical files, always, or never")
}

// Runs adds the flag --runs, which selects the folder in which training runs are recorded.
func Runs(f *runlog.Folder, flags *pflag.FlagSet) {
	flags.StringVar((*string)(f), "runs", "", "folder in which runs are recorded, or none (default: a folder of this user)")
}

// LocalCluster adds the flags that set the size of a cluster on this machine. The coordinators and workers arguments
// are the default counts.
func LocalCluster(f *pflag.FlagSet, c *localcluster.Config, coordinators, workers int) {
	f.IntVar(&c.Coordinators, "coordinators", coordinators, "number of coordinators; with 3, one may fail")
	// Give the flag its own name in the environment and in configuration files, because other commands use
	// --coordinators for a list of addresses.
	config.Rename(f.Lookup("coordinators"), "coordinator-count")
	f.IntVarP(&c.Workers, "workers", "n", workers, "number of workers")
	f.IntVar(&c.Threads, "threads", 0, "threads per worker (default: all cores, divided among the workers)")
}

// UnknownFlag reports whether err is about an unknown flag with two dashes, and returns the flag's name.
func UnknownFlag(err error) (name string, ok bool) {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok || unknown.GetSpecifiedShortnames() != "" {
		return "", false
	}
	return unknown.GetSpecifiedName(), true
}

// Usage marks an error as a mistake in the command line, and adds a hint that points to the command's help. If the user
// gave an unknown flag that has the name of a job field, the hint suggests --set instead. For any other unknown flag,
// it also suggests the flag with the closest name.
func Usage(cmd *cobra.Command, err error) error {
	name, isUnknownFlag := UnknownFlag(err)
	if isUnknownFlag && cmd.Flags().Lookup("set") != nil {
		oneLine := pflag.NewFlagSet("", pflag.ContinueOnError)
		AutoJob(new(jobfile.File), oneLine)
		if cmd.Name() == "tune" && oneLine.Lookup(name) != nil {
			return usererr.Usage(usererr.Hint(err, "tune needs a job file; create one with `lockstep init`, which takes the same data and flags as train"))
		}
		if meant := cmd.Flags().Lookup(strings.ReplaceAll(shortname.Guess(name), "_", "-")); meant != nil && meant.Value.Type() != "bool" {
			return usererr.Usage(usererr.Hint(err, "did you mean --"+meant.Name+"?"))
		}
		if path := shortname.Guess(name); path != "" {
			return usererr.Usage(usererr.Hint(err, "did you mean "+remedy.Set(path, typedValue(cmd, name))+"?"))
		}
		for _, field := range job.Schema() {
			if field.Name != strings.ReplaceAll(name, "-", "_") {
				continue
			}
			// The word after a boolean flag is not its value, and the value of a section may not suit its first field.
			path, value := settable(field), remedy.Verbatim("VALUE")
			if path == field.Name && field.Type != nn.TypeBoolean {
				value = typedValue(cmd, name)
			}
			return usererr.Usage(usererr.Hint(err, fmt.Sprintf("%s is a field of the job, so set it with %s", field.Name, remedy.Set(path, value))))
		}
	}
	if isUnknownFlag {
		var flags []string
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				flags = append(flags, f.Name)
			}
		})
		if meant := suggest.Word(name, flags); meant != "" {
			err = usererr.Hint(err, "did you mean --"+meant+"?")
		}
	}
	return usererr.Usage(usererr.Hint(err, "`"+cmd.CommandPath()+" --help` explains the command"))
}

// typedValue returns the value that the user gave to an unknown flag, or the placeholder VALUE if there is none.
func typedValue(cmd *cobra.Command, flag string) remedy.Verbatim {
	args := display.Arguments(cmd.Context())
	for i, arg := range args {
		if value, ok := strings.CutPrefix(arg, "--"+flag+"="); ok {
			return remedy.Verbatim(value)
		}
		if arg == "--"+flag && i+1 < len(args) && !strings.HasPrefix(args[i+1], "-") {
			return remedy.Verbatim(args[i+1])
		}
	}
	return "VALUE"
}

// settable returns the PATH for an example of the form --set PATH=VALUE that sets the given job field to a scalar. For
// most fields, PATH is just the field's name. If the field is a section with nested fields, PATH leads to the first of
// them.
func settable(field nn.Field) string {
	if field.Name == "data" { // The fields of the data section depend on the data format, so use a fixed example.
		return "data.train"
	}
	if field.Type != nn.TypeMapping || len(field.Fields) == 0 || slices.ContainsFunc(field.Fields, func(f nn.Field) bool { return f.Short }) {
		return field.Name
	}
	return field.Name + "." + settable(field.Fields[0])
}

// OneFile checks that a command got exactly one job file or data path. Several arguments usually mean that the shell
// expanded a pattern, so the error suggests quoting it. A second argument that does not look like a file is more likely
// a target column without its flag.
func OneFile(cmd *cobra.Command, args []string) error {
	err := cobra.ExactArgs(1)(cmd, args)
	if len(args) == 2 && cmd.Flags().Lookup("target") != nil && !cmd.Flags().Changed("target") && filepath.Ext(args[1]) == "" {
		if _, absent := os.Stat(args[1]); absent != nil {
			return fmt.Errorf("%w; if %s is the column to predict, write --target %s", err, args[1], remedy.ShellWord(args[1]))
		}
	}
	if len(args) > 1 {
		return fmt.Errorf("%w; if the data are in several files, give their folder or a quoted pattern, such as 'data/train-*'", err)
	}
	return err
}
