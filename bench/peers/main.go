// Command peers compares the arithmetic of lockstep with OpenBLAS and oneDNN and writes a
// table. bench/peers.sh builds the other program and runs this one.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os/exec"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/bench"
)

func main() {
	table.Main("One thread against OpenBLAS and oneDNN", func(flags *flag.FlagSet) func(context.Context, io.Writer) error {
		program := flags.String("peer", "", "the program built from peer.cpp")
		isa := flags.String("isa", "", "instruction set of lockstep; the peers take theirs from the environment")
		runs := flags.Int("runs", 15, "number of runs; the table shows medians")
		return func(ctx context.Context, w io.Writer) error {
			command := table.Command(*program)
			return write(ctx, w, bench.PeerOptions{Runs: *runs, ISA: *isa, Command: func(ctx context.Context) *exec.Cmd {
				return command(ctx, 0)
			}})
		}
	})
}

func write(ctx context.Context, w io.Writer, o bench.PeerOptions) error {
	fmt.Fprint(w, `
Results are in 1e9 operations per second. lockstep and the peer are measured in
alternation; the ratio is the median over pairs of runs, above 1 where lockstep is
faster. "lanes" is the exact weight gradient of 8 lanes, compared with a plain
product; "conv_weight" is exact, too, with 8 lanes. oneDNN chooses the memory layout
of convolutions, and converting operands to it is not counted; lockstep uses NCHW.

| op | shape | peer | lockstep | peer | ratio |
|---|---|---|---:|---:|---:|
`)
	return bench.Peers(ctx, o, func(r any) {
		p := r.(bench.PeerResult)
		fmt.Fprintf(w, "| %s | %s | %s | %.1f | %.1f | %.2f |\n", p.Op, p.Shape, p.Peer, p.GFlops, p.PeerGFlops, p.Ratio)
	})
}
