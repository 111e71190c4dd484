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
	return func(ctx context.Context, w io.Writer) error {
		chosen, err := choose(flags.Args(), "resnet18", "mobilenetv2", "gpt128", "minilm", "smollm2", "recommender-lazy")
		if err != nil {
			return err
		}
		if *runs < 1 {
			return errors.New("-runs must be at least 1")
		}
		data, err := writeData()
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "\nRecords per second after a warm-up; medians of %d alternating runs.\n\n", *runs)
		fmt.Fprint(w, "| network | build | records/s | range | over the first build | MB |\n|---|---|---:|---:|---:|---:|\n")
		builds := strings.Split(*list, ",")
		for _, n := range chosen {
			rates, sizes := make([][]float64, len(builds)), make([][]float64, len(builds))
			for run := range *runs * len(builds) {
				i := run % len(builds)
				rate, size, err := (&setup{lockstep: builds[i], data: data, threads: *threads}).trainJob(ctx, n)
				if err != nil {
					return err
				}
				rates[i], sizes[i] = append(rates[i], rate), append(sizes[i], size)
			}
			for i, r := range rates {
				fmt.Fprintf(w, "| %s | %s | %s | %s to %s | %.2f | %.0f |\n", n.title, builds[i], digits(bench.Median(r)),
					digits(slices.Min(r)), digits(slices.Max(r)), bench.Median(bench.Ratios(r, rates[0])), bench.Median(sizes[i])/1e6)
			}
		}
		return nil
	}
}
