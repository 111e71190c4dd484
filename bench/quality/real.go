package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/bitrate"
	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/internal/speed"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

const realHeading = `# Two real workers on a limited link

%s, %s. Each worker has one core of %.0f GFLOP/s and its own network namespace, and uses TLS. It sends at most %s, which is to
that core as 1 Gbit/s is to 16 cores of 90 GFLOP/s. The jobs are the small ones of [the method](../quality/README.md), each run once.
The time is from submitting to the stored model; the estimate is that of the cost model, with the fixed time.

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
	fmt.Fprintf(w, realHeading, o.machine, time.Now().UTC().Format(time.DateOnly), core.Speed/1e9, rate)
	var last [2]timed
	for _, t := range sizes()[0].tasks[:3] {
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
	if err := o.compareDDP(ctx, w, net, last[1]); err != nil {
		return err
	}
	return os.WriteFile("bench/results/quality-real.md", page.Bytes(), 0o644)
}

// timed is a real training, and for lockstep its estimate.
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

// compareDDP trains the plan of the GPT with each compression hook.
func (o options) compareDDP(ctx context.Context, w io.Writer, net *netns.Network, ours timed) error {
	fmt.Fprint(w, "\n## DistributedDataParallel\n\nThe GPT's plan on the same cores and links, in eager PyTorch with Gloo and without TLS. Its time leaves out starting, loading and saving.\n\n",
		"| program | test loss | s | over lockstep |\n|---|---:|---:|---:|\n")
	fmt.Fprintf(w, "| lockstep | %.3f | %.1f | 1.00 |\n", ours.Loss, ours.Seconds)
	for _, hook := range []string{"fp16", "PowerSGD-4"} {
		r, err := o.trainDDP(ctx, net.Hosts, ours.estimate.job, hook)
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "| DDP, %s | %.3f | %.1f | %.2f |\n", hook, r.Loss, r.Seconds, r.Seconds/ours.Seconds)
	}
	return nil
}

// trainDDP runs a rank of ddp.py on each host, with the batch, length and learning rate of a job.
func (o options) trainDDP(ctx context.Context, hosts []netns.Host, j *prepare.Job, hook string) (timed, error) {
	steps, _ := j.Length()
	results := make([]timed, len(hosts))
	ranks, ctx := errgroup.WithContext(ctx)
	for rank, host := range hosts {
		cmd := host.OnCore(ctx, rank, o.python, "bench/quality/ddp.py", filepath.Join(j.Root, "input.txt"), "--hook="+hook, fmt.Sprint("--batch=", j.Spec.GlobalBatch),
			fmt.Sprint("--steps=", steps), fmt.Sprint("--lr=", j.Spec.Net.Optimizer.Fields["lr"]), fmt.Sprint("--warmup=", j.Spec.Net.Schedule.Fields["warmup"]))
		cmd.Env = append(cmd.Environ(), fmt.Sprint("WORLD_SIZE=", len(hosts)), fmt.Sprint("RANK=", rank), "MASTER_ADDR="+hosts[0].Address, "MASTER_PORT=29500",
			"GLOO_SOCKET_IFNAME="+netns.Interface, "OMP_NUM_THREADS=1")
		ranks.Go(func() error {
			out, err := output(cmd)
			if err != nil {
				return err
			}
			return json.Unmarshal(out, &results[rank])
		})
	}
	err := ranks.Wait()
	return results[0], err
}
