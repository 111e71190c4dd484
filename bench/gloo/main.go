// Command gloo compares the ring with Gloo, the library by which PyTorch sums
// gradients on processors, and writes a table. bench/gloo.sh finds PyTorch and runs it; rank.py is
// the other side. A whole comparison takes a few minutes.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/bench"
)

func main() {
	table.Main("All-reduce against Gloo", func(flags *flag.FlagSet) func(context.Context, io.Writer) error {
		program := flags.String("lockstep", "", "the lockstep binary")
		python := flags.String("python", "/usr/bin/python3", "a Python interpreter with PyTorch")
		runs := flags.Int("runs", 9, "number of runs; the table shows medians")
		return func(ctx context.Context, w io.Writer) error {
			return write(ctx, w, bench.AllReduceOptions{
				Runs: *runs, Rank: table.Command(*program, "bench", "allreduce-rank"), Peer: table.Command(*python, "bench/gloo/rank.py"),
			})
		}
	})
}

func write(ctx context.Context, w io.Writer, o bench.AllReduceOptions) error {
	fmt.Fprint(w, `
All-reduce of int32 vectors over processes on loopback: `+"`lockstep bench allreduce`"+` and
Gloo in alternation, medians. GB/s is the bus bandwidth, 2(n-1)/n * bytes / seconds.
"bare TCP" passes the same bytes around the same ring without adding them. CPU
time is that of all ranks together for one all-reduce. Ratios above 1 favour lockstep.
Gloo uses TCP in both tables.
`)
	fmt.Fprint(w, "\n## lockstep over TCP, as between machines\n")
	o.TCP = true
	if err := writeTable(ctx, w, o); err != nil {
		return err
	}
	fmt.Fprint(w, "\n## lockstep through shared memory, as on one Linux host\n")
	o.TCP = false
	return writeTable(ctx, w, o)
}

func writeTable(ctx context.Context, w io.Writer, o bench.AllReduceOptions) error {
	fmt.Fprint(w, `
| ranks | KiB | lockstep GB/s | Gloo GB/s | lockstep / Gloo | lockstep / bare TCP | lockstep CPU ms | Gloo CPU ms |
|---:|---:|---:|---:|---:|---:|---:|---:|
`)
	for _, o.World = range []int{2, 4} {
		err := bench.AllReduce(ctx, o, func(record any) {
			r := record.(bench.AllReduceResult)
			fmt.Fprintf(w, "| %d | %d | %.2f | %.2f | %.2f | %.2f | %.2f | %.2f |\n", r.World, r.Bytes>>10,
				r.BusGBps, r.PeerGBps, r.PeerRatio, r.TCPRatio, 1e3*r.CPUSeconds, 1e3*r.PeerCPUSeconds)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
