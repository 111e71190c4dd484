//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/bench/netns"
)

// compareScaling compares one worker with two, and those with DistributedDataParallel.
func compareScaling(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	s := newSetup(flags)
	length := flags.Duration("length", 45*time.Second, "about the time of each job on two cores")
	return func(ctx context.Context, w io.Writer) (err error) {
		chosen, err := choose(flags.Args(), "resnet50", "smollm2")
		if err = errors.Join(err, s.begin(ctx, w)); err != nil {
			return err
		}
		net, err := netns.New(2)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, net.Close()) }()
		fmt.Fprintf(w, `
Each worker has one core and its own network namespace, so all traffic is TCP, without TLS. The global batch is the same for one worker and for two.
DistributedDataParallel (DDP) runs in its fastest float32 setting, eager and compiled, and the faster counts. It uses Gloo,
and computes batch normalization per rank, where lockstep synchronizes it. Records per second after a warm-up.
The programs alternate, and the table shows medians. Runs of each: %d.

| network | one worker | two workers | **two / one** | DDP, two ranks | **two workers / DDP** |
|---|---:|---:|---:|---:|---:|
`, s.pairs)
		for _, n := range chosen {
			r, err := s.scale(ctx, n, *length, net)
			if err != nil {
				return err
			}
			fmt.Fprintf(w, "| %s | %s | %s | **%.2f** | %s | **%.2f** |\n", n.title, digits(bench.Median(r[0])), digits(bench.Median(r[1])),
				bench.Median(bench.Ratios(r[1], r[0])), digits(bench.Median(r[2])), bench.Median(bench.Ratios(r[1], r[2])))
		}
		return nil
	}
}

// scale returns the rates of one worker, two workers and DDP.
func (s *setup) scale(ctx context.Context, n network, length time.Duration, net *netns.Network) (rates [3][]float64, err error) {
	t, err := newTask(ctx, n, length)
	if err != nil {
		return rates, err
	}
	if t.Steps < t.warmUp()+2 {
		return rates, fmt.Errorf("%s would have %d steps: after the warm-up only the last one is left, which two workers compute twice to verify it; raise -length", n.name, t.Steps)
	}
	if err := s.validate(ctx, &t); err != nil { // the namespaces cannot download
		return rates, err
	}
	tried, err := s.runTrial(ctx, t, 1)
	if err != nil {
		return rates, err
	}
	best, _ := tried.fastest()
	modes := [][]string{{best.flag()}}
	if n.compiles() {
		modes = append(modes, []string{best.flag(), "--compile"})
	}
	ddp := make([][]float64, len(modes))
	for range s.pairs {
		for i := range 2 {
			rate, err := s.trainOnHosts(ctx, t, net, i+1)
			if err != nil {
				return rates, err
			}
			rates[i] = append(rates[i], rate)
		}
		for mode, flags := range modes {
			rate, err := s.trainDDP(ctx, t, net.Hosts, flags)
			if err != nil {
				return rates, err
			}
			ddp[mode] = append(ddp[mode], rate)
		}
	}
	rates[2] = slices.MaxFunc(ddp, func(a, b []float64) int { return cmp.Compare(bench.Median(a), bench.Median(b)) })
	return rates, nil
}

// trainDDP runs a rank of peer.py on each host, and returns the rate of the first.
func (s *setup) trainDDP(ctx context.Context, t task, hosts []netns.Host, flags []string) (float64, error) {
	reports := make([]peerReport, len(hosts))
	ranks, ctx := errgroup.WithContext(ctx)
	for rank, host := range hosts {
		cmd := host.OnCore(ctx, rank, append([]string{s.python}, t.peerArgs(1, flags...)...)...)
		cmd.Env = append(peerEnviron(cmd), fmt.Sprint("WORLD_SIZE=", len(hosts)), fmt.Sprint("RANK=", rank), "MASTER_ADDR="+hosts[0].Address, "MASTER_PORT=29500",
			"GLOO_SOCKET_IFNAME="+netns.Interface, "HF_HUB_OFFLINE=1", "OMP_NUM_THREADS=1", "TORCHINDUCTOR_COMPILE_THREADS=1")
		ranks.Go(func() error {
			_, err := measure(cmd, &reports[rank])
			return err
		})
	}
	if err := ranks.Wait(); err != nil {
		return 0, err
	}
	if err := t.check("DDP", reports[0].Work); err != nil {
		return 0, err
	}
	return window{t.warmUp() + 1, t.Steps}.rate(t.batch, reports[0].StepSeconds), nil
}

// trainOnHosts returns the rate of a job on some workers.
func (s *setup) trainOnHosts(ctx context.Context, t task, net *netns.Network, workers int) (float64, error) {
	c, err := net.StartCluster(ctx, s.lockstep, workers, false)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	out, err := c.Client(ctx, append([]string{"submit", "--watch", "--json", "--set", fmt.Sprint("workers.min=", workers)}, t.jobArgs()...)...)
	if err != nil {
		return 0, err
	}
	var result struct{ Job string }
	if err := json.NewDecoder(bytes.NewReader(out)).Decode(&result); err != nil { // the first line has the id
		return 0, fmt.Errorf("the answer of submit: %w", err)
	}
	trace := c.Path("trace.json")
	if _, err := c.Client(ctx, "trace", result.Job, "--out", trace); err != nil {
		return 0, err
	}
	rate, _, err := t.rateIn(trace)
	return rate, err
}
