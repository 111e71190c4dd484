package benchcmd

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
)

func newBenchCluster() *cobra.Command {
	o := bench.ClusterOptions{}
	cmd := benchCommand("cluster", "Measure coordinators with thousands of simulated workers", func(ctx context.Context, emit func(any)) (err error) {
		if o.Cluster.Program, err = os.Executable(); err != nil {
			return fmt.Errorf("cannot find the path of the lockstep executable: %w", err)
		}
		return bench.Cluster(ctx, o, emit)
	})
	f := cmd.Flags()
	f.IntVar(&o.Workers, "workers", 2000, "number of workers")
	config.Rename(f.Lookup("workers"), "bench-cluster-workers")
	f.IntVar(&o.Jobs, "jobs", 200, "number of jobs, which share the workers")
	f.IntVar(&o.Cluster.Coordinators, "coordinators", 3, "number of coordinators, which must be odd")
	config.Rename(f.Lookup("coordinators"), "coordinator-count")
	f.DurationVar(&o.Measure, "measure", 30*time.Second, "how long to measure the coordinators while nothing fails")
	f.IntVar(&o.Kills, "kills", 5, "number of leading coordinators to kill")
	f.StringVar(&o.Cluster.Dir, "dir", "", "keep the data and logs of the coordinators in this folder (default: a temporary one)")
	return cmd
}
