// Package benchcmd has the flags and the output of `lockstep bench` and its subcommands. The benchmarks
// themselves are in internal/bench.
package benchcmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/bench/netem"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// NewBench returns the `lockstep bench` command.
func NewBench(r job.Reader) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure this machine, or a job on a running cluster",
		Long: `Measure this machine. Each measurement prints one record with the median of
several runs. With --json, each record is an object on its own line.
Only bench job uses a running cluster.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newBenchJob(r), newBenchGemm(), newBenchTrain(), newBenchCores(r), newBenchAllReduce(), newBenchScale(), newBenchRecovery(), newBenchCluster(), newBenchPredict(), newBenchRank(), newScaleRank())
	return cmd
}

// benchCommand returns a subcommand that runs one benchmark. The run function must call emit with each result, which is
// then printed as text or JSON.
func benchCommand(use, short string, run func(ctx context.Context, emit func(any)) error) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var failed error
			first := true
			emit := func(record any) {
				if failed == nil {
					failed = printRecord(cmd.OutOrStdout(), record, asJSON, first)
				}
				first = false
			}
			if err := run(cmd.Context(), emit); err != nil {
				return err
			}
			return failed
		},
	}
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

// printRecord prints one benchmark result as JSON, as a row of a table, or as name=value pairs.
func printRecord(out io.Writer, record any, asJSON, first bool) error {
	if asJSON {
		return display.JSONLine(out, record)
	}
	if r, ok := record.(bench.AllReduceResult); ok {
		return printAllReduce(out, r, first)
	}
	pairs, err := display.FieldsOf(record)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(out, strings.Join(pairs, "  "))
	return err
}

func newBenchAllReduce() *cobra.Command {
	o := bench.AllReduceOptions{}
	var size byteSize
	var arithmetic string
	cmd := benchCommand("allreduce", "Measure all-reduce between processes on this machine", func(ctx context.Context, emit func(any)) error {
		var err error
		if o.Rank, err = benchProcess("allreduce-rank"); err != nil {
			return err
		}
		o.Bytes, o.Float = int64(size), arithmetic == "fast"
		return bench.AllReduce(ctx, o, emit)
	})
	f := cmd.Flags()
	f.IntVar(&o.World, "world", 2, "number of ranks in the ring")
	f.Var(&size, "bytes", "size of the vector, such as 64MiB or 1GB (default: sizes from 4KiB to 256MiB)")
	addBenchRuns(f, &o.Runs, 9)
	f.StringVar(&arithmetic, "arithmetic", "exact", "exact (sums int32) or fast (sums float32)")
	f.BoolVar(&o.TCP, "tcp", false, "use TCP, as between machines, instead of shared memory")
	addLink(cmd, &o.Link)
	return cmd
}

// addBenchRuns adds the flag --runs, which sets how often a benchmark is repeated.
func addBenchRuns(f *pflag.FlagSet, runs *int, normal int) {
	f.IntVar(runs, "runs", normal, "number of runs, of which the median counts")
	// Give the flag its own name in the environment and in configuration files, because other commands use --runs for
	// the folder of recorded runs.
	config.Rename(f.Lookup("runs"), "bench-runs")
}

// printAllReduce prints one row of the table of all-reduce results. The first row is preceded by the heading.
func printAllReduce(out io.Writer, r bench.AllReduceResult, first bool) error {
	heading, link := "", ""
	if r.LinkBits > 0 {
		heading, link = fmt.Sprintf("%14s", "of the link"), fmt.Sprintf("%14.2f", r.LinkUsed)
	}
	if first {
		about := fmt.Sprintf("%d ranks, %s, checked; %d runs each, median", r.World, r.Arithmetic, r.Runs)
		if _, err := fmt.Fprintf(out, "%s\n%10s %12s %10s %16s %14s%s\n", about, "bytes", "time", "bus GB/s", "CPU s/GB", "of bare TCP", heading); err != nil {
			return err
		}
	}
	perGB := r.CPUSeconds / (r.BusGBps * r.Seconds * float64(r.World))
	_, err := fmt.Fprintf(out, "%10s %9.3f ms %10.3f %16.2f %14.2f%s\n", binarySize(r.Bytes), r.Seconds*1e3, r.BusGBps, perGB, r.TCPRatio, link)
	return err
}

// binarySize formats a byte count in the largest binary unit that divides it, so 4096 becomes "4 KiB".
func binarySize(n int64) string {
	for _, u := range []struct {
		unit string
		size int64
	}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}} {
		if n >= u.size && n%u.size == 0 {
			return fmt.Sprintf("%d %s", n/u.size, u.unit)
		}
	}
	return fmt.Sprintf("%d B", n)
}

// benchProcess returns a function that builds the command for one child process of a benchmark. The child runs the
// hidden subcommand of `lockstep bench` with the given name.
func benchProcess(name string) (func(ctx context.Context, _ int) *exec.Cmd, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("cannot find the path of the lockstep executable: %w", err)
	}
	return func(ctx context.Context, _ int) *exec.Cmd {
		cmd := exec.CommandContext(ctx, program, "bench", name)
		cmd.Stderr = os.Stderr
		return cmd
	}, nil
}

func newBenchScale() *cobra.Command {
	o := bench.ScaleOptions{}
	cmd := benchCommand("scale", "Train reference networks with several workers on this machine", func(ctx context.Context, emit func(any)) error {
		var err error
		if o.Rank, err = benchProcess("scale-rank"); err != nil {
			return err
		}
		return bench.Scale(ctx, o, emit)
	})
	f := cmd.Flags()
	f.StringSliceVar(&o.Models, "model", nil, "networks: "+strings.Join(bench.TrainModels(), ", ")+" (default: all)")
	f.IntSliceVar(&o.Workers, "workers", []int{1, 2, 4}, "numbers of workers to compare")
	config.Rename(f.Lookup("workers"), "bench-workers")
	addExchange(f, &o.Gradients, &o.LocalSteps)
	f.IntVar(&o.Threads, "threads", 1, "compute threads of each worker")
	f.StringVar(&o.Arithmetic, "arithmetic", "", "exact or fast (default: exact)")
	f.BoolVar(&o.Limit, "limit", false, "also measure what the machine allows: workers that wait for each other, but exchange no gradients")
	// Give the flag its own name in the environment and in configuration files, because the explain command uses
	// --limit for a number of records.
	config.Rename(f.Lookup("limit"), "scale-limit")
	addBenchRuns(f, &o.Runs, 7)
	addLink(cmd, &o.Link)
	return cmd
}

// addExchange adds the flags that set the precision of the exchanged gradients and how often workers exchange them.
func addExchange(f *pflag.FlagSet, gradients *string, localSteps *int) {
	f.StringVar(gradients, "gradients", "int32", "what the workers exchange: int32, int16, int8 or int4")
	f.IntVar(localSteps, "local-steps", 0, "steps that every lane takes by itself")
}

func newBenchPredict() *cobra.Command {
	o := bench.PredictOptions{}
	cmd := benchCommand("predict", "Predict how fast clusters of 1 to 4096 such machines train", func(ctx context.Context, emit func(any)) error {
		var err error
		if o.Rank, err = benchProcess("allreduce-rank"); err != nil {
			return err
		}
		return bench.Predict(ctx, o, emit)
	})
	f := cmd.Flags()
	f.StringSliceVar(&o.Models, "model", nil, "networks: "+strings.Join(bench.TrainModels(), ", ")+" (default: all)")
	f.IntSliceVar(&o.Workers, "workers", nil, "numbers of workers (default: 1,2,4 and so on up to 4096)")
	config.Rename(f.Lookup("workers"), "bench-workers")
	f.IntVar(&o.GlobalBatch, "global-batch", 0, "records per step (default: grows with the number of workers)")
	f.IntVar(&o.Lanes, "lanes", 0, "number of lanes (default: one per worker, at least 8)")
	addExchange(f, &o.Gradients, &o.LocalSteps)
	f.IntVar(&o.Threads, "threads", 1, "compute threads of each worker")
	f.StringVar(&o.Arithmetic, "arithmetic", "", "exact or fast (default: exact)")
	f.DurationVar(&o.Computing, "computing", 0, "time that a worker computes per step, such as 80ms (default: measured here)")
	f.Var(&o.Link.Rate, "rate", "rate of each worker's link, such as 1Gbit (default: unlimited)")
	f.DurationVar(&o.Link.Latency, "latency", 0, "delay from one worker to the next, such as 100us; ping shows twice as much")
	addBenchRuns(f, &o.Runs, 7)
	f.Lookup("runs").Usage = "number of steps to measure, of which the fastest counts"
	return cmd
}

// addLink adds the flags that emulate a network's bandwidth and latency between the benchmark's processes.
func addLink(cmd *cobra.Command, l *netem.Link) {
	cmd.Flags().Var(&l.Rate, "rate", "make the links between the processes as slow as a network, such as 1Gbit")
	cmd.Flags().DurationVar(&l.Latency, "latency", 0, "delay what the processes send each other, such as 10ms; ping shows twice as much")
}

func newBenchTrain() *cobra.Command {
	o := bench.TrainOptions{}
	cmd := benchCommand("train", "Train reference networks on random data", func(ctx context.Context, emit func(any)) error {
		return bench.Train(ctx, o, emit)
	})
	f := cmd.Flags()
	f.StringSliceVar(&o.Models, "model", nil, "networks: "+strings.Join(bench.TrainModels(), ", ")+" (default: all)")
	f.StringVar(&o.Arithmetic, "arithmetic", "", "exact or fast (default: exact)")
	f.IntVar(&o.Lanes, "lanes", 8, "number of lanes")
	f.IntVar(&o.Threads, "threads", 0, "compute threads (default: all cores)")
	f.StringVar(&o.ISA, "isa", "", "kernels to use: avx512, avx2, neon or portable (default: the fastest that this machine supports)")
	addBenchRuns(f, &o.Runs, 7)
	return cmd
}

func newBenchGemm() *cobra.Command {
	o := bench.GemmOptions{}
	cmd := benchCommand("gemm", "Measure matrix products and convolutions against the peak of a core", func(ctx context.Context, emit func(any)) error {
		return bench.Gemm(ctx, o, emit)
	})
	f := cmd.Flags()
	f.IntSliceVar(&o.Threads, "threads", []int{1, 2}, "numbers of threads to measure; small products use only one")
	config.Rename(f.Lookup("threads"), "bench-threads")
	f.StringVar(&o.ISA, "isa", "", "kernels to use: avx512, avx2, neon or portable (default: the fastest that this machine supports)")
	addBenchRuns(f, &o.Runs, 21)
	return cmd
}

// newBenchRank returns the hidden command that runs one process of `lockstep bench allreduce`.
func newBenchRank() *cobra.Command {
	return &cobra.Command{
		Use: "allreduce-rank", Hidden: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.AllReduceRank(cmd.Context(), cmd.InOrStdin(), display.Raw(cmd.OutOrStdout()))
		},
	}
}

// newScaleRank returns the hidden command that runs one process of `lockstep bench scale`.
func newScaleRank() *cobra.Command {
	return &cobra.Command{
		Use: "scale-rank", Hidden: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.ScaleRank(cmd.Context(), cmd.InOrStdin(), display.Raw(cmd.OutOrStdout()))
		},
	}
}

// byteSize is a flag value that holds a number of bytes, and accepts units such as MiB.
type byteSize int64

// String returns the number of bytes without a unit.
func (b *byteSize) String() string { return strconv.FormatInt(int64(*b), 10) }

// Type returns the name that help shows for the value.
func (b *byteSize) Type() string { return "bytes" }

// Set parses sizes such as 1024, 64MiB (a multiple of 1024²) or 1GB (of 1000³).
func (b *byteSize) Set(text string) error {
	units := []struct {
		suffix string
		factor int64
	}{
		{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"KB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"B", 1}, {"", 1},
	}
	for _, u := range units {
		digits, ok := strings.CutSuffix(text, u.suffix)
		if !ok {
			continue
		}
		n, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 64)
		if err != nil || n < 0 || n > (1<<62)/u.factor {
			break
		}
		*b = byteSize(n * u.factor)
		return nil
	}
	return fmt.Errorf("%q is not a size: expected a number and a unit, such as 64MiB", text)
}
