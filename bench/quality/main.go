//go:build linux

// Command quality measures how much sooner a cluster reaches the same model quality as a single machine. The job field
// scale makes lockstep adapt a job's hyperparameters to a cluster, and the adapted job is called a plan. README.md
// explains the method. Run the command in the root of the repository:
//
//	quality train     trains the plans whose quality is not known yet, and prints their quality
//	quality data      writes the inputs of the night-long jobs
//	quality plans     plans the jobs for the simulated clusters
//	quality profile   measures a step of the jobs and of their plans
//	quality check     compares the simulation with two real workers; needs root
//	quality traffic   compares the simulated bytes on the coordinator's link with real ones; needs root
//	quality ends      times job startup and model delivery on an emulated cluster; needs root
//	quality report    simulates the profiled jobs on their clusters, and prints the tables
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
)

// options holds the command-line flags.
type options struct {
	data, program         string
	kept, timings         string
	simulations, version  string
	size, jobs            string
	seeds, threads, cores int
	batch, slower, steps  int
	profiles, checks      string

	workers string
	spread  float64
	faster  float64
	timeout time.Duration
	again   bool
}

func (o *options) addFlags() {
	flag.StringVar(&o.data, "data", "data", "folder with the folders of the datasets: see README.md")
	flag.StringVar(&o.program, "lockstep", "dist/lockstep", "the program")
	flag.StringVar(&o.kept, "results", "bench/results/quality.jsonl", "file in which the results of trainings are kept")
	flag.StringVar(&o.timings, "timings", "bench/results/scaling.jsonl", "file in which the timings are kept")
	flag.StringVar(&o.size, "size", "long", "small, full or long, for jobs of about 1, 10 or 60 CPU minutes; or large or night")
	flag.StringVar(&o.jobs, "jobs", "", "only these jobs, such as gpt,resnet")
	flag.IntVar(&o.seeds, "seeds", 1, "train: the number of seeds; the report needs 3 of the small jobs")
	flag.IntVar(&o.threads, "threads", 0, "train: threads of the worker (default: all cores)")
	flag.StringVar(&o.simulations, "simulations", "bench/results/simulation.jsonl", "file in which the simulated plans are kept")
	o.version = defaults.Newest.Release() // Plans and timings are kept by release, and only today's can be made.
	flag.IntVar(&o.steps, "steps", 3, "profile: the number of timed steps after the first")
	flag.StringVar(&o.profiles, "profiles", "bench/results/profiles.jsonl", "file in which the measured steps are kept")
	flag.Float64Var(&o.spread, "spread", -1, "check and report: the relative standard deviation of a rank's time; if negative, that of the kept checks")
	flag.Float64Var(&o.faster, "faster", 1, "report: the forward and backward passes are this many times as fast as in the profiles")
	flag.StringVar(&o.checks, "checks", "bench/results/checks.jsonl", "file in which the checks of the simulation are kept")
	flag.IntVar(&o.cores, "cores", 8, "the cores of the machines of the large jobs")
	flag.IntVar(&o.batch, "batch", 16, "check: the global batch")
	flag.IntVar(&o.slower, "slower", 25, "check: the links are this many times slower than 1 Gbit/s")
	flag.DurationVar(&o.timeout, "timeout", 20*time.Minute, "a cell on the test bed fails after this long")
	flag.BoolVar(&o.again, "again", false, "ends and profile: also measure what has a timing; the runs of one commit give medians")
	flag.StringVar(&o.workers, "workers", "", "ends: the numbers of workers, 1 or 8 or 1,8 (default 1)")
}

func main() {
	var o options
	o.addFlags()
	flag.Parse()
	each := func(measure func(*matrix, context.Context, plans)) func(context.Context) error {
		return func(ctx context.Context) error { return o.measureAll(ctx, measure) }
	}
	commands := map[string]func(context.Context) error{"train": o.train, "report": o.report, "data": o.writeData, "traffic": o.checkTraffic,
		"plans": each((*matrix).storePlans), "profile": each((*matrix).profile), "check": each((*matrix).check), "ends": each((*matrix).ends)}
	command, ok := commands[flag.Arg(0)]
	if !ok || flag.NArg() != 1 {
		log.Fatal("usage: quality [flags] train | data | plans | profile | check | traffic | ends | report")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := command(ctx)
	stop()
	if err != nil {
		log.Fatal(err)
	}
}

const maxSeeds = 3

// selected reports whether a comma-separated list contains name. An empty list selects every name.
func selected(list, name string) bool {
	return list == "" || slices.Contains(strings.Split(list, ","), name)
}

func (o options) chosenSize() (size, error) {
	for _, s := range append(sizes(), largeSize(o.cores), nightSize()) {
		if s.name == o.size {
			return s, nil
		}
	}
	return size{}, fmt.Errorf("-size %s: expected small, full, long, large or night", o.size)
}

// train trains all plans that have no recorded result yet, and prints their quality. It finishes each seed for all
// plans before it starts the next seed, so the results are comparable whenever it is interrupted.
func (o options) train(ctx context.Context) error {
	s, err := o.chosenSize()
	kept, other := readResults(o.kept)
	if err = errors.Join(err, other); err != nil {
		return err
	}
	all, err := o.plansOf(ctx, s)
	if err != nil {
		return err
	}
	for seed := 1; seed <= min(o.seeds, maxSeeds); seed++ {
		for _, p := range all {
			for _, j := range p.all() {
				if err := kept.train(ctx, o.program, o.threads, j, p.title, seed); err != nil {
					return fmt.Errorf("%s, %s: %w", p.title, settings(j), err)
				}
			}
		}
	}
	kept.printQuality(all)
	return nil
}
