// Command gloo compares lockstep's all-reduce with Gloo, PyTorch's all-reduce library for CPUs, and writes a table.
// bench/gloo.sh locates PyTorch and runs this command, and rank.py implements the Gloo ranks. When run as root, the
// command puts each rank in its own network namespace. A whole comparison takes about two minutes.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/bench/netns"
)

func main() {
	table.Main("All-reduce against Gloo", func(flags *flag.FlagSet) func(context.Context, io.Writer) error {
		program := flags.String("lockstep", "", "the lockstep binary")
		python := flags.String("python", "python3", "a Python interpreter with PyTorch")
		runs := flags.Int("runs", 9, "number of runs; the table shows medians")
		mib := flags.Int64("mib", 0, "measure only vectors of this many MiB; 0 means 4 KiB to 256 MiB")
		return func(ctx context.Context, w io.Writer) error {
			return write(ctx, w, bench.AllReduceOptions{Runs: *runs, Bytes: *mib << 20},
				[]string{*program, "bench", "allreduce-rank"}, []string{*python, "bench/gloo/rank.py"})
		}
	})
}

// worlds returns the numbers of ranks that are measured, in ascending order.
func worlds() []int { return []int{2, 4} }

// write writes one table for TCP and one for shared memory. ours and peer are the command lines that start a lockstep
// rank and a Gloo rank.
func write(ctx context.Context, w io.Writer, o bench.AllReduceOptions, ours, peer []string) error {
	fmt.Fprint(w, `
All-reduce of int32 vectors over processes on one machine: `+"`lockstep bench allreduce`"+` and
Gloo in alternation, medians. GB/s is the bus bandwidth, 2(n-1)/n * bytes / seconds.
"bare TCP" passes the same bytes around the same ring without adding them. CPU
time is that of all ranks together for one all-reduce. Ratios above 1 favour lockstep.
Gloo uses TCP in both tables. Neither side encrypts.
`)
	o.Rank, o.Peer = table.Command(ours[0], ours[1:]...), table.Command(peer[0], peer[1:]...)
	if err := writeTCP(ctx, w, o, ours, peer); err != nil {
		return err
	}
	fmt.Fprint(w, "\n## lockstep through shared memory, as on one Linux host\n")
	return writeTable(ctx, w, o)
}

// writeTCP measures across network namespaces, or on loopback if it cannot create them.
func writeTCP(ctx context.Context, w io.Writer, o bench.AllReduceOptions, ours, peer []string) (err error) {
	fmt.Fprint(w, "\n## lockstep over TCP, as between machines\n\n")
	o.TCP = true
	network, err := netns.New(slices.Max(worlds()))
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench-gloo: using loopback:", err)
		fmt.Fprintln(w, "All ranks are on loopback.")
		return writeTable(ctx, w, o)
	}
	defer func() { err = errors.Join(err, network.Close()) }()
	fmt.Fprintln(w, "Each rank has a network namespace of its own; veth pairs connect them to a bridge.")
	for _, h := range network.Hosts {
		o.Hosts = append(o.Hosts, h.Address)
	}
	o.Rank, o.Peer = onHosts(network, ours), onHosts(network, peer)
	return writeTable(ctx, w, o)
}

// onHosts returns a function that creates the command for each rank, which runs in that rank's network namespace.
func onHosts(network *netns.Network, line []string) func(context.Context, int) *exec.Cmd {
	return func(ctx context.Context, rank int) *exec.Cmd {
		cmd := network.Hosts[rank].Command(ctx, line[0], line[1:]...)
		// Raise the log level, because PyTorch warns about every address that has no host name.
		cmd.Env = append(os.Environ(), "GLOO_SOCKET_IFNAME="+netns.Interface, "TORCH_CPP_LOG_LEVEL=ERROR")
		cmd.Stderr = os.Stderr
		return cmd
	}
}

func writeTable(ctx context.Context, w io.Writer, o bench.AllReduceOptions) error {
	fmt.Fprint(w, `
| ranks | KiB | lockstep GB/s | Gloo GB/s | lockstep / Gloo | lockstep / bare TCP | lockstep CPU ms | Gloo CPU ms |
|---:|---:|---:|---:|---:|---:|---:|---:|
`)
	for _, o.World = range worlds() {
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
