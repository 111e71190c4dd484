//go:build linux

package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/bench/cores"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// simulateCores writes the results of `lockstep bench cores` for some networks.
func simulateCores(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	runs := flags.Int("runs", 3, "number of steps for each number of cores")
	var sets []string
	flags.Func("set", "a change to the jobs, such as precision=mixed", appendTo(&sets))
	return func(ctx context.Context, w io.Writer) error {
		names := flags.Args()
		if len(names) == 0 {
			names = []string{"gpt256", "resnet18", "smollm2", "minilm", "lstm", "efficientnet", "vit-tiny", "regnet"}
		}
		fmt.Fprint(w, "\n| network, batch | one core, s | 2 cores, measured | 2, simulated | **8** | **64** | 64 by the cost model | ",
			"fork-joins at 64 | with under 48 parts | serial work, % | lost at 64, %: serial, imbalance, overhead, sync, memory |\n",
			"|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---|\n")
		for _, name := range names {
			chosen, err := choose([]string{name})
			if err != nil {
				return err
			}
			for _, n := range chosen {
				if err := n.simulate(ctx, w, max(*runs, 1), sets); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

// simulate simulates the network's training step on several numbers of cores, and writes the results as a table row.
func (n network) simulate(ctx context.Context, w io.Writer, runs int, sets []string) error {
	t, err := newTask(ctx, n, n.plan(shortJob))
	if err != nil {
		return err
	}
	j, err := t.prepare(ctx, append([]string{setFloat32}, sets...)...)
	if err != nil {
		return err
	}
	r, err := cores.Run(ctx, j, []int{1, 2, 8, 64}, runs, func(int) {})
	if err != nil {
		return err
	}
	priced := func(threads int) float64 {
		return j.Cost().Step([]cost.Worker{{Threads: threads}}, cost.Link{}).Seconds()
	}
	all, lost := r[3], r[3].Lost
	_, err = fmt.Fprintf(w, "| %s, %d | %s | %.2f | %.2f | **%.1f** | **%.0f** | %.0f | %d | %d | %.2f | %.0f, %.0f, %.0f, %.0f, %.0f |\n",
		strings.Join(slices.Concat([]string{n.title}, sets), ", "), n.batch, digits(r[0].SimulatedSeconds), r[1].MeasuredSpeedup, r[1].SimulatedSpeedup,
		r[2].SimulatedSpeedup, all.SimulatedSpeedup, priced(1)/priced(64), all.Forks, all.NarrowForks, 100*all.SerialWork,
		100*lost.Serial, 100*lost.Imbalance, 100*lost.Overhead, 100*lost.Sync, 100*lost.Memory)
	return err
}
