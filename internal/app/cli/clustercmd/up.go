package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// NewUp returns the command up.
func NewUp(r job.Reader) *cobra.Command {
	config := localcluster.Config{DataCache: r.Decoding.Cache}
	cmd := &cobra.Command{
		Use:   "up",
		Short: "Run a cluster on this machine until Ctrl-C",
		Long: `Run coordinators and workers as processes on this machine until Ctrl-C.

They listen on loopback: coordinators on the ports from --port, workers on those
from --port + 100. Submit jobs from another terminal; the commands find this
cluster automatically unless --port was given. With --dir, the next cluster in that
directory still has the jobs.`,
		Example: "  lockstep up --coordinators 3 --workers 4\n  lockstep up --dir ~/lockstep",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			out := cmd.OutOrStdout()
			err := runner.WithOpenCluster(cmd.Context(), config, cmd.ErrOrStderr(), func(ctx context.Context, _ *client.Client, c *localcluster.Cluster) error {
				describe(out, c)
				<-ctx.Done()
				return ctx.Err()
			})
			if errors.Is(err, context.Canceled) { // Ctrl-C is the normal end
				fmt.Fprintln(out, "stopped")
				return nil
			}
			return err
		},
	}
	cliflag.LocalCluster(cmd.Flags(), &config, 1, 2)
	cmd.Flags().IntVar(&config.Port, "port", connect.BasePort, "port of the first coordinator; 0 picks free ports")
	cmd.Flags().StringVar(&config.Dir, "dir", "", "directory for data and logs, which is kept (default: a temporary one)")
	return cmd
}

// describe prints the processes of the cluster and how to use it.
func describe(out io.Writer, c *localcluster.Cluster) {
	for _, p := range c.Processes() {
		fmt.Fprintf(out, "%-3s  %s  pid %d  log %s\n", p.Name, p.Address, p.Pid(), p.Log)
	}
	flag := ""
	if all := strings.Join(c.Coordinators(), ","); c.Coordinators()[0] != fmt.Sprintf("127.0.0.1:%d", connect.BasePort) {
		flag = " --coordinators " + all
	}
	fmt.Fprintf(out, "\nready: http://%s shows it in the browser; in another terminal:\n  lockstep example digits     # writes examples/digits\n  lockstep submit examples/digits/job.yaml --watch%s\nCtrl-C stops everything\n", c.Coordinators()[0], flag)
}
