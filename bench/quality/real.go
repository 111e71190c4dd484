package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/base/bitrate"
	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/internal/speed"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

const realHeading = `# Two real workers on a limited link

Run at commit %s.

%s, %s. Each worker has one core of %.0f GFLOP/s and its own network namespace, and uses TLS. It sends at most %s, which is to
that core as 1 Gbit/s is to 16 cores of 90 GFLOP/s. The jobs are the small ones of [the method](../quality/README.md), each run once.
The time is from submitting to the stored model; the estimate is that of the cost model, with the fixed time.
Each job is planned for one machine and for two; a plan keeps one worker if it expects no gain from the second.

| job | workers | plan | test loss | measured, s | estimated, s | estimated / measured | sooner, measured | sooner, estimated |
|---|---:|---|---:|---:|---:|---:|---:|---:|
`

// real writes quality-real.md.
func (o options) real(ctx context.Context) (err error) {
	eng, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		return err
	}
	core := speed.Measure(eng)
	eng.Close()
	rate := 1e6 * bitrate.Rate(1e3*core.Speed/(16*coreSpeed))
	net, err := netns.New(2)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, net.Close()) }()
	if err := errors.Join(net.Hosts[0].Limit(float64(rate)), net.Hosts[1].Limit(float64(rate))); err != nil {
		return err
	}
	var page bytes.Buffer
	w := io.MultiWriter(&page, os.Stdout)
	fmt.Fprintf(w, realHeading, table.Revision(), o.machine, time.Now().UTC().Format(time.DateOnly), core.Speed/1e9, rate)
	for _, t := range sizes()[0].tasks[:3] {
		var last [2]timed
		for i := range last {
			c := cluster{i + 1, rate, job.DefaultLatency}
			j, err := t.plan(ctx, o.data, c, 1, fmt.Sprint("scale.network=", bitrate.Rate(1e9/16))) // as the plan's cores are
			if err == nil {
				last[i], err = o.submit(ctx, net, estimated(j, c, core))
			}
			if err != nil {
				return fmt.Errorf("%s on %s: %w", t.title, c, err)
			}
			r, one := last[i], last[0]
			fmt.Fprintf(w, "| %s | %d | %s | %.3f | %.1f | %.1f | %.2f | %.2f | %.2f |\n", t.title, j.Spec.Scale.Planned, settings(j), r.Loss,
				r.Seconds, r.estimate.seconds, r.estimate.seconds/r.Seconds, one.Seconds/r.Seconds, one.estimate.seconds/r.estimate.seconds)
		}
	}
	return os.WriteFile("bench/results/quality-real.md", page.Bytes(), 0o644)
}

// timed is a real training, with its estimate.
type timed struct {
	Loss, Seconds float64
	estimate      row
}

// submit trains a plan on as many workers as it has machines.
func (o options) submit(ctx context.Context, net *netns.Network, r row) (timed, error) {
	workers, result := r.job.Spec.Scale.Planned, timed{estimate: r}
	c, err := net.StartCluster(ctx, o.program, workers, true)
	if err != nil {
		return result, err
	}
	defer c.Close()
	if err := os.WriteFile(c.Path("job.yaml"), r.job.Spec.Canonical(), 0o644); err != nil {
		return result, err
	}
	if _, err := c.Client(ctx, "jobs"); err != nil { // waits for a leader
		return result, err
	}
	began := time.Now()
	out, err := c.Client(ctx, "submit", c.Path("job.yaml"), "--data-root", r.job.Root, "--watch", "--json", "--set", fmt.Sprint("workers.min=", workers))
	result.Seconds = time.Since(began).Seconds()
	if err == nil {
		result.Loss, err = lastLoss(bytes.TrimSpace(out))
	}
	return result, err
}

// lastLoss returns the test loss of the last epoch in the lines of watch --json.
func lastLoss(lines []byte) (float64, error) {
	var last struct {
		Job struct {
			History []struct {
				Loss float64 `json:"test_loss"`
			}
		}
	}
	err := json.Unmarshal(lines[bytes.LastIndexByte(lines, '\n')+1:], &last)
	epochs := last.Job.History
	if len(epochs) == 0 {
		return 0, errors.Join(errors.New("the answer of submit has no epoch"), err)
	}
	return epochs[len(epochs)-1].Loss, err
}
