//go:build linux

package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"gonum.org/v1/gonum/stat"

	"github.com/lockstep-ml/lockstep/internal/bench"
)

// row is a network with its measurements.
type row struct {
	network
	result
}

// label returns the first cell of the row.
func (r row) label() string {
	if r.Work.short() {
		return fmt.Sprintf("%s (**only %d steps**)", r.title, r.Work.Steps)
	}
	return r.title
}

func anyShort(rows []row) bool {
	return slices.ContainsFunc(rows, func(r row) bool { return r.Work.short() })
}

// report writes the tables in Markdown.
func (all results) report(w io.Writer) {
	var rows []row
	for _, n := range networks() {
		if r, ok := all[n.name]; ok {
			rows = append(rows, row{n, r})
		}
	}
	if len(rows) > 0 {
		reportSpeed(w, rows)
		reportOtherRuns(w, rows)
		reportPrompts(w, rows)
		reportWork(w, rows)
		reportCommands(w, rows)
	}
}

func seconds(r run) float64   { return r.Seconds }
func stepRate(r run) float64  { return r.Rate }
func megabytes(r run) float64 { return r.Memory / 1e6 }
func testLoss(r run) float64  { return r.Loss }
func toExit(r run) float64    { return r.Exit }
func otherLoad(r run) float64 { return r.Others }

func (r result) values(side string, of func(run) float64) (values []float64) {
	for _, measured := range r.Runs[side] {
		values = append(values, of(measured))
	}
	return values
}

func (r result) median(side string, of func(run) float64) float64 {
	return bench.Median(r.values(side, of))
}

// ratios compares two contestants of the benchmark, each of which is a program with its settings. For each pair of
// runs, it returns the first contestant's metric divided by the second's. The callback extracts the metric from a run.
func (r result) ratios(a, b string, of func(run) float64) []float64 {
	return bench.Ratios(r.values(a, of), r.values(b, of))
}

// gains compares a run of lockstep with PyTorch at its fastest. For each pair of runs, it returns the speed-up of the
// whole job, the ratio of the training throughput, and the ratio of the peak memory.
func (r result) gains(side string) [3][]float64 {
	job, steps := r.opponents()
	return [3][]float64{r.ratios(job, side, seconds), r.ratios(side, steps, stepRate), r.ratios(side, job, megabytes)}
}

// withRange formats the median and the range of the ratios.
func withRange(ratios []float64) string {
	if len(ratios) == 1 {
		return fmt.Sprintf("**%.2f** (one pair)", ratios[0])
	}
	return fmt.Sprintf("**%.2f** (%.2f to %.2f)", bench.Median(ratios), slices.Min(ratios), slices.Max(ratios))
}

// settingOf returns the label of the PyTorch setting (precision and math library) that produced the runs in
// r.Runs[side].
func (r result) settingOf(side string) string {
	if side != theirs {
		return side
	}
	inFloat32, overall := r.Trial.fastest()
	switch {
	case len(r.Trial) == 0:
		return inFloat32.String() + " (no trial)"
	case r.Runs[r.eagerPeer()] == nil:
		return fmt.Sprintf("%s (%s was faster in the trial, but did not run)", inFloat32, overall)
	}
	return inFloat32.String()
}

func reportSpeed(w io.Writer, rows []row) {
	fmt.Fprint(w, `
The table compares `+"`lockstep train`"+` with nothing set against PyTorch's fastest setting, by [this method](../../large/README.md).
The speedup covers the time from the command to the model on disk, and the step ratio covers only steady training steps. Above 1, lockstep is faster.
`)
	if anyShort(rows) {
		fmt.Fprintf(w, "\n**Rows marked \"only N steps\" are rough**: a job needs %d steps to be sure of %d steady ones. They are in no mean, and not in the chart.\n", minSteps, minSteadySteps)
	}
	fmt.Fprint(w, `
| network | lockstep's precision | PyTorch's fastest job | lockstep, s | PyTorch, s | **speedup** | PyTorch's fastest steps | **step ratio** | **memory ratio** |
|---|---|---|---:|---:|---:|---|---:|---:|
`)
	for _, r := range rows {
		side := r.byDefault()
		job, steps := r.opponents()
		gains := r.gains(side)
		fmt.Fprintf(w, "| %s | %s | %s | %.1f | %.1f | %s | %s | %s | **%.2f** |\n", r.label(), r.precision(),
			r.settingOf(job), r.median(side, seconds), r.median(job, seconds), withRange(gains[0]),
			r.settingOf(steps), withRange(gains[1]), bench.Median(gains[2]))
	}
	reportMean(w, rows)
}

// reportMean writes the geometric means of the ratios. It leaves out the jobs in which the programs do different
// amounts of arithmetic, or hardly any.
func reportMean(w io.Writer, rows []row) {
	rows = slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return r.group == tablesGroup || r.group == promptsGroup })
	// Omit the mean if any job was too short, because a mean of only the others could hide the worst case.
	if len(rows) < 2 || anyShort(rows) {
		return
	}

	var columns [3][]float64
	for _, r := range rows {
		for i, ratios := range r.gains(r.byDefault()) {
			columns[i] = append(columns[i], bench.Median(ratios))
		}
	}
	fmt.Fprintf(w, "| *geometric mean of %d* | | | | | **%.2f** | | **%.2f** | **%.2f** |\n", len(rows),
		stat.GeometricMean(columns[0], nil), stat.GeometricMean(columns[1], nil), stat.GeometricMean(columns[2], nil))
}

// reportOtherRuns writes a table of the programs and settings whose times are not in the first table.
func reportOtherRuns(w io.Writer, rows []row) {
	var lines strings.Builder
	for _, r := range rows {
		job, _ := r.opponents()
		for _, side := range slices.Sorted(maps.Keys(r.Runs)) {
			if side == r.byDefault() || side == job {
				continue
			}

			program, gains := side, r.gains(side)
			if isPeer(side) {
				program = "PyTorch, " + r.settingOf(side)
			}
			fmt.Fprintf(&lines, "| %s | %s | %.1f | %s | %s | %.3f |\n", r.label(), program, r.median(side, seconds),
				withRange(gains[0]), withRange(gains[1]), r.median(side, testLoss))
		}
		if r.CompileFailure != "" {
			fmt.Fprintf(&lines, "| %s | PyTorch, compiled: torch.compile %s | | | | |\n", r.label(), r.CompileFailure)
		}
	}
	if lines.Len() == 0 {
		return
	}

	fmt.Fprint(w, `
## Other settings

The ratios compare each run with PyTorch's fastest setting, as above. torch.compile was tried only where the command has `+"`-compile`"+`.

| network | program | s | **speedup** | **step ratio** | test loss |
|---|---|---:|---:|---:|---:|
`, lines.String())
}

func reportWork(w io.Writer, rows []row) {
	fmt.Fprint(w, `
## The work

Cells with two numbers are lockstep / PyTorch. Test losses that differ by more than 5 % are bold. The other load is the number of cores that other programs used, in the worst run.

| network | batch | steps | test records | test loss | other load |
|---|---:|---:|---:|---:|---:|
`)
	for _, r := range rows {
		side := r.byDefault()
		peer, _ := r.opponents()
		load := slices.Max(append(r.values(side, otherLoad), r.values(peer, otherLoad)...))
		fmt.Fprintf(w, "| %s | %d | %d | %d | %s | %.2f |\n", r.label(), r.Batch, r.Work.Steps, r.Work.TestRecords,
			testLosses(r.Runs[side][0].Loss, r.Runs[peer][0].Loss), load)
	}
}

func testLosses(a, b float64) string {
	if agree(a, b, testLossTolerance) {
		return fmt.Sprintf("%.3f / %.3f", a, b)
	}
	return fmt.Sprintf("**%.3f / %.3f**", a, b)
}

// reportCommands writes the commands that have measured the rows.
func reportCommands(w io.Writer, rows []row) {
	var commands []string
	for _, r := range rows {
		if !slices.Contains(commands, r.Conditions.Command) {
			commands = append(commands, r.Conditions.Command)
		}
	}
	fmt.Fprintf(w, "\n## Commands\n\n```sh\n%s\n```\n", strings.Join(commands, "\n"))
}
