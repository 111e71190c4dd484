package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/app/config"
	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// NewUp returns the command up.
func NewUp(r job.Reader) *cobra.Command {
	shared := sharedUp{config: localcluster.Config{DataCache: r.Decoding.Cache}}
	local := &shared.config
	cmd := &cobra.Command{
		Use:   "up",
		Short: "Run a cluster on this machine until Ctrl-C; with --listen, others can join",
		Long: `Run coordinators and workers as processes on this machine until Ctrl-C.

They listen on loopback: coordinators on the ports from --port, workers on those
from --port + 100. Submit jobs from another terminal; the commands find this
cluster automatically unless --port was given. With --dir, the next cluster in that
directory still has the jobs.

With --listen, other machines and users can join: it runs a coordinator and a
worker with mutual TLS, and prints the line for the others. The cluster is kept
in ~/.lockstep/cluster, and your commands use it from then on. For three
coordinators, copy its directory authority to two more machines, and run up with
--join there.`,
		Example: "  lockstep up --coordinators 3 --workers 4\n  lockstep up --dir ~/lockstep\n  lockstep up --listen 10.0.0.1:7400\n" +
			"  lockstep up --listen 10.0.0.2:7400 --join 10.0.0.1:7400 --authority authority",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			switch given := func(name string) bool { return config.OnCommandLine(cmd.Flags(), name) }; {
			case given("listen"): // in the environment and in files it is meant for the daemons
				if err = shared.run(cmd); cmd.Context().Err() != nil {
					err = context.Canceled
				}
			case given("join") || given("advertise") || given("authority"):
				err = usererr.Usage(errors.New("--join, --advertise and --authority need --listen"))
			default:
				err = plainUp(cmd, *local)
			}
			if errors.Is(err, context.Canceled) { // Ctrl-C is the normal end
				fmt.Fprintln(cmd.OutOrStdout(), "stopped")
				return nil
			}
			return err
		},
	}
	cliflag.LocalCluster(cmd.Flags(), local, 1, 2)
	cmd.Flags().IntVar(&local.Port, "port", connect.BasePort, "port of the first coordinator; 0 picks free ports")
	cmd.Flags().StringVar(&local.Dir, "dir", "", "directory for data and logs, which is kept (default: a temporary one; with --listen, ~/.lockstep/cluster)")
	cmd.Flags().StringVar(&shared.listen, "listen", "", "address at which other machines join, host:port; only on the command line. It makes 1 the default of --workers")
	cmd.Flags().StringVar(&shared.advertise, "advertise", "", "address at which others reach this machine (default: --listen); only on the command line")
	cmd.Flags().StringVar(&shared.authority, "authority", "", "directory with ca.pem and ca-key.pem (default: authority in --dir, created if missing)")
	cmd.Flags().StringVar(&shared.join, "join", "", "become a further coordinator of the cluster at this address; needs a copy of its --authority; only on the command line")
	config.Rename(cmd.Flags().Lookup("join"), "join-address") // for coordinators it is true or false
	return cmd
}

// plainUp runs a cluster without TLS, on loopback.
func plainUp(cmd *cobra.Command, local localcluster.Config) error {
	if local.Dir != "" {
		lock, err := lockDir(local.Dir)
		if err != nil {
			return err
		}
		defer lock.Close()
		if exists(local.Dir, memberName) { // without TLS, every user of the machine would be its administrator
			return usererr.Usage(fmt.Errorf("%s has a cluster with TLS: start it with --listen HOST:PORT, as before, or give another --dir", local.Dir))
		}
	}
	return runner.WithOpenCluster(cmd.Context(), local, cmd.ErrOrStderr(), func(ctx context.Context, _ *client.Client, c *localcluster.Cluster) error {
		describe(cmd.OutOrStdout(), c)
		<-ctx.Done()
		return ctx.Err()
	})
}

// lockDir creates the directory of a cluster, and keeps others out of it until the result is closed.
func lockDir(dir string) (io.Closer, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, usererr.Usage(fmt.Errorf("--dir: %w", err))
	}
	lock, err := filelock.TryLock(filepath.Join(dir, "lock"))
	if errors.Is(err, filelock.ErrLocked) {
		return nil, usererr.Usage(fmt.Errorf("lockstep up already runs in %s: stop it, or give another --dir", dir))
	}
	return lock, err
}

func exists(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}

func listProcesses(out io.Writer, c *localcluster.Cluster) {
	for _, p := range c.Processes() {
		name := p.Name
		if id, _ := join.Load(join.NodeDir(filepath.Join(c.Dir(), name))); id != nil { // as the cluster knows it
			name = id.Record().Name
		}
		fmt.Fprintf(out, "%-3s  %s  pid %d  log %s\n", name, p.Address, p.Pid(), p.Log)
	}
}

// describe prints the processes of the cluster and how to use it.
func describe(out io.Writer, c *localcluster.Cluster) {
	listProcesses(out, c)
	flag := ""
	usual := connect.Session{Coordinators: []string{fmt.Sprintf("127.0.0.1:%d", connect.BasePort)}, Joined: &connect.Joined{Addressed: func() bool { return false }}}
	usual, _ = usual.Resolve() // where commands go without flags
	if all := strings.Join(c.Coordinators(), ","); c.Coordinators()[0] != usual.Coordinators[0] {
		flag = " --coordinators " + all
	}
	fmt.Fprintf(out, "\nready: http://%s shows it in the browser; in another terminal:\n  lockstep example digits     # writes examples/digits\n  lockstep submit examples/digits/job.yaml --watch%s\nCtrl-C stops everything\n", c.Coordinators()[0], flag)
}
