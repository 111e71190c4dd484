//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/bench"
)

// builds holds the settings for comparing several builds of lockstep on the same jobs.
type builds struct {
	programs []string
	// Both lists hold overrides of job fields. Those in sets apply to all jobs. Each override in variants is measured
	// separately, and gets its own table rows.
	sets, variants []string
	runs, threads  int
}

// compareBuilds implements the subcommand time. It runs the benchmark jobs with several builds of lockstep in
// alternation, without PyTorch.
func compareBuilds(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	var b builds
	list := flags.String("lockstep", "dist/lockstep", "the programs, separated by commas")
	addRandomWeightsFlag(flags)
	flags.IntVar(&b.runs, "runs", 1, "number of alternating runs; the table shows medians")
	flags.IntVar(&b.threads, "threads", 0, "number of threads; 0 means all cores")
	length := flags.Duration("length", shortJob, "about the time of each job")
	batch := flags.Int("batch", 0, "global batch, if not that of the job")
	flags.Func("set", "a change to the jobs, such as precision=mixed", appendTo(&b.sets))
	flags.Func("vary", "a change that has rows of its own, such as lanes=4; repeat the flag to compare changes", appendTo(&b.variants))
	return func(ctx context.Context, w io.Writer) error {
		chosen, err := choose(flags.Args(), "resnet18", "mobilenetv2", "gpt128", "minilm", "smollm2", "recommender-lazy")
		if err != nil {
			return err
		}
		if b.runs < 1 {
			return errors.New("-runs must be at least 1")
		}
		b.programs = strings.Split(*list, ",")
		if len(b.variants) == 0 {
			b.variants = []string{""}
		}

		fmt.Fprintf(w, "\nWhole jobs, and their records per second after a warm-up; medians of %d alternating runs.\n\n", b.runs)
		fmt.Fprint(w, "| network | build | s | records/s | range | over the first build | median step, ms | its update, ms | MB |\n|---|---|---:|---:|---:|---:|---:|---:|---:|\n")
		for _, n := range chosen {
			n = n.withBatch(*batch)
			t, err := newTask(ctx, n, n.plan(*length))
			if err != nil {
				return err
			}
			if err := b.compare(ctx, w, t); err != nil {
				return err
			}
		}
		return nil
	}
}

// appendTo returns the handler for a repeatable flag, which appends each value to list.
func appendTo(list *[]string) func(string) error {
	return func(s string) error {
		*list = append(*list, s)
		return nil
	}
}

// compare times the job with each build of lockstep and each variant of its settings, and writes a table row for each
// combination.
func (b builds) compare(ctx context.Context, w io.Writer, t task) error {
	if err := (&setup{lockstep: b.programs[0]}).validate(ctx, &t); err != nil {
		return err
	}

	results := map[string]result{}
	for _, variant := range b.variants {
		results[variant] = result{Runs: map[string][]run{}}
	}
	for _, variant := range slices.Repeat(b.variants, b.runs) {
		sets := append([]string{setFloat32}, b.sets...)
		if variant != "" {
			sets = append(sets, variant)
		}
		for _, program := range b.programs {
			measured, err := (&setup{lockstep: program, threads: b.threads}).runLockstep(ctx, t, sets...)
			if err != nil {
				return err
			}
			results[variant].Runs[program] = append(results[variant].Runs[program], measured)
		}
	}

	for _, variant := range b.variants {
		r, title := results[variant], strings.TrimSuffix(t.title+", "+variant, ", ")
		for _, program := range b.programs {
			rates := r.values(program, stepRate)
			step := r.median(program, func(r run) float64 { return 1e3 * r.step })
			update := r.median(program, func(r run) float64 { return 1e3 * r.update })
			fmt.Fprintf(w, "| %s | %s | %.1f | %s | %s to %s | %.2f | %s | %s | %.0f |\n", title, program, r.median(program, seconds), digits(bench.Median(rates)),
				digits(slices.Min(rates)), digits(slices.Max(rates)), bench.Median(r.ratios(program, b.programs[0], stepRate)), digits(step), digits(update), r.median(program, megabytes))
		}
	}
	return nil
}

// digits formats a rate with at least three significant digits.
func digits(x float64) string {
	if x == 0 {
		return "–"
	}
	return fmt.Sprintf("%.*f", max(0, 2-int(math.Floor(math.Log10(x)))), x)
}
