//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/bench/daemons"
	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
)

// lockstep's workers try out ways to group the all-reduce in their first steps, and DistributedDataParallel (DDP)
// rebuilds its buckets in its second step. Each program is therefore timed in its last timedSteps steps.
const (
	timedSteps    = 4
	workerSteps   = 10 + timedSteps + 1 // The workers verify their last step, so it is not timed.
	ddpWarmUp     = 2
	quantizedSums = "gradients=int8"
)

// crew compares the steps of real workers with those of DDP, on the same CPUs and links. Every worker gets one batch of
// the network's usual size, so a step would take equally long on any number of workers if communication were free.
type crew struct {
	*setup
	link    link
	workers int
	cpus    int  // cpus is the number of logical CPUs of each worker.
	alone   bool // alone is true if PyTorch is missing.
}

// compareWorkers implements the subcommand workers.
func compareWorkers(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	c := crew{setup: newSetup(flags)}
	addRandomWeightsFlag(flags)
	flags.StringVar((*string)(&c.link), "link", string(sharedMemory), "shm, tcp or 1gbit; 1gbit needs root and iproute2")
	flags.IntVar(&c.workers, "workers", 2, "number of workers")
	flags.IntVar(&c.cpus, "cpus", 1, "number of logical CPUs of each worker")
	batch := flags.Int("batch", 0, "batch of each worker, if not that of the job")
	return func(ctx context.Context, w io.Writer) error {
		chosen, err := choose(flags.Args(), "minilm", "distilbert", "resnet18")
		if err != nil {
			return err
		}
		if c.link.String() == "" || c.workers < 1 || c.cpus < 1 {
			return errors.New("-link must be shm, tcp or 1gbit, and -workers and -cpus must be at least 1")
		}
		if err := describePeer(ctx, w, c.python); err != nil {
			return err
		}

		for i := range chosen {
			chosen[i] = chosen[i].withBatch(*batch)
		}
		c.writeHeading(w)
		return c.compare(ctx, w, chosen)
	}
}

func (c crew) writeHeading(w io.Writer) {
	fmt.Fprintf(w, "\nMedian steps in ms, over %s. Each worker has %d logical CPUs, and one batch of the given size.\n\n", c.link, c.cpus)
	fmt.Fprint(w, "| network | batch | workers | build | lockstep | with int8 gradients | DDP | its setting | its gradients | **ratio** | **with int8 gradients** |\n",
		"|---|---:|---:|---|---:|---:|---:|---|---|---:|---:|\n")
}

// compare writes the table rows of the given networks.
func (c crew) compare(ctx context.Context, w io.Writer, chosen []network) (err error) {
	h, err := newHosts(c.link, c.workers, c.cpus)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, h.close()) }()

	var ranks []*residentPeer
	for i := 0; i < c.workers && !c.alone; i++ {
		rank, err := startPeer(ctx, slices.Concat(h.machines[i].Prefix, []string{c.python}), "GLOO_SOCKET_IFNAME="+h.device)
		if err != nil {
			return err
		}
		defer rank.close()
		ranks = append(ranks, rank)
	}

	for _, n := range chosen {
		if err := c.compareNetwork(ctx, w, h, ranks, n); err != nil {
			return fmt.Errorf("%s on %d workers: %w", n.name, c.workers, err)
		}
	}
	return nil
}

func (c crew) compareNetwork(ctx context.Context, w io.Writer, h *hosts, ranks []*residentPeer, n network) error {
	all := n.withBatch(n.batch * c.workers)
	t, err := newTask(ctx, all, all.oneEpoch(workerSteps))
	if err != nil {
		return err
	}

	// Time DDP first, so that its processes have finished their imports when lockstep runs.
	var peer ddpStep
	if len(ranks) > 0 {
		if peer, err = c.timeDDP(ctx, ranks, all); err != nil {
			return err
		}
	}

	for program := range strings.SplitSeq(c.lockstep, ",") {
		var plain, quantized float64
		err := c.onCluster(ctx, h, program, func(cluster *daemons.Cluster, dir string) (err error) {
			plain, err = timeWorkers(ctx, cluster, dir, t)
			if err == nil && c.link == gigabit && c.workers > 1 {
				quantized, err = timeWorkers(ctx, cluster, dir, t, quantizedSums)
			}
			return err
		})
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "| %s | %d | %d | %s | %s | %s | %s | %s | %s | %s | %s |\n", n.title, n.batch, c.workers, program,
			digits(1e3*plain), digits(1e3*quantized), digits(1e3*peer.seconds), peer.setting, peer.gradients, ratio(peer.seconds, plain), ratio(peer.seconds, quantized))
	}
	return nil
}

// ratio formats how many times as fast something is that takes the second time instead of the first. A time of 0 has not
// been measured.
func ratio(theirs, ours float64) string {
	if theirs == 0 || ours == 0 {
		return "–"
	}
	return fmt.Sprintf("**%.2f**", theirs/ours)
}

// onCluster starts a coordinator and the workers, and passes them to the callback with a temporary folder.
func (c crew) onCluster(ctx context.Context, h *hosts, program string, use func(*daemons.Cluster, string) error) error {
	dir, err := tempDir()
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	machines := slices.Clone(h.machines)
	for i := range machines {
		machines[i].Env = []string{"HF_HUB_CACHE=" + hub.ConfigFromEnv(os.Getenv).CacheDir}
		if i < c.workers {
			machines[i].Args = []string{"--threads", fmt.Sprint(c.cpus)}
		}
	}
	cluster, err := daemons.Start(ctx, program, dir, machines)
	if err != nil {
		return err
	}
	defer cluster.Close()
	return use(cluster, dir)
}

// timeWorkers trains the job on all workers of the cluster, and returns the median seconds of a timed step.
func timeWorkers(ctx context.Context, cluster *daemons.Cluster, dir string, t task, sets ...string) (float64, error) {
	id, err := cluster.Submit(ctx, t.jobArgs(sets...)...)
	if err != nil {
		return 0, err
	}
	if _, err := cluster.Await(ctx, id); err != nil {
		return 0, err
	}
	trace := filepath.Join(dir, id+".json")
	if _, err := cluster.Call(ctx, "trace", id, "--out", trace); err != nil {
		return 0, err
	}
	spans, err := readSpans(trace)
	if err != nil {
		return 0, err
	}

	starts, steps := stepStarts(spans), []float64{}
	for step := t.Steps - timedSteps; step < t.Steps; step++ {
		begin, traced := starts[step]
		if !traced {
			return 0, fmt.Errorf("the trace lacks step %d", step)
		}
		steps = append(steps, (starts[step+1]-begin)/1e6)
	}
	return bench.Median(steps), nil
}

// ddpStep is the median time of DDP's step, with the precision of its passes and of the gradients that it sends.
type ddpStep struct {
	seconds            float64
	setting, gradients string
}

// timeDDP returns the fastest step of DDP, for a network whose batch is that of all ranks together.
func (c crew) timeDDP(ctx context.Context, ranks []*residentPeer, n network) (best ddpStep, err error) {
	t, err := newTask(ctx, n, n.oneEpoch(ddpWarmUp+timedSteps))
	if err != nil {
		return best, err
	}
	if t.start.dir, err = tempDir(); err != nil {
		return best, err
	}
	defer os.RemoveAll(t.start.dir)
	err = writeStart(ctx, t, t.start.dir, func(trainer *trainer) error {
		t.Trained = trainer.job.Plan.Trained()
		return nil
	})
	if err != nil {
		return best, err
	}

	// All ranks try the settings at the same time, on batches of their own size. The first rank's result counts.
	trials, own := make([]trial, len(ranks)), t
	own.batch /= len(ranks)
	if err := onRanks(ranks, func(i int) error { return ranks[i].run(own.peerArgs(c.cpus, "--trial"), &trials[i]) }); err != nil {
		return best, err
	}
	_, fastest := trials[0].fastest()

	for try, gradients := range c.ddpGradients() {
		reports := make([]peerReport, len(ranks))
		err := onRanks(ranks, func(i int) error {
			return ranks[i].run(t.peerArgs(c.cpus, fastest.flag(), "--gradients", gradients, fmt.Sprint("--rank=", i), fmt.Sprint("--ranks=", len(ranks)),
				"--store", filepath.Join(t.start.dir, fmt.Sprint("store", try))), &reports[i])
		})
		if err == nil {
			err = t.check("DDP", reports[0].Work)
		}
		if err != nil {
			return best, err
		}
		if seconds := bench.Median(reports[0].StepSeconds[ddpWarmUp:]); try == 0 || seconds < best.seconds {
			best = ddpStep{seconds, fastest.String(), gradients}
		}
	}
	return best, nil
}

// ddpGradients returns the ways of sending gradients that can be the fastest on the link. peer_ranks.py defines them.
func (c crew) ddpGradients() []string {
	switch {
	case c.workers == 1:
		return []string{"float32"}
	case c.link == gigabit:
		return []string{"float16", "float16, 2 MB buckets"}
	}
	return []string{"float32", "float16"}
}

// onRanks calls f for the index of each rank at the same time. If one call fails, it kills all ranks, because the others
// would wait for that one.
func onRanks(ranks []*residentPeer, f func(i int) error) error {
	var all errgroup.Group
	for i := range ranks {
		all.Go(func() error {
			err := f(i)
			for j := 0; j < len(ranks) && err != nil; j++ {
				_ = ranks[j].cmd.Process.Kill() // The rank may have ended already.
			}
			return err
		})
	}
	return all.Wait()
}
