package daemon

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/node/service"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/worker"
)

// joinPatience is how long `lockstep join` keeps trying to reach a coordinator. It can be shorter than a leader
// election, because a coordinator holds requests until the election is over.
const joinPatience = 3 * time.Second

// Join returns the command with which a machine or a user joins a cluster.
func Join(kinds nn.Kinds) *cobra.Command {
	w := &workerNode{conf: worker.Config{Kinds: kinds}, patience: joinPatience}
	var as string
	cmd := &cobra.Command{
		Use:   "join [HOST:PORT]",
		Short: "Join a cluster with a token, as a worker or as a user",
		Long: `Join the cluster of the coordinator at HOST:PORT. ` + "`lockstep up --listen`" + ` and
` + "`lockstep token create`" + ` print the whole line.

With a worker's token, this machine trains for the cluster until Ctrl-C. It
remembers the cluster, so later ` + "`lockstep join`" + ` alone starts the worker again.
With --service, systemd runs the worker, also after a crash or a reboot. The
flags of a worker apply.

With a user's token, the command stores your certificate and ends. From then on
submit, jobs and the other commands use that cluster. ` + "`lockstep whoami`" + ` shows
it, and ` + "`lockstep leave`" + ` forgets it.

If the cluster gets a new address, give that once, without a token.

The files are in ~/.lockstep, or in LOCKSTEP_HOME. Certificates renew themselves.`,
		Example: "  lockstep join 10.0.0.1:7400 --token lks_worker_…\n  lockstep join 10.0.0.1:7400 --token token.txt --service\n  lockstep join",
		Args:    joinArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				w.conf.Coordinators, cmd.Flags().Lookup("coordinators").Changed = strings.Split(args[0], ","), true
			}
			if err := w.guardAudit(cmd); err != nil {
				return err
			}
			err := w.join(cmd, as)
			if errors.Is(err, join.ErrUnreachable) && !errors.Is(err, join.ErrOtherCluster) {
				return usererr.Hint(err, "check that `lockstep up --listen` is running at that address (the port is usually 7400), and that its firewall lets this machine in")
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&as, "as", "", "worker or user; a token of the other kind is refused (default: what the token is for)")
	service.AddFlag(f)
	w.addFlags(f)
	w.conf.Secure.AddProxyFlag(f)
	// Accept the worker's TLS flags as hidden flags, so that join can explain why they do not apply.
	Worker(kinds).Flags().VisitAll(func(other *pflag.Flag) {
		if slices.Contains(securityFlags(), other.Name) {
			other.Hidden = true
			f.AddFlag(other)
		}
	})
	// On the command line the address is an argument. The hidden flag lets the environment or a configuration file set
	// it.
	f.Lookup("coordinators").Hidden = true
	f.Lookup("listen").DefValue = ""
	f.Lookup("listen").Usage = "address to listen on, host:port, for other workers (default: this machine's, port 7500 if it is free)"
	f.Lookup("id").Usage = "name of this worker; it gets a number if another has it"
	f.Lookup("data-dir").Usage = "directory for the worker's certificate and caches (default: this machine's in ~/.lockstep)"
	return CompleteAddresses(cmd)
}

// securityFlags lists the TLS flags that `lockstep worker` accepts but `lockstep join` rejects.
func securityFlags() []string { return []string{"tls-ca", "tls-cert", "tls-key", "insecure"} }

// join implements `lockstep join`. It installs a service, runs a worker, or stores a user's identity, depending on the
// flags and the token.
func (w *workerNode) join(cmd *cobra.Command, as string) error {
	for _, name := range securityFlags() {
		if err := config.Refuse(cmd.Flag(name), "`lockstep join` gets its certificate from the cluster; to use your own TLS settings, run `lockstep worker`", cmd.ErrOrStderr()); err != nil {
			return usererr.Usage(err)
		}
	}
	if service.Wanted(cmd) {
		return w.install(cmd, as)
	}
	// Record the path of the token's file now, because chooseKind replaces that path with the token itself.
	w.conf.Private = tokenFiles(cmd.Flags())
	asWorker, err := w.chooseKind(cmd, as)
	if err != nil {
		return usererr.Usage(err)
	}
	if asWorker {
		return w.run(cmd)
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if config.OriginOf(f).Source == config.CommandLine && !slices.Contains([]string{"as", "token", "coordinators", "proxy", "config", "service"}, f.Name) {
			fmt.Fprintf(cmd.ErrOrStderr(), "lockstep: warning: --%s does not apply: it is for a worker, and you join as a user\n", f.Name)
		}
	})
	return w.joinAsUser(cmd)
}

// joinArgs checks that the only argument, if any, is an address. The error does not quote the arguments, because one of
// them may be a secret token.
func joinArgs(_ *cobra.Command, args []string) error {
	if len(args) > 1 || len(args) == 1 && join.Redact(args[0]) != args[0] {
		return errors.New("join takes only an address as its argument, and the token must follow --token: lockstep join HOST:PORT --token TOKEN")
	}
	return nil
}

// chooseKind reports whether this machine should join as a worker, as opposed to a user. For a worker without
// --data-dir, it also chooses the data directory.
func (w *workerNode) chooseKind(cmd *cobra.Command, as string) (asWorker bool, err error) {
	if as != "" && as != join.Kind(true) && as != join.Kind(false) {
		return false, fmt.Errorf("--as %q: expected worker or user", as)
	}
	if err := join.CheckAddresses(w.conf.Coordinators); err != nil {
		return false, err
	}
	if w.conf.DataDir != "" {
		return w.isWorker(as, cmd.Flags().Changed("coordinators"))
	}
	h, err := home.Open()
	if err != nil {
		return false, err
	}
	if cmd.Flags().Changed("id") {
		h.WorkerName = w.conf.ID
	}
	// Find only looks up the worker's data directory, and does not reserve it. Another machine that shares this home
	// directory may therefore take it before we call Claim below.
	found := h.Find(home.Worker)
	w.conf.DataDir = found
	if w.token == "" {
		w.conf.DataDir = h.Joined()
	}
	asWorker, err = w.isWorker(as, cmd.Flags().Changed("coordinators"))
	switch note := h.Foreign(home.Worker); {
	case err != nil && w.token == "" && note != "":
		err = usererr.Hint(err, note)
	case err == nil && asWorker && w.conf.DataDir == found:
		w.conf.DataDir, err = h.Claim(home.Worker)
	}
	return asWorker, err
}

// isWorker reports whether this machine should join as a worker. If there is a token, its kind decides. Otherwise the
// --as flag decides, or whether the data directory already holds a worker's identity.
func (w *workerNode) isWorker(as string, addressed bool) (bool, error) {
	known, err := join.Load(join.NodeDir(w.conf.DataDir))
	if w.token == "" {
		if as == join.Kind(false) || known == nil && err == nil && as == "" && addressed {
			return false, nil
		}
		if known == nil && err == nil {
			err = errors.New("this machine has not joined a cluster as a worker yet: run `lockstep join HOST:PORT --token TOKEN` " +
				"with a token from `lockstep token create`")
		}
		return true, err
	}
	token, err := readToken(w.token)
	switch {
	case err != nil:
		return false, err
	case as != "" && as != join.Kind(token.Worker):
		return false, otherKind(token)
	case !addressed && (known == nil || !token.Worker):
		return false, errors.New("give the address of a coordinator: lockstep join HOST:PORT --token …")
	}
	w.token = token.Text() // Keep the token's text, because it may have come from a pipe, which can be read only once.
	return token.Worker, nil
}

// joinAsUser joins the cluster as a user, and stores the user's certificate. Without a new token, it refreshes the
// identity that is already stored.
func (w *workerNode) joinAsUser(cmd *cobra.Command) error {
	dir, err := join.Home("user")
	if err != nil {
		return err
	}
	var given []string
	if cmd.Flags().Changed("coordinators") {
		given = w.conf.Coordinators
	}
	// chooseKind has already replaced the path of a token file with the token itself.
	token, noToken := join.ParseToken(w.token)
	id, err := join.Load(dir)
	switch {
	case id != nil && (noToken != nil || token.ID == id.Record().TokenID):
		if err = id.Check(time.Now()); err == nil {
			err = checkIdentity(cmd.Context(), id, w.conf.Secure, given)
		}
	case err == nil:
		err = usererr.Usage(errors.New("--token is missing: an administrator gets one from `lockstep token create`"))
	}
	// Join with the token if it is new, or if the saved identity no longer works.
	if err != nil && noToken == nil {
		id, err = join.Join(cmd.Context(), join.Request{Dir: dir, Coordinators: given, Token: token, Way: w.conf.Secure, Retry: retrying(w.patience, nil)})
	}
	if err != nil {
		return err
	}
	r := id.Record()
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "joined the cluster at %s as %s, with the role %s\n`lockstep submit`, `jobs` and the other commands now use it\n",
		strings.Join(r.Coordinators, ","), r.Name, r.Role)
	return err
}
