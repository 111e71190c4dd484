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
	// The pause before a restart starts at minPause and doubles up to maxPause. It is reset once the process has run
	// for stableAfter.
	minPause    = time.Second
	maxPause    = 5 * time.Minute
	stableAfter = time.Minute
	// maxFailures is the number of consecutive coordinator failures after which Supervise gives up. Being killed by a
	// signal does not count as a failure.
	maxFailures = 5
)

// Supervise restarts processes that exit, with exponential backoff, and logs each restart. It returns when ctx is done,
// or with an error if a coordinator keeps failing. Workers are restarted indefinitely, because the cluster keeps
// working without them.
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
		// Repeat until the process starts. A failed restart counts as another failure.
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

// backoff computes the exponentially growing pause before a process is restarted.
type backoff struct {
	essential bool // essential is true for a coordinator, which is not restarted after maxFailures consecutive failures.
	pause     time.Duration
	failures  int
}

// next records that the process exited after running for the given time, and returns the pause before its restart. It
// returns false if the process should not be restarted.
func (b *backoff) next(ran time.Duration, killed bool) (time.Duration, bool) {
	if ran >= stableAfter {
		b.pause, b.failures = 0, 0
	}
	b.failures++
	if killed {
		b.failures = 0
	}
	b.pause = min(max(2*b.pause, minPause), maxPause)
	return b.pause, !b.essential || b.failures < maxFailures
}
