// Cluster writes a table of the coordinators' resource use and recovery times for large numbers of workers, and
// extrapolates it to 10,000 workers. It reads the output of `lockstep bench cluster --json` from standard input. `make
// bench-cluster` measures several cluster sizes, and bench/README.md describes the method.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/bench"
)

func main() {
	if err := write(os.Stdout, os.Stdin); err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(1)
	}
}

// row is one row of the table, which shows one metric for each cluster size.
type row struct {
	name   string
	format string
	value  func(r bench.ClusterResult) float64
}

func rows() []row {
	return []row{
		{"all workers connected and checked, s", "%.1f", func(r bench.ClusterResult) float64 { return r.Connected }},
		{"all jobs submitted and started, s", "%.1f", func(r bench.ClusterResult) float64 { return r.Started }},
		{"leader: cores", "%.2f", func(r bench.ClusterResult) float64 { return r.Leader.Processor }},
		{"follower: cores", "%.2f", func(r bench.ClusterResult) float64 { return r.Follower.Processor }},
		{"leader: memory, MB", "%.0f", func(r bench.ClusterResult) float64 { return r.Leader.Memory / 1e6 }},
		{"follower: memory, MB", "%.0f", func(r bench.ClusterResult) float64 { return r.Follower.Memory / 1e6 }},
		{"log entries per second", "%.0f", func(r bench.ClusterResult) float64 { return r.Leader.Entries }},
		{"`lockstep jobs`, s", "%.2f", func(r bench.ClusterResult) float64 { return r.List.Median }},
		{"leader killed: others answer after, s", "%.1f", func(r bench.ClusterResult) float64 { return r.ToAnswer.Median }},
		{"all workers are connected again, s", "%.1f", func(r bench.ClusterResult) float64 { return r.ToSessions.Median }},
		{"all jobs have reported progress, s", "%.1f", func(r bench.ClusterResult) float64 { return r.ToProgress.Median }},
		{"all addresses are checked again, s", "%.1f", func(r bench.ClusterResult) float64 { return r.ToChecked.Median }},
		{"new leader's CPU time until then, ms per worker", "%.1f", func(r bench.ClusterResult) float64 { return r.AdmissionCPU.Median * 1e3 }},
		{"leaders killed", "%.0f", func(r bench.ClusterResult) float64 { return float64(len(r.Elections)) }},
		{"elections after a kill, at most", "%.0f", func(r bench.ClusterResult) float64 { return float64(slices.Max(r.Elections)) }},
		{"elections at other times", "%.0f", func(r bench.ClusterResult) float64 { return float64(r.OtherElections) }},
		{"jobs whose ring was replaced", "%.0f", func(r bench.ClusterResult) float64 { return float64(r.Interrupted) }},
	}
}

func write(w io.Writer, from io.Reader) error {
	var all []bench.ClusterResult
	for lines := json.NewDecoder(from); ; {
		var r bench.ClusterResult
		err := lines.Decode(&r)
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		if len(r.Elections) == 0 {
			return fmt.Errorf("the record of %d workers is without the death of a leader: measure with --kills 1 or more", r.Workers)
		}
		all = append(all, r)
	}
	if len(all) < 2 {
		return errors.New("expected records of at least two sizes, the smallest first")
	}
	last := all[len(all)-1]
	fmt.Fprintf(w, "# Coordinators with many workers\n\nRun at commit %s.\n\n%d cores, %s, %s. %d coordinators on one machine, together with the workers, which are simulated.\n"+
		"All connections use mutual TLS.\n\n| workers |",
		table.Revision(), last.CPUs, last.Go, time.Now().UTC().Format(time.DateOnly), last.Coordinators)
	for _, r := range all {
		fmt.Fprintf(w, " %d |", r.Workers)
	}
	fmt.Fprint(w, "\n|---|")
	for range all {
		fmt.Fprint(w, "---:|")
	}
	fmt.Fprint(w, "\n| jobs |")
	for _, r := range all {
		fmt.Fprintf(w, " %d |", r.Jobs)
	}
	for _, row := range rows() {
		fmt.Fprintf(w, "\n| %s |", row.name)
		for _, r := range all {
			fmt.Fprintf(w, " "+row.format+" |", row.value(r))
		}
	}
	fmt.Fprintln(w)
	return estimate(w, all)
}

// extrapolatedWorkers is the number of workers to which estimate extrapolates.
const extrapolatedWorkers = 10_000

// estimate extrapolates the measured results to a cluster of 10,000 workers, and prints the estimates. The results
// must be sorted by cluster size, smallest first.
func estimate(w io.Writer, all []bench.ClusterResult) error {
	a, b := all[len(all)-2], all[len(all)-1]
	memory := b.Leader.Memory + float64((b.Leader.Memory-a.Leader.Memory)/float64(b.Workers-a.Workers)*float64(extrapolatedWorkers-b.Workers))
	busiest := func(u func(bench.ClusterResult) bench.Usage) float64 {
		most := 0.0
		for _, r := range all {
			most = max(most, u(r).Processor/float64(r.Workers))
		}
		return extrapolatedWorkers * most
	}
	// The time includes the election, during which workers already queue up to reconnect.
	rate := float64(b.Workers) / b.ToSessions.Median
	_, err := fmt.Fprintf(w, `
For 10,000 workers, the leader would need %.1f cores, each follower %.1f cores, and the leader %.1f GB of memory.
After an election %.0f workers connect per second, so 10,000 workers would need %.0f s.
`, busiest(func(r bench.ClusterResult) bench.Usage { return r.Leader }), busiest(func(r bench.ClusterResult) bench.Usage { return r.Follower }),
		memory/1e9, rate, extrapolatedWorkers/rate)
	return err
}
