package clustercmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/node/daemon"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/node/service"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/transport/localuser"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const upHelp = `Run coordinators and workers as processes on this machine until Ctrl-C. A
process that dies is restarted.

They listen on loopback: coordinators on the ports from --port, workers on those
from --port + 100. Submit jobs from another terminal; the commands find this
cluster automatically unless --port was given. Jobs and models are kept for the
next cluster with the same --port and --coordinators, or the same --dir.
A new cluster serves only your own user.

With --listen, other machines and users can join: it runs a coordinator and a
worker with mutual TLS, and prints the line for the others. The cluster is kept
in ~/.lockstep/cluster, and your commands use it from then on. With --service,
systemd runs it, also after a reboot. For three coordinators, copy its directory
authority to two more machines, and run up with --join there.

The settings of coordinators and workers apply. Further workers add 1, 2, … to
the port in an address.`

// NewUp returns the `lockstep up` command.
func NewUp(r job.Reader) *cobra.Command {
	u := &upCommand{config: localcluster.Config{DataCache: r.Decoding.Cache}}
	cmd := &cobra.Command{
		Use:   "up",
		Short: "Run a cluster on this machine; with --listen, others can join",
		Long:  upHelp,
		Example: "  lockstep up --coordinators 3 --workers 4\n  lockstep up --listen 10.0.0.1:7400\n  lockstep up --listen 0.0.0.0 --keep-for 365d --service\n" +
			"  lockstep up --listen 10.0.0.2:7400 --join 10.0.0.1:7400 --authority authority",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := outfile.Guard(cmd.Context(), outfile.Named("--audit", cmd.Flag("audit").Value.String(), "")); err != nil {
				return err
			}
			u.info = cmd.ErrOrStderr()
			switch {
			case service.Wanted(cmd):
				return u.install(cmd)
			case u.listens():
				err = u.run(cmd)
			default:
				err = u.runPlain(cmd)
			}
			if cmd.Context().Err() != nil { // Ctrl-C is the normal way to stop this command, so it is not an error.
				fmt.Fprintln(cmd.OutOrStdout(), "stopped")
				return nil
			}
			return err
		},
	}
	u.addFlags(cmd)
	return cmd
}

func (u *upCommand) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	cliflag.LocalCluster(f, &u.config, 1, 2)
	f.IntVar(&u.config.Port, "port", connect.BasePort, "port of the first coordinator; 0 picks free ports")
	f.StringVar(&u.config.Dir, "dir", "", "directory for data and logs, which is kept (default: below ~/.lockstep/nodes; with --listen, ~/.lockstep/cluster)")
	f.StringVar(&u.listen, "listen", "", "address at which other machines join, host[:port], or 0.0.0.0 for all; in files up-listen. It makes 1 the default of --workers")
	f.StringVar(&u.advertise, "advertise", "", "address at which others reach this machine; in files up-advertise (default: --listen, or that of the default route)")
	f.StringVar(&u.authority, "authority", "", "directory with ca.pem and ca-key.pem (default: authority in --dir, created if missing)")
	f.StringVar(&u.join, "join", "", "become a further coordinator of the cluster at this address; needs a copy of its --authority; in files join-address")
	f.String("token", "", "token from 'lockstep token create --authority' that admits workers while it is set, or a file that has it")
	f.String("id", "", "name with which the workers of this machine join (default: the host name)")
	f.String("worker-listen", "", "address of the first worker, host:port (default: --listen, with its port + 100)")
	f.String("worker-advertise", "", "address at which others reach the first worker (default: --worker-listen)")
	f.BoolVar(&u.unattended, "unattended", false, "for service managers: print no token, and fail instead of guessing an address while there is no default route")
	service.AddFlag(f)
	// Environment variables and configuration files are shared by all commands. The settings listen, advertise and join
	// already configure the coordinator and worker commands, so `lockstep up` uses different names there.
	config.Rename(f.Lookup("listen"), "up-listen")
	config.Rename(f.Lookup("advertise"), "up-advertise")
	config.Rename(f.Lookup("join"), "join-address")
	u.settings = addSettings(cmd)
}

// listens reports whether the user has set --listen, which lets other machines join. LOCKSTEP_LISTEN and the key listen
// of a configuration file do not count, because they configure the coordinator and worker commands.
func (u *upCommand) listens() bool {
	f := u.settings.flags.Lookup("listen")
	return f.Changed && !config.OriginOf(f).Borrowed
}

// configure fills in and validates the configuration of the local coordinator and worker processes.
func (u *upCommand) configure(listens bool) (err error) {
	if u.settings.flags.Changed("data-cache") {
		u.config.DataCache = u.settings.value("data-cache")
	}
	// Ignore the error, because the flag has already validated the duration.
	if step, _ := time.ParseDuration(u.settings.value("stop-timeout")); listens || step > 0 {
		u.config.StopGrace = service.HandOver + step
	}
	u.config.Settings, u.config.Ready = u.settings.args, runner.Ready
	if u.config.Program, err = os.Executable(); err != nil {
		return fmt.Errorf("cannot find the path of the lockstep executable: %w", err)
	}
	return u.config.Validate()
}

// runPlain runs a cluster without TLS, on loopback.
func (u *upCommand) runPlain(cmd *cobra.Command) (err error) {
	if err := errors.Join(u.settings.check(false, u.info), u.configure(false)); err != nil {
		return usererr.Usage(err)
	}
	if u.config.Dir == "" {
		if u.config.Dir, err = u.defaultPlainDir(); err != nil {
			return err
		}
	}
	lock, err := lockDir(u.config.Dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	// The directory holds a cluster that was created with --listen and uses TLS. Refuse to start it without TLS, because
	// every user of this machine would become its administrator.
	if exists(u.config.Dir, memberFileName) {
		return usererr.Usage(fmt.Errorf("the cluster in %s uses TLS, so it cannot start without --listen. "+
			"Add --listen HOST:PORT, or give another --dir to create a new cluster", u.config.Dir))
	}
	if err := u.defaultToPrivate(); err != nil {
		return err
	}
	u.config.Security = &secure.Config{}
	cluster, err := localcluster.Start(cmd.Context(), u.config)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(cluster.Stop(), err) }()
	if u.settings.value("private") != "true" {
		fmt.Fprintln(u.info, "lockstep: warning:", secure.Exposure(cluster.Security(), cluster.Coordinators()[0]))
	}
	describe(cmd.OutOrStdout(), cluster)
	return cluster.Supervise(cmd.Context(), u.info)
}

// defaultPlainDir returns the directory of a cluster without --listen and --dir, such as ~/.lockstep/nodes/HOST/up-7400-1.
//
// Its name contains the port, so that clusters on different ports can run side by side. It also contains the number of
// coordinators, because a stored Raft group cannot start with other members. Any number of clusters can run with
// --port 0, so each of those takes the first directory that is not in use.
func (u *upCommand) defaultPlainDir() (string, error) {
	h, err := home.Open()
	if err != nil {
		return "", fmt.Errorf("--dir is required, because its default cannot be determined: %w", err)
	}

	first := filepath.Join(h.Nodes(), fmt.Sprintf("up-%d-%d", u.config.Port, u.config.Coordinators))
	dir := first
	for n := 2; u.config.Port == 0 && exists(dir, "lock") && filelock.Held(filepath.Join(dir, "lock")); n++ {
		dir = fmt.Sprintf("%s.%d", first, n)
	}
	return dir, nil
}

// defaultToPrivate sets --private for a cluster without TLS, unless the user has set it or --dir holds a cluster that
// has always been open.
func (u *upCommand) defaultToPrivate() error {
	private, err := daemon.PrivateByDefault(filepath.Join(u.config.Dir, "c1"))
	if !private || u.settings.flags.Changed("private") {
		return err
	}
	return u.settings.flags.Set("private", "true")
}

// lockDir creates a cluster's directory and locks it against other `lockstep up` processes. Closing the result releases
// the lock.
func lockDir(dir string) (io.Closer, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, usererr.Usage(fmt.Errorf("--dir: %w", err))
	}
	path := filepath.Join(dir, "lock")
	lock, err := filelock.TryLock(path)
	if errors.Is(err, filelock.ErrLocked) {
		return nil, usererr.Usage(fmt.Errorf("`lockstep up` is already running in %s (%s): stop it, or give another --dir", dir, filelock.Holder(path, "its machine is not known")))
	}
	if err != nil {
		return nil, fmt.Errorf("cannot lock %s: %w; choose another directory with --dir", dir, err)
	}
	filelock.SetHolder(path, "lockstep up")
	return lock, nil
}

func exists(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}

func listProcesses(out io.Writer, c *localcluster.Cluster) {
	for _, p := range c.Processes() {
		fmt.Fprintf(out, "%-3s  %s  pid %d  log %s\n", c.NodeName(p.Name), p.Address, p.Pid(), p.Log)
	}
}

// describe prints the processes of the cluster and how to use it.
func describe(out io.Writer, c *localcluster.Cluster) {
	listProcesses(out, c)
	fmt.Fprintf(out, "jobs and models are kept in %s\n", c.Dir())
	flag := ""
	usual := connect.Session{Coordinators: []string{fmt.Sprintf("127.0.0.1:%d", connect.BasePort)}, Joined: &connect.Joined{Addressed: func() bool { return false }}}
	// Find the cluster that commands use by default. If it is another one, the printed example needs --coordinators.
	usual, _ = usual.Resolve()
	if all := strings.Join(c.Coordinators(), ","); c.Coordinators()[0] != usual.Coordinators[0] {
		flag = " --coordinators " + all
	}
	fmt.Fprintf(out, "\nready: %s shows it in the browser; in another terminal:\n  lockstep example digits     # writes examples/digits\n  lockstep submit examples/digits/job.yaml --watch%s\nCtrl-C stops everything\n", localuser.Link(c.Coordinators()[0]), flag)
}
