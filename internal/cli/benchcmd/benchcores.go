package benchcmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/bench/cores"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const coresHelp = `Print how much faster a step of a job gets on one worker with more cores, and
where the rest of their time goes. FILE is a job file or data, as for train.

Counts that this machine has are measured; use an idle machine. All are simulated:
one thread times every part of a real step, which is then replayed on a model of a
server (see bench/README.md). Cores are physical ones, and reading the data is
left out. With local_steps, a step is a whole round.

"step" is the simulated time, and "fork-joins" counts the operations that threads
divide. The lost time is a fraction of the time of all cores:

  serial     waiting for code that is not divided
  imbalance  waiting for the last part of an operation
  overhead   work that only the division adds
  sync       starting, waking and joining threads
  memory     waiting for operands

A larger global_batch reduces the first four. A small network gains more from several
workers, which train starts by itself.

With --json, each count is an object on its own line, with cores,
simulated_speedup, measured_speedup if it was measured, and these details.`

// busyFactor is the threshold for warning that other programs disturbed the measurement. The warning is printed if the
// wall-clock time of a step on one core exceeds its CPU time by more than this factor.
const busyFactor = 1.5

func newBenchCores(r job.Reader) *cobra.Command {
	f := jobfile.File{Reader: r}
	var counts []int
	var runs int
	var asJSON bool
	cmd := &cobra.Command{
		Use: "cores FILE", Short: "Measure and simulate a step of a job on more cores", Long: coresHelp, Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(counts) == 0 {
				counts = []int{1, 8, 64, min(machine.Threads(), cores.MaxCores)}
			}
			counts = slices.Compact(slices.Sorted(slices.Values(counts)))
			if slices.Min(counts) < 1 || slices.Max(counts) > cores.MaxCores {
				return cliflag.Usage(cmd, fmt.Errorf("--cores takes numbers from 1 to %d, such as 1,8,64", cores.MaxCores))
			}
			if runs < 1 {
				return cliflag.Usage(cmd, errors.New("--runs must be at least 1"))
			}
			f.Path = args[0]
			ctx, end := display.ReadingOnTerminal(cmd.Context(), f.Warnings())
			c, err := jobfile.Check(ctx, &f)
			end()
			if err != nil {
				return f.WithoutPlaces(err)
			}
			results, err := cores.Run(cmd.Context(), c.Job, counts, runs, func(run int) {
				fmt.Fprintf(cmd.ErrOrStderr(), "timing: %d of %d rounds done\n", run, runs+1)
			})
			if err != nil {
				return err
			}
			if r := results[0]; r.Cores == 1 && r.MeasuredSeconds > busyFactor*r.SimulatedSeconds {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning: other programs slowed down the measured steps; repeat the benchmark on an idle machine")
			}
			return printCores(cmd.OutOrStdout(), results, asJSON)
		},
	}
	cliflag.JobFile(&f, cmd.Flags())
	cliflag.AutoJob(&f, cmd.Flags())
	cliflag.Training(&f, cmd)
	cmd.Flags().IntSliceVar(&counts, "cores", nil, "numbers of cores, up to 256 (default: 1, 8, 64 and those of this machine)")
	config.Rename(cmd.Flags().Lookup("cores"), "bench-cores")
	addBenchRuns(cmd.Flags(), &runs, 3)
	cmd.Flags().Lookup("runs").Usage = "number of steps for each count; a measurement is their median"
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

// printCores prints a table with one row for each measured core count. For the largest count, it then lists the
// functions in which the cores spend the most time waiting.
func printCores(out io.Writer, results []cores.Result, asJSON bool) (err error) {
	if asJSON {
		for _, r := range results {
			err = errors.Join(err, display.JSONLine(out, r))
		}
		return err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%18s %22s %s\n", "speed-up", "", "lost in the simulation")
	b.WriteString("cores  measured  simulated       step   serial  imbalance  overhead   sync  memory  fork-joins\n")
	for _, r := range results {
		measured, l := "-", r.Lost
		if r.MeasuredSpeedup > 0 {
			measured = fmt.Sprintf("%.2f", r.MeasuredSpeedup)
		}
		fmt.Fprintf(&b, "%5d %9s %10.2f %7.1f ms %6.0f %% %8.0f %% %7.0f %% %4.0f %% %5.0f %% %11d\n", r.Cores, measured, r.SimulatedSpeedup,
			1e3*r.SimulatedSeconds, 100*l.Serial, 100*l.Imbalance, 100*l.Overhead, 100*l.Sync, 100*l.Memory, r.Forks)
	}
	if r := slices.MaxFunc(results, func(a, b cores.Result) int { return a.Cores - b.Cores }); len(r.Places) > 0 {
		fmt.Fprintf(&b, "\nOn %d simulated cores, %.2f %% of the work is not divided. Cores wait longest in these functions:\n", r.Cores, 100*r.SerialWork)
		for _, p := range r.Places[:min(len(r.Places), 5)] {
			fmt.Fprintf(&b, "%5.1f %%  %s\n", 100*(p.Serial+p.Waiting), p.Name)
		}
	}
	_, err = io.WriteString(out, b.String())
	return err
}
