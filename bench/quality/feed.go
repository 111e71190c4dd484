//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

const (
	feedScript             = "bench/modules/feed_cluster.py"
	feedWorkers, feedCores = 8, 16
	// feedWarmUp is the number of steps that are not measured. The first waits for its whole batch, and has a probe.
	// The last step takes longer without waiting, and is left out too.
	feedWarmUp = 2
)

// feed measures how long the workers of a fed job wait for batches, and trains the same plan on one worker.
func (o options) feed(ctx context.Context) error {
	program, err := filepath.Abs(o.program)
	if err != nil {
		return err
	}
	script := []string{feedScript, fmt.Sprint("--steps=", o.steps), fmt.Sprint("--cores=", feedCores)}
	env := append(os.Environ(), "LOCKSTEP_PROGRAM="+program, "OMP_NUM_THREADS=1")

	b, err := newBed(feedWorkers, 1)
	if err != nil {
		return err
	}
	running, cancel := context.WithTimeout(ctx, o.timeout)
	onCluster, err := feedCluster(running, b, program, o.python, script, env)
	cancel()
	if err = errors.Join(err, b.close()); err != nil {
		return err
	}

	alone := exec.CommandContext(ctx, o.python, append(script, fmt.Sprint("--machines=", feedWorkers))...)
	alone.Env = env
	said, err := output(alone)
	if err != nil {
		return err
	}
	if lastLine(said) != onCluster {
		return fmt.Errorf("the cluster's model has the hash %s, but that of one worker %s", onCluster, lastLine(said))
	}
	fmt.Println("one worker gives the same hash")
	return nil
}

// feedCluster runs the script on a machine of its own, prints the waits, and returns the hash.
func feedCluster(ctx context.Context, b *bed, program, python string, script, env []string) (string, error) {
	d, err := startDaemons(ctx, b, program)
	if err != nil {
		return "", err
	}

	where := []string{"--machines=all", fmt.Sprint("--workers=", feedWorkers), "--cluster=" + b.address(b.workers()) + port}
	var said bytes.Buffer
	user := b.net.Hosts[b.workers()+1].Command(ctx, python, append(script, where...)...)
	user.Env = append(env, "LOCKSTEP_TLS_CA="+b.path("ca.pem"), "LOCKSTEP_TLS_CERT="+b.path("me.pem"), "LOCKSTEP_TLS_KEY="+b.path("me-key.pem"))
	user.Stdout, user.Stderr = &said, os.Stderr

	running, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		defer stop()
		ended <- user.Run()
	}()

	id, err := d.awaitJob(running)
	if err != nil {
		return "", errors.Join(err, <-ended)
	}
	if err := errors.Join(b.slowLinks(feedCores), b.throttle()); err != nil { // before any worker has asked for a batch
		return "", err
	}
	if err := <-ended; err != nil {
		return "", fmt.Errorf("%s: %w", feedScript, errors.Join(err, ctx.Err()))
	}

	if _, err := output(d.client(ctx, "trace", id, "-o", b.path("trace.json"))); err != nil {
		return "", err
	}
	text, err := os.ReadFile(b.path("trace.json"))
	if err != nil {
		return "", err
	}
	fmt.Print(&said)
	return lastLine(said.Bytes()), printWaits(text, b.dilation(feedCores))
}

// awaitJob returns the id of the first job, once it is submitted.
func (d *daemons) awaitJob(ctx context.Context) (string, error) {
	for ctxtime.Sleep(ctx, 300*time.Millisecond) == nil {
		var jobs []struct{ ID string }
		if text, err := output(d.client(ctx, "jobs", "--json")); err == nil && json.Unmarshal(text, &jobs) == nil && len(jobs) > 0 {
			return jobs[0].ID, nil
		}
	}
	return "", fmt.Errorf("%s has submitted no job: %w", feedScript, context.Cause(ctx))
}

// printWaits prints the time of each step in a trace, and how long its workers have waited for their batches.
// The ring stands still while any of them does, so the longest wait counts.
func printWaits(text []byte, dilation float64) error {
	var file struct{ TraceEvents []span }
	if err := json.Unmarshal(text, &file); err != nil {
		return fmt.Errorf("the trace: %w", err)
	}

	// A wait belongs to the step that its worker computes next. The spans of each worker are in order.
	ends, waits, pending := map[int]float64{}, map[int]float64{}, map[int]float64{} // microseconds, by step or by worker
	for _, s := range file.TraceEvents {
		switch step := s.Args.Step; {
		case s.Ph != "X":
		case s.Name == "data":
			pending[s.Pid] += s.Dur
		case s.Name == "forward":
			waits[step], pending[s.Pid] = max(waits[step], pending[s.Pid]), 0
		case s.Name == "update":
			ends[step] = max(ends[step], s.Ts+s.Dur)
		}
	}

	var all, waited float64
	for step := feedWarmUp + 1; ends[step+1] > 0; step++ {
		if ends[step-1] == 0 {
			return fmt.Errorf("the trace lacks step %d; use fewer -steps", step-1)
		}
		took := ends[step] - ends[step-1]
		fmt.Printf("step %d: %.0f ms, of which %.0f for the batch\n", step, took/dilation/1e3, waits[step]/dilation/1e3)
		all, waited = all+took, waited+waits[step]
	}
	if all == 0 {
		return errors.New("the trace lacks the first steps; use more than 3 -steps, or fewer")
	}
	fmt.Printf("%d workers wait for batches for %.1f %% of the time, at a dilation of %.0f\n", len(pending), 100*waited/all, dilation)
	return nil
}

func lastLine(text []byte) string {
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return lines[len(lines)-1]
}
