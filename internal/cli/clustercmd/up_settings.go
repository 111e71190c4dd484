package clustercmd

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/node/daemon"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// upSettings lets `lockstep up` accept the flags of the coordinator and worker commands, and forwards their values to
// the processes that it starts. A new flag of those commands needs no change here, unless `lockstep up` must set that
// flag itself.
type upSettings struct {
	flags *pflag.FlagSet // flags holds all flags of `lockstep up`.
	// coordinator and worker hold the flags that are forwarded to each kind of process, with their original help texts.
	coordinator, worker *pflag.FlagSet
}

// inapplicable returns the flags that `lockstep up` rejects, each with the reason to show to the user. The result
// depends on whether --listen is set.
func inapplicable(listens bool) map[string]string {
	const (
		ownTLS    = "`lockstep up` issues its own certificates; to use an existing certificate authority, give --listen and --authority"
		forTrain  = "it is only for `lockstep train`"
		needsOpen = "it needs --listen"
	)
	why := map[string]string{
		"data-dir": "`lockstep up` keeps all data in --dir", "peers": "to add a coordinator, run `lockstep up` with --listen and --join on its machine",
		"forget-others": "run `lockstep coordinator --forget-others` with the coordinator's directory as --data-dir",
		"until-eof":     "`lockstep up` stops on Ctrl-C or SIGTERM", "save-to": forTrain, "save-last": forTrain, "continue-from": forTrain, "continue-job": forTrain, "base-in-place": forTrain,
		"tls-ca": ownTLS, "tls-cert": ownTLS, "tls-key": ownTLS,
	}
	if listens {
		why["insecure"] = "with --listen all connections use TLS"
		why["private"] = "with --listen the cluster admits only its members"
		return why
	}
	for _, name := range []string{"advertise", "authority", "join", "token", "id", "worker-listen", "worker-advertise", "unattended"} {
		why[name] = needsOpen
	}
	return why
}

// addSettings adds the flags of the coordinator and worker commands to cmd, except for names that cmd already defines.
func addSettings(cmd *cobra.Command) upSettings {
	s := upSettings{cmd.Flags(), pflag.NewFlagSet("", pflag.ContinueOnError), pflag.NewFlagSet("", pflag.ContinueOnError)}
	var own []string
	s.flags.VisitAll(func(f *pflag.Flag) { own = append(own, f.Name) })
	never, always := inapplicable(true), inapplicable(false)
	add := func(to *pflag.FlagSet, f *pflag.Flag) {
		if slices.Contains(own, f.Name) {
			return
		}
		f.Hidden = f.Hidden || never[f.Name] != "" && always[f.Name] != ""
		to.AddFlag(f)
		if s.flags.Lookup(f.Name) == nil {
			s.flags.AddFlag(f)
		}
	}
	daemon.Coordinator(nn.Kinds{}).Flags().VisitAll(func(f *pflag.Flag) { add(s.coordinator, f) })
	daemon.Worker(nn.Kinds{}).Flags().VisitAll(func(f *pflag.Flag) { add(s.worker, f) })
	s.coordinator.Lookup("data-roots").Usage = "directories whose files jobs may name, with absolute paths: DIR,DIR,… (default: with --listen only the folder data in --dir, so other files are uploaded; else all)"
	s.worker.Lookup("cache-size").Usage = "size limit of the caches of all workers together, in GiB; without it each worker has its own default"
	cmd.SetUsageFunc(s.usage)
	return s
}

// check rejects the flags that do not apply to `lockstep up`. A flag on the command line is an error, while a setting
// from the environment or a file only causes a warning.
func (s upSettings) check(listens bool, warn io.Writer) error {
	var errs []error
	for _, name := range []string{"listen", "advertise", "join"} {
		if f := s.flags.Lookup(name); config.OriginOf(f).Borrowed {
			errs = append(errs, config.Refuse(f, "it is for `lockstep coordinator` and `lockstep worker`; `lockstep up` reads "+config.Setting(f)+" or "+config.Env(config.Setting(f)), warn))
		}
	}
	why := inapplicable(listens)
	for _, name := range slices.Sorted(maps.Keys(why)) {
		errs = append(errs, config.Refuse(s.flags.Lookup(name), why[name], warn))
	}
	return errors.Join(errs...)
}

// value returns the value of a flag as text.
func (s upSettings) value(name string) string { return s.flags.Lookup(name).Value.String() }

// args returns the command-line arguments for a process. The process's name is cN for a coordinator and wN for a
// worker.
func (s upSettings) args(process string) (args []string) {
	number, isWorker := strings.CutPrefix(process, "w")
	takes := s.coordinator
	if isWorker {
		takes = s.worker
	}
	takes.VisitAll(func(f *pflag.Flag) {
		switch given := s.flags.Lookup(f.Name); {
		case !given.Changed:
		case f.Name == "cache-size":
			args = append(args, "--cache-size="+s.workerShare(f.Name))
		default:
			args = append(args, config.Args(given)...)
		}
	})
	if !isWorker {
		return args
	}
	n, _ := strconv.Atoi(number)
	for _, name := range []string{"metrics-listen", "worker-listen", "worker-advertise"} {
		if address := s.value(name); address != "" {
			args = append(args, "--"+strings.TrimPrefix(name, "worker-")+"="+nthPort(address, n-1))
		}
	}
	if id := s.value("id"); id != "" {
		args = append(args, "--id="+id)
	}
	return args
}

// workerShare returns one worker's part of a budget for the whole machine, such as --cache-size. It divides the value
// of the flag with the given name by the number of workers.
func (s upSettings) workerShare(name string) string {
	// Ignore the errors, because the flags have already validated both numbers.
	total, _ := strconv.ParseFloat(s.value(name), 64)
	workers, _ := strconv.Atoi(s.value("workers"))
	return strconv.FormatFloat(total/float64(max(workers, 1)), 'g', -1, 64)
}

// nthPort adds n to the port of an address. Port 0 is left unchanged. A malformed address is also left unchanged, so
// that the worker reports it.
func nthPort(address string, n int) string {
	host, port, _ := net.SplitHostPort(address)
	if first, _ := strconv.Atoi(port); first > 0 {
		return net.JoinHostPort(host, strconv.Itoa(first+n))
	}
	return address
}

// usage prints the usage text, with the flags grouped by the kind of process to which they apply.
func (s upSettings) usage(cmd *cobra.Command) error {
	groups := make([]pflag.FlagSet, 4)
	own, coordinator, worker, both := &groups[0], &groups[1], &groups[2], &groups[3]
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		c, w := s.coordinator.Lookup(f.Name), s.worker.Lookup(f.Name)
		switch {
		case c == nil && w == nil:
			own.AddFlag(f)
			return
		case c != nil && w != nil && c.Usage == w.Usage:
			both.AddFlag(f)
			return
		}
		if c != nil {
			coordinator.AddFlag(c)
		}
		if w != nil {
			worker.AddFlag(w)
		}
	})
	_, err := fmt.Fprintf(cmd.OutOrStderr(), "Usage:\n  %s\n\nExamples:\n%s\n\nFlags:\n%s\nSettings of the coordinator:\n%s\nSettings of the workers:\n%s\nSettings of both:\n%s\nGlobal Flags:\n%s",
		cmd.UseLine(), cmd.Example, own.FlagUsages(), coordinator.FlagUsages(), worker.FlagUsages(), both.FlagUsages(), cmd.InheritedFlags().FlagUsages())
	return err
}
