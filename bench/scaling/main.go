// Command scaling compares predictions with real workers, and threads with workers. It writes a table.
// bench/scaling.sh runs it, which takes some minutes on an idle machine.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"runtime"
	"time"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/bench/netem"
)

func main() {
	table.Main("More workers: measured and predicted", func(f *flag.FlagSet) func(context.Context, io.Writer) error {
		t := &tool{}
		f.StringVar(&t.program, "lockstep", "", "the lockstep binary")
		f.IntVar(&t.runs, "runs", 5, "runs to take the median of")
		return func(ctx context.Context, out io.Writer) error {
			t.out = out
			if err := t.check(ctx); err != nil {
				return err
			}
			return t.oneMachine(ctx)
		}
	})
}

// models are the networks that are measured.
var models = []string{"mlp", "gpt"}

// tool runs the measurements.
type tool struct {
	program string // lockstep
	runs    int
	out     io.Writer
}

// check compares predictions with processes on this machine.
func (t *tool) check(ctx context.Context) error {
	link := netem.Link{Rate: 100e6, Latency: 10 * time.Millisecond}
	fmt.Fprintf(t.out, `
## Check

Real workers (`+"`lockstep bench scale`"+`) on this machine, with links of 100 Mbit/s and 10 ms and one thread
each, against `+"`lockstep bench predict`"+`, which is told how long the workers computed, since they share the
cores. Times are those of a step, medians of %d runs. Workers without a core of their own compute one after
the other, and then wait longer than predicted.

| network | workers | computing ms | measured ms | predicted ms | predicted / measured |
|---|---:|---:|---:|---:|---:|
`, t.runs)
	for _, model := range models {
		real, err := t.scale(ctx, bench.ScaleOptions{Models: []string{model}, Workers: []int{2, 4, 8}, Link: link, RunTime: 3 * time.Second})
		if err != nil {
			return err
		}
		for _, r := range real {
			step := float64(r.Batch*r.Workers) / r.RecordsPerSecond
			all, err := t.predict(ctx, bench.PredictOptions{
				Models: []string{model}, Workers: []int{r.Workers}, Lanes: 8 * r.Workers, Runs: t.runs, Link: link,
				Computing: time.Duration(r.Computing * step * float64(time.Second)),
			})
			if err != nil {
				return err
			}
			p := all[0].StepSeconds
			fmt.Fprintf(t.out, "| %s | %d | %.0f | %.0f | %.0f | %.2f |\n", model, r.Workers, 1e3*r.Computing*step, 1e3*step, 1e3*p, p/step)
		}
	}
	return nil
}

// oneMachine compares threads with workers on this machine.
func (t *tool) oneMachine(ctx context.Context) error {
	cores := runtime.NumCPU()
	fmt.Fprintf(t.out, `
## Threads or workers

Records per second on this machine, with `+"`lockstep bench scale`"+`: one worker with %d threads, and %d workers with
one. Every worker has its own batch. Both are measured in alternation, and the ratio is the median over pairs.

| network | threads | workers | workers / threads |
|---|---:|---:|---:|
`, cores, cores)
	for _, model := range models {
		var threads, workers, ratios []float64
		for range t.runs {
			a, err := t.scale(ctx, bench.ScaleOptions{Models: []string{model}, Workers: []int{1}, Threads: cores, Runs: 1})
			if err != nil {
				return err
			}
			b, err := t.scale(ctx, bench.ScaleOptions{Models: []string{model}, Workers: []int{cores}, Runs: 1})
			if err != nil {
				return err
			}
			threads, workers = append(threads, a[0].RecordsPerSecond), append(workers, b[0].RecordsPerSecond)
			ratios = append(ratios, b[0].RecordsPerSecond/a[0].RecordsPerSecond)
		}
		fmt.Fprintf(t.out, "| %s | %.0f | %.0f | %.2f |\n", model, bench.Median(threads), bench.Median(workers), bench.Median(ratios))
	}
	return nil
}

func (t *tool) scale(ctx context.Context, o bench.ScaleOptions) (all []bench.ScaleResult, err error) {
	o.Runs, o.Rank = cmp.Or(o.Runs, t.runs), table.Command(t.program, "bench", "scale-rank")
	err = bench.Scale(ctx, o, func(r any) { all = append(all, r.(bench.ScaleResult)) })
	return all, err
}

func (t *tool) predict(ctx context.Context, o bench.PredictOptions) (all []bench.PredictResult, err error) {
	o.Rank = table.Command(t.program, "bench", "allreduce-rank")
	err = bench.Predict(ctx, o, func(r any) { all = append(all, r.(bench.PredictResult)) })
	return all, err
}
