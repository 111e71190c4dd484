// Command ddp compares training with several workers with DistributedDataParallel of
// PyTorch, and writes a table. bench/ddp.sh finds PyTorch and runs this program; rank.py is
// a worker in PyTorch. A complete comparison takes 40 minutes.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"time"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/bench"
)

func main() {
	table.Main("Training with two workers against PyTorch", func(flags *flag.FlagSet) func(context.Context, io.Writer) error {
		program := flags.String("lockstep", "", "the lockstep binary")
		python := flags.String("python", "/usr/bin/python3", "a Python interpreter with PyTorch")
		runs := flags.Int("runs", 61, "number of runs; the table shows medians")
		return func(ctx context.Context, w io.Writer) error {
			return write(ctx, w, bench.ScaleOptions{
				Models: flags.Args(), Workers: []int{1, 2}, Runs: *runs, RunTime: time.Second, Limit: true,
				Rank: table.Command(*program, "bench", "scale-rank"), Peer: table.Command(*python, "bench/ddp/rank.py"),
			})
		}
	})
}

func write(ctx context.Context, w io.Writer, o bench.ScaleOptions) error {
	fmt.Fprintf(w, `
Results are records per second in training of the networks of `+"`lockstep bench scale`"+`, with
one thread per worker and the same number of records for each. lockstep uses exact
arithmetic; PyTorch uses DistributedDataParallel with Gloo, and `+"`torch.compile`"+` where that is
faster. All are measured in alternation; rates are medians of %d runs of about a second.

Two workers train on twice the global batch of one (weak scaling). Both run on one host, where lockstep
uses shared memory and Gloo uses TCP. With a fixed global batch, or between machines, expect less.

A gain is how much faster two workers are than one: the median over successive runs, with its 95 %%
confidence interval. Its limit is the gain of two workers that wait for
each other after every step, but exchange no gradients. It is usually below 2, because they share the
machine and the slower core limits the throughput; other programs on the host move it either way. The last
column is above 1 where two workers of lockstep are faster.

| model | batch | lockstep, 1 worker | 2 workers | gain | limit | PyTorch, 1 worker | 2 workers | gain | lockstep / PyTorch |
|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|
`, o.Runs)
	var one bench.ScaleResult
	return bench.Scale(ctx, o, func(record any) {
		r := record.(bench.ScaleResult)
		if r.Workers == 1 {
			one = r
			return
		}
		fmt.Fprintf(w, "| %s | %d | %.0f | %.0f | %.2f (%.2f to %.2f) | %.2f | %.0f | %.0f | %.2f | %.2f |\n", r.Model, r.Batch,
			one.RecordsPerSecond, r.RecordsPerSecond, 2*r.Efficiency, 2*r.EfficiencyLow, 2*r.EfficiencyHigh, 2*r.EfficiencyLimit,
			one.PeerRecordsPerSecond, r.PeerRecordsPerSecond, 2*r.PeerEfficiency, r.PeerRatio)
	})
}
