package localcluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

const (
	// idleTimeout is the default of Config.IdleTimeout. It is long because only Linux can tell an idle process from one
	// that waits for a busy machine.
	idleTimeout = 2 * time.Minute
	// watchInterval is the pause between two checks of Cluster.Watch.
	watchInterval = 10 * time.Second
)

// WaitReady waits until the cluster is ready with this number of workers. It returns an error as soon as a process
// stops, or once the processes have been idle for Config.IdleTimeout.
func (c *Cluster) WaitReady(ctx context.Context, workers int) error {
	return c.awaitReady(ctx, workers, c.exits)
}

// Watch returns an error if the coordinators stop answering although they are idle, and nil when ctx ends. A client of
// a watched cluster needs no timeout of its own, which a busy machine could exceed.
func (c *Cluster) Watch(ctx context.Context) error {
	for ctxtime.Sleep(ctx, watchInterval) == nil {
		if err := c.awaitReady(ctx, 0, nil); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// awaitReady calls Config.Ready until it succeeds, or until an error arrives from exits.
//
// A start that usually takes a tenth of a second can take minutes on a machine that is overloaded or swapping. The
// timeout therefore counts only the time in which no process was computing, or waiting for a CPU or the disk.
func (c *Cluster) awaitReady(ctx context.Context, workers int, exits <-chan error) error {
	limit := cmp.Or(c.config.IdleTimeout, idleTimeout)
	first := time.Now()
	for idle := time.Duration(0); idle < limit; {
		// Later attempts get more time, because on a slow machine the TLS handshake alone may take seconds.
		began := time.Now()
		attempt, cancel := context.WithTimeout(ctx, min(time.Second+began.Sub(first)/4, watchInterval))
		err := c.config.Ready(attempt, c, workers)
		cancel()
		if err == nil {
			return nil
		}

		select {
		case exit := <-exits:
			return exit
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(10 * time.Millisecond):
		}

		if !slices.ContainsFunc(c.Processes(), (*Process).busy) {
			// The cap leaves out the time in which this process was suspended too, as when a laptop sleeps.
			idle += min(time.Since(began), watchInterval)
		}
	}

	coordinator := c.Process("c1")
	return fmt.Errorf("the processes that lockstep started on this machine do not answer, and have been idle for %s. "+
		"Check that they are not suspended, and that no firewall blocks connections to %s%s",
		limit, coordinator.Address, tail(coordinator.Log, coordinator.offset))
}

// busy reports whether the process has work to do. It is false for a node that runs as a goroutine.
func (p *Process) busy() bool { return p.cmd != nil && machine.Busy(p.Pid()) }
