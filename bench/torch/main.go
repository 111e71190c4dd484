// Command torch compares training with PyTorch on one thread, network by network, and
// writes a table. bench/torch.sh finds PyTorch and runs this program; networks.py trains
// in PyTorch. A complete comparison takes a few minutes.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math"
	"os/exec"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/bench"
)

func main() {
	table.Main("Training on one thread against PyTorch", func(flags *flag.FlagSet) func(context.Context, io.Writer) error {
		python := flags.String("python", "/usr/bin/python3", "a Python interpreter with PyTorch")
		runs := flags.Int("runs", 31, "number of runs; the table shows medians")
		return func(ctx context.Context, w io.Writer) error {
			command := table.Command(*python, "bench/torch/networks.py")
			return write(ctx, w, bench.TorchOptions{Models: flags.Args(), Runs: *runs, Command: func(ctx context.Context) *exec.Cmd {
				return command(ctx, 0)
			}})
		}
	})
}

func write(ctx context.Context, w io.Writer, o bench.TorchOptions) error {
	fmt.Fprint(w, `
Results are records per second in training (forward, backward, update) of the
networks of `+"`lockstep bench train`"+`. Both programs are measured in alternation; results
are medians, and ratios are medians over pairs of runs, above 1 where lockstep is
faster than both eager and compiled PyTorch. "exact" uses 8 lanes. Only CPU time
counts, so other programs on the machine have little effect.

These six networks are small. The ratios do not carry over to larger ones.

| model | batch | PyTorch, eager | compiled | fast | exact | fast / PyTorch | exact / PyTorch | exact / fast |
|---|---:|---:|---:|---:|---:|---:|---:|---:|
`)
	var logs [3]float64
	count := 0
	err := bench.Torch(ctx, o, func(r any) {
		t := r.(bench.TorchResult)
		fmt.Fprintf(w, "| %s | %d | %.0f | %.0f | %.0f | %.0f | %.2f | %.2f | %.2f |\n", t.Model, t.Batch, t.Torch, t.Compiled, t.Fast, t.Exact, t.FastToTorch, t.ExactToTorch, t.ExactToFast)
		for i, ratio := range [3]float64{t.FastToTorch, t.ExactToTorch, t.ExactToFast} {
			logs[i] += math.Log(ratio)
		}
		count++
	})
	if err != nil || count == 0 {
		return err
	}
	mean := func(i int) float64 { return math.Exp(logs[i] / float64(count)) }
	fmt.Fprintf(w, "| geometric mean | | | | | | %.2f | %.2f | %.2f |\n", mean(0), mean(1), mean(2))
	return nil
}
