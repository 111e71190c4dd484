package runner

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// withCluster starts a temporary cluster, calls the given function with it, and stops it. No workers can be added to
// this cluster, so withCluster aborts with an error if a job is stuck waiting for more workers or more memory.
func withCluster(ctx context.Context, config localcluster.Config, warn io.Writer, do func(context.Context, *client.Client, *localcluster.Cluster) error) error {
	return WithOpenCluster(ctx, config, warn, func(ctx context.Context, c *client.Client, cluster *localcluster.Cluster) error {
		ctx, cancel := context.WithCancel(ctx)
		var lack error
		var checking sync.WaitGroup
		checking.Go(func() {
			lack = (&waitMonitor{workers: processes{cluster}, jobs: c.Jobs, warn: warn, restarts: !config.InProcess}).await(ctx)
			cancel()
		})
		err := do(ctx, c, cluster)
		cancel()
		checking.Wait()
		// The monitor aborts the operation by cancelling its context, so return the monitor's error, which gives the
		// reason. The exception is an operation that has stopped the workers itself, because it had failed already.
		if err != nil && lack != nil && !cluster.Stopping() {
			return lack
		}
		return err
	})
}

// WithOpenCluster starts a local cluster, calls the given function with it, and stops it. Jobs may wait for workers, so
// the caller can add more.
func WithOpenCluster(ctx context.Context, config localcluster.Config, warn io.Writer, do func(context.Context, *client.Client, *localcluster.Cluster) error) (err error) {
	if !config.InProcess {
		if config.Program, err = os.Executable(); err != nil {
			return fmt.Errorf("cannot find the path of the lockstep executable: %w", err)
		}
	}
	if err := config.Validate(); err != nil {
		return usererr.Usage(err)
	}
	config.Ready = Ready
	cluster, err := localcluster.Start(ctx, config)
	if err != nil {
		return err
	}
	defer func() {
		if stopErr := cluster.Stop(); err == nil {
			err = stopErr
		}
	}()

	// A busy machine may exceed any timeout, so the client has none. Instead, the operation is aborted if the processes
	// hang, or if too many of them exit.
	s := connect.Session{Coordinators: cluster.Coordinators(), Security: cluster.Security(), Patience: connect.Unlimited}
	ctx, cancel := context.WithCancelCause(ctx)
	var guarding sync.WaitGroup
	guarding.Go(func() { guard(ctx, cluster, config, warn, cancel) })
	guarding.Go(func() { cancel(cluster.Watch(ctx)) })
	defer func() { cancel(nil); guarding.Wait() }()
	err = s.Talk(ctx, func(ctx context.Context, c *client.Client) error { return do(ctx, c, cluster) })
	if cause := context.Cause(ctx); err != nil && cause != nil {
		return cause
	}
	return err
}

// Ready returns nil if the cluster has a leader to which the given number of workers are connected. It implements
// localcluster.Config.Ready.
func Ready(ctx context.Context, cluster *localcluster.Cluster, workers int) error {
	s := connect.Session{Coordinators: cluster.Coordinators(), Security: cluster.Security()}
	return s.Talk(ctx, func(ctx context.Context, c *client.Client) error {
		nodes, err := c.Nodes(ctx)
		if err != nil {
			return err
		}
		if live := countConnected(nodes); live < workers {
			return fmt.Errorf("only %d of %d workers are connected", live, workers)
		}
		return nil
	})
}

// guard watches a local cluster until ctx ends, and prints a warning when one of its processes stops unexpectedly. If
// the remaining processes cannot continue, it calls the given cancel function.
func guard(ctx context.Context, cluster *localcluster.Cluster, config localcluster.Config, warn io.Writer, giveUp context.CancelCauseFunc) {
	for {
		select {
		case <-ctx.Done():
			return
		case exit := <-cluster.Exits():
			display.Warn(warn, fmt.Sprint("lockstep: warning: ", exit))
			coordinators, workers := cluster.Alive()
			if coordinators <= config.Coordinators/2 || workers == 0 && config.Workers > 0 {
				giveUp(fmt.Errorf("lockstep cannot continue, because too many processes of its local cluster have exited: %w", exit))
			}
		}
	}
}
