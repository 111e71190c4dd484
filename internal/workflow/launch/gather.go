package launch

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
)

const (
	pollInterval = 20 * time.Millisecond
	// reportAfter is how long we wait silently before printing what we are waiting for.
	reportAfter = 10 * time.Second
	// connectTimeout is how long a worker may take to connect to the coordinator once it has been started.
	connectTimeout = time.Minute
)

// poll calls the first function repeatedly until it returns true, or until ctx is cancelled. If the wait lasts longer
// than reportAfter, poll calls the second function once, so that it can tell the user about the delay.
func poll(ctx context.Context, done func(waited time.Duration) bool, report func()) error {
	began, reported := time.Now(), false
	for !done(time.Since(began)) {
		if !reported && time.Since(began) > reportAfter {
			report()
			reported = true
		}
		if err := ctxtime.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
	return nil
}

// gather waits for all expected machines to connect, and starts their workers. The user's command runs only afterwards,
// so that a job with --machines all sees every machine. Machines that miss the deadline of --wait still join when they
// arrive. The deadline does not apply while the program is being copied to a host.
func (f *first) gather(ctx context.Context) error {
	err := poll(ctx, func(waited time.Duration) bool {
		return len(f.roster.missing()) == 0 || waited > f.Wait && !f.roster.isCopying()
	}, func() {
		if !f.roster.isCopying() {
			f.log.Printf("waiting up to %s for %s; --wait sets that time", f.Wait, f.describeMissing())
		}
	})
	if err != nil {
		return err
	}
	if len(f.roster.present()) == 0 {
		return fmt.Errorf("no machine was ready within %s; raise --wait to allow more time", f.Wait)
	}
	if len(f.roster.missing()) > 0 {
		f.log.Printf("warning: starting without %s, which can still join later", f.describeMissing())
	}

	if err := f.awaitCoordinator(ctx); err != nil {
		return err
	}
	f.roster.open(f.shared)
	f.roster.reportTo(f.log)

	var ready, late []enrolled
	err = poll(ctx, func(waited time.Duration) bool {
		alive := f.aliveWorkers(ctx)
		ready, late = nil, nil
		for _, m := range f.roster.present() {
			if slices.Contains(alive, m.start.Name) {
				ready = append(ready, m)
			} else {
				late = append(late, m)
			}
		}
		return len(late) == 0 || waited > connectTimeout
	}, func() {
		f.log.Printf("waiting for the workers %s to connect to port %d of this machine", describeWorkers(late), f.shared.CoordinatorPort)
	})
	if err != nil {
		return err
	}
	if len(ready) == 0 {
		return fmt.Errorf("no worker has connected to port %d of this machine; if a firewall blocks it, choose other ports with --first-port", f.shared.CoordinatorPort)
	}

	if len(late) > 0 {
		f.log.Printf("warning: starting without the workers %s, which have not connected to port %d; --first-port chooses other ports", describeWorkers(late), f.shared.CoordinatorPort)
	}

	f.cluster.Workers = len(ready)
	f.log.Printf("the cluster has %s: %s", display.Plural(len(ready), "worker"), describeWorkers(ready))
	if f.Task.MoreCores != "" && f.Threads == 0 && !slices.ContainsFunc(ready, enrolled.hasSeveralCores) {
		f.log.Printf("warning: each task may use only one core; if the machines have more, %s", f.Task.MoreCores)
	}
	return nil
}

// aliveWorkers returns the names of the workers that are connected to the coordinator.
func (f *first) aliveWorkers(ctx context.Context) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	// Ignore the error. If the coordinator does not answer, no worker counts as connected yet.
	nodes, _ := f.client.Nodes(ctx)
	for _, worker := range nodes.GetWorkers() {
		if worker.GetAlive() {
			names = append(names, worker.GetId())
		}
	}
	return names
}

// describeMissing lists the hosts or ranks that have not connected yet.
func (f *first) describeMissing() string {
	var names []string
	for _, rank := range f.roster.missing() {
		if len(f.Hosts) > 0 {
			names = append(names, f.Hosts[rank])
		} else {
			names = append(names, "rank "+strconv.Itoa(rank))
		}
	}
	return shortList(names)
}

func describeWorkers(members []enrolled) string {
	var texts []string
	for _, m := range members {
		texts = append(texts, fmt.Sprintf("%s (%s)", m.start.Name, display.Plural(m.start.Threads, "thread")))
	}
	return shortList(texts)
}

// shortList joins the first few items, so that a hundred machines do not fill the screen.
func shortList(items []string) string {
	const maxItems = 8
	if len(items) <= maxItems {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:maxItems], ", "), len(items)-maxItems)
}
