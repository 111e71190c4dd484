package benchcmd

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
)

func newBenchRecovery() *cobra.Command {
	o := bench.RecoveryOptions{}
	cmd := benchCommand("recovery", "Kill workers and leading coordinators, and measure the recovery time", func(ctx context.Context, emit func(any)) (err error) {
		if o.Cluster.Program, err = os.Executable(); err != nil {
			return fmt.Errorf("cannot find the path of the lockstep executable: %w", err)
		}
		o.Cluster.Ready = runner.Ready
		return bench.Recovery(ctx, o, emit)
	})
	f := cmd.Flags()
	cliflag.LocalCluster(f, &o.Cluster, 3, 3)
	f.IntVar(&o.Kills, "kills", 20, "number of workers to kill, and of leading coordinators")
	f.StringSliceVar(&o.Killed, "killed", nil, "what to kill: worker or leader (default: both)")
	f.StringVar(&o.Cluster.Dir, "dir", "", "keep the data and logs of the processes in this folder (default: a temporary one)")
	return cmd
}
