//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/bench"
)

// compareBuilds times the jobs of compareTraining without PyTorch, for several builds in alternation.
func compareBuilds(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	list := flags.String("lockstep", "dist/lockstep", "the programs, separated by commas")
	runs := flags.Int("runs", 1, "number of alternating runs; the table shows medians")
	threads := flags.Int("threads", 0, "number of threads; 0 means all cores")
	length := flags.Duration("length", shortJob, "about the time of each job")
	return func(ctx context.Context, w io.Writer) error {
		chosen, err := choose(flags.Args(), "resnet18", "mobilenetv2", "gpt128", "minilm", "smollm2", "recommender-lazy")
		if err != nil {
			return err
		}
		if *runs < 1 {
			return errors.New("-runs must be at least 1")
		}
		fmt.Fprintf(w, "\nWhole jobs, and their records per second after a warm-up; medians of %d alternating runs.\n\n", *runs)
		fmt.Fprint(w, "| network | build | s | records/s | range | over the first build | MB |\n|---|---|---:|---:|---:|---:|---:|\n")
		builds := strings.Split(*list, ",")
		for _, n := range chosen {
			t, err := newTask(ctx, n, n.plan(*length))
			if err != nil {
				return err
			}
			if err := (&setup{lockstep: builds[0]}).validate(ctx, &t); err != nil {
				return err
			}
			r := result{Runs: map[string][]run{}}
			for _, build := range slices.Repeat(builds, *runs) {
				measured, err := (&setup{lockstep: build, threads: *threads}).runLockstep(ctx, t, setFloat32)
				if err != nil {
					return err
				}
				r.Runs[build] = append(r.Runs[build], measured)
			}
			for _, build := range builds {
				rates := r.values(build, stepRate)
				fmt.Fprintf(w, "| %s | %s | %.1f | %s | %s to %s | %.2f | %.0f |\n", n.title, build, r.median(build, seconds), digits(bench.Median(rates)),
					digits(slices.Min(rates)), digits(slices.Max(rates)), bench.Median(r.ratios(build, builds[0], stepRate)), r.median(build, megabytes))
			}
		}
		return nil
	}
}
