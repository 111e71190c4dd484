package localcluster

import (
	"context"
	"fmt"
	"io"
	"log"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

const (
	// The pause before a restart doubles from minPause to maxPause, until the process has run for stableAfter.
	minPause    = time.Second
	maxPause    = 5 * time.Minute
	stableAfter = time.Minute
	// maxFailures is how often in a row a coordinator may fail by itself.
	maxFailures = 5
)

// Supervise restarts the processes that stop, with backoff, and says so on out. It returns when ctx ends, or with
// the cause if a coordinator keeps failing. A worker is tried for ever, because the cluster works without it.
func (c *Cluster) Supervise(ctx context.Context, out io.Writer) error {
	g, ctx := errgroup.WithContext(ctx)
	say := log.New(out, "lockstep: ", 0)
	for _, p := range c.Processes() {
		g.Go(func() error { return c.keepAlive(ctx, p, say) })
	}
	return g.Wait()
}

func (c *Cluster) keepAlive(ctx context.Context, p *Process, say *log.Logger) error {
	b := backoff{essential: strings.HasPrefix(p.Name, "c")}
	for ; ; p = c.Process(p.Name) {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-p.done:
		}
		exit, ran, killed := p.exit, time.Since(p.began), p.cmd.ProcessState.ExitCode() < 0
		for ; exit != nil; ran, killed = 0, false {
			pause, ok := b.next(ran, killed)
			if !ok {
				return fmt.Errorf("%s has failed %d times in a row (its log is %s): %w", p.Name, maxFailures, p.Log, exit)
			}
			say.Printf("warning: %v\n  restarting %s in %s", exit, p.Name, pause)
			if err := ctxtime.Sleep(ctx, pause); err != nil {
				return err
			}
			exit = c.Restart(p.Name)
		}
		say.Printf("restarted %s, pid %d", p.Name, c.Process(p.Name).Pid())
	}
}

// backoff decides when a process starts again.
type backoff struct {
	essential bool // give up after maxFailures
	pause     time.Duration
	failures  int
}

// next returns the pause after a process has stopped that ran for this time, or false to give up.
func (b *backoff) next(ran time.Duration, killed bool) (time.Duration, bool) {
	if ran >= stableAfter {
		b.pause, b.failures = 0, 0
	}
	if b.failures++; killed {
		b.failures = 0
	}
	b.pause = min(max(2*b.pause, minPause), maxPause)
	return b.pause, !b.essential || b.failures < maxFailures
}
