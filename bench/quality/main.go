// Command quality measures the time to the quality of the one-machine job, for jobs with the field scale.
// README.md has the method. Run it in the root of the repository:
//
//	quality train   trains the plans whose results are not kept yet
//	quality report  writes the tables from the kept results
//	quality real    compares two real workers with the estimates; needs root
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
)

// options are the flags.
type options struct {
	data, program, kept  string
	machine              string
	size, jobs, clusters string
	seeds, threads       int
}

func main() {
	var o options
	flag.StringVar(&o.data, "data", "data", "folder with the folders banking77, fashion-mnist and tinyshakespeare")
	flag.StringVar(&o.program, "lockstep", "dist/lockstep", "the program")
	flag.StringVar(&o.kept, "results", "bench/results/quality.jsonl", "file in which the results of trainings are kept")
	flag.StringVar(&o.size, "size", "full", "train: full, or small for jobs of about one CPU minute")
	flag.StringVar(&o.jobs, "jobs", "", "train: only these jobs, such as gpt,resnet")
	flag.StringVar(&o.clusters, "clusters", "0123", "train: only these clusters: 0 one machine, 1 and 2 eight and 32 at 1Gbit, 3 eight at 100Mbit")
	flag.IntVar(&o.seeds, "seeds", maxSeeds, "train: the number of seeds")
	flag.IntVar(&o.threads, "threads", 0, "train: threads of the worker (default: all cores)")
	flag.StringVar(&o.machine, "machine", "", "real: the processor, for the heading")
	flag.Parse()
	command, ok := map[string]func(context.Context) error{"train": o.train, "report": o.report, "real": o.real}[flag.Arg(0)]
	if !ok || flag.NArg() != 1 {
		log.Fatal("usage: quality [flags] train | report | real")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := command(ctx)
	if stop(); err != nil {
		log.Fatal(err)
	}
}

const maxSeeds = 3

// train trains one seed of all plans before the next, so that it can be interrupted at any time.
func (o options) train(ctx context.Context) error {
	i := slices.IndexFunc(sizes(), func(s size) bool { return s.name == o.size })
	kept, err := readResults(o.kept)
	if i < 0 || err != nil {
		return errors.Join(err, fmt.Errorf("-size %s: expected small or full, and readable results", o.size))
	}
	s := sizes()[i]
	for seed := 1; seed <= min(o.seeds, maxSeeds); seed++ {
		for n, c := range clusters() {
			for _, t := range s.tasks {
				if !strings.Contains(o.clusters, fmt.Sprint(n)) || o.jobs != "" && !slices.Contains(strings.Split(o.jobs, ","), t.name) {
					continue
				}
				j, err := t.plan(ctx, o.data, c, s.cores)
				if err == nil {
					err = kept.train(ctx, o.program, o.threads, j, t.title, seed)
				}
				if err != nil {
					return fmt.Errorf("%s on %s: %w", t.title, c, err)
				}
			}
		}
	}
	return nil
}
