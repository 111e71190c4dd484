package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// withCluster starts a cluster, calls do with it, and stops it.
func withCluster(ctx context.Context, config localcluster.Config, warn io.Writer, do func(context.Context, *client.Client, *localcluster.Cluster) error) (err error) {
	if config.Program, err = os.Executable(); err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	if err := config.Validate(); err != nil {
		return usageError{err}
	}
	config.Ready, config.ImageCache = ready, imageCache()
	cluster, err := localcluster.Start(ctx, config)
	if err != nil {
		return err
	}
	defer func() {
		if stopErr := cluster.Stop(); err == nil {
			err = stopErr
		}
	}()
	s := session{coordinators: cluster.Coordinators()}
	ctx, cancel := context.WithCancelCause(ctx)
	var guarding sync.WaitGroup
	guarding.Go(func() { guard(ctx, cluster, config, warn, cancel) })
	defer func() { cancel(nil); guarding.Wait() }()
	err = s.talk(ctx, func(ctx context.Context, c *client.Client) error { return do(ctx, c, cluster) })
	if cause := context.Cause(ctx); err != nil && cause != nil {
		return cause
	}
	return err
}

// ready returns nil if there is a leader and it sees all workers (see localcluster.Config.Ready).
func ready(ctx context.Context, coordinators []string, workers int) error {
	s := session{coordinators: coordinators}
	return s.talk(ctx, func(ctx context.Context, c *client.Client) error {
		nodes, err := c.Nodes(ctx)
		if err != nil {
			return err
		}
		live := 0
		for _, w := range nodes.GetWorkers() {
			if w.GetAlive() {
				live++
			}
		}
		if live < workers {
			return fmt.Errorf("only %d of %d workers are connected", live, workers)
		}
		return nil
	})
}

// guard prints a warning when a process stops unexpectedly. It calls giveUp if the remaining
// processes cannot continue. It runs until ctx ends.
func guard(ctx context.Context, cluster *localcluster.Cluster, config localcluster.Config, warn io.Writer, giveUp context.CancelCauseFunc) {
	for {
		select {
		case <-ctx.Done():
			return
		case exit := <-cluster.Exits():
			fmt.Fprintln(warn, "lockstep: warning:", exit)
			coordinators, workers := cluster.Alive()
			if coordinators <= config.Coordinators/2 {
				giveUp(fmt.Errorf("only %d of %d coordinators are left, which is not a quorum: %w", coordinators, config.Coordinators, exit))
			}
			if workers == 0 && config.Workers > 0 {
				giveUp(fmt.Errorf("no worker is left: %w", exit))
			}
		}
	}
}
