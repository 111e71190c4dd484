//go:build linux

package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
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
		reportContestants(w, rows)
		reportMixed(w, rows)
		reportPrompts(w, rows)
		reportWork(w, rows)
		reportConditions(w, rows)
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
The time from the command to the model on disk, of `+"`lockstep train`"+` and of a PyTorch script that does the same work.
lockstep runs in the precision that the job gets with nothing set.
It is compared with PyTorch's fastest setting of any precision, which is chosen separately for the whole job and for the steps.
PyTorch is eager unless the setting says "compiled". Its memory is that of the fastest whole job.
A speedup above 1 means that lockstep is faster; it includes the start-up of both programs.
The step ratio compares the records per second of the same runs, after a warm-up and without evaluation.
Ratios are medians over pairs of runs, with their range. [The method](../../large/README.md) has the details.
`)
	if anyShort(rows) {
		fmt.Fprintf(w, "\n**Rows marked \"only N steps\" are rough**: a job needs %d steps to be sure of %d steady ones. They are in no mean, and not in the chart.\n", minSteps, minSteadySteps)
	}
	fmt.Fprint(w, `
| network | lockstep's precision | PyTorch's fastest job | lockstep, s | PyTorch, s | **speedup** | PyTorch's fastest steps | lockstep, records/s | PyTorch, records/s | **step ratio** | lockstep, MB | PyTorch, MB | **memory ratio** |
|---|---|---|---:|---:|---:|---|---:|---:|---:|---:|---:|---:|
`)
	first := 0
	for i, r := range rows {
		side := r.byDefault()
		job, steps := r.opponents()
		gains := r.gains(side)
		fmt.Fprintf(w, "| %s | %s | %s | %.1f | %.1f | %s | %s | %s | %s | %s | %.0f | %.0f | **%.2f** |\n", r.label(), r.precision(),
			r.settingOf(job), r.median(side, seconds), r.median(job, seconds), withRange(gains[0]),
			r.settingOf(steps), digits(r.median(side, stepRate)), digits(r.median(steps, stepRate)), withRange(gains[1]),
			r.median(side, megabytes), r.median(job, megabytes), bench.Median(gains[2]))
		if i+1 == len(rows) || rows[i+1].group != r.group {
			reportMean(w, "group "+r.group, rows[first:i+1])
			first = i + 1
		}
	}
	rows = slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return r.group == tablesGroup || r.group == promptsGroup })
	if len(rows) > 0 && rows[0].group != rows[len(rows)-1].group {
		reportMean(w, "all but the recommenders", rows)
	}
}

func reportMean(w io.Writer, title string, rows []row) {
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
	fmt.Fprintf(w, "| *geometric mean of %d: %s* | | | | | **%.2f** | | | | **%.2f** | | | **%.2f** |\n", len(rows), title,
		stat.GeometricMean(columns[0], nil), stat.GeometricMean(columns[1], nil), stat.GeometricMean(columns[2], nil))
}

// reportContestants writes a table of every program and setting that ran.
func reportContestants(w io.Writer, rows []row) {
	fmt.Fprint(w, `
## All runs

The ratios compare each run with PyTorch at its fastest, as above. Other builds of lockstep run with their own defaults.
torch.compile was not tried on a network that has no row for it.

| network | program | s | **speedup** | records/s | **step ratio** | MB |
|---|---|---:|---:|---:|---:|---:|
`)
	for _, r := range rows {
		for _, side := range slices.Sorted(maps.Keys(r.Runs)) {
			program, gains := side, r.gains(side)
			if isPeer(side) {
				program = "PyTorch, " + r.settingOf(side)
			}
			fmt.Fprintf(w, "| %s | %s | %.1f | %s | %s | %s | %.0f |\n", r.label(), program, r.median(side, seconds), withRange(gains[0]),
				digits(r.median(side, stepRate)), withRange(gains[1]), r.median(side, megabytes))
		}
		if r.CompileFailure != "" {
			fmt.Fprintf(w, "| %s | PyTorch, compiled: torch.compile %s | | | | | |\n", r.label(), r.CompileFailure)
		}
	}
}

// reportMixed writes the table that compares lockstep's mixed precision with its own float32, and with PyTorch's
// fastest setting.
func reportMixed(w io.Writer, rows []row) {
	fmt.Fprint(w, `
## Mixed precision

lockstep with `+"`precision: mixed`"+`, against PyTorch in its fastest setting of any precision, and against its own float32.

| network | records/s | PyTorch's fastest steps | PyTorch, records/s | **step ratio to PyTorch** | **speedup over PyTorch** | **step ratio to float32** | memory over float32 | test loss, mixed / float32 | step ratio with both programs in float32 |
|---|---:|---|---:|---:|---:|---:|---:|---:|---:|
`)
	for _, r := range rows {
		missing := "failed"
		if r.OnlyDefault {
			missing = "not run"
		}
		if r.Runs[mixed] == nil {
			fmt.Fprintf(w, "| %s | %s | | | | | | | | |\n", r.label(), missing)
			continue
		}
		_, peer := r.opponents()
		gains := r.gains(mixed)
		fmt.Fprintf(w, "| %s | %s | %s | %s | %s | %s ", r.label(), digits(r.median(mixed, stepRate)),
			r.settingOf(peer), digits(r.median(peer, stepRate)), withRange(gains[1]), withRange(gains[0]))
		if r.Runs[ours] == nil || r.Runs[theirs] == nil {
			fmt.Fprintf(w, "| %s | | | |\n", missing)
			continue
		}
		fmt.Fprintf(w, "| %s | %.2f | %.3f / %.3f | %.2f |\n", withRange(r.ratios(mixed, ours, stepRate)), bench.Median(r.ratios(mixed, ours, megabytes)),
			r.median(mixed, testLoss), r.median(ours, testLoss), bench.Median(r.ratios(ours, theirs, stepRate)))
	}
}

func reportWork(w io.Writer, rows []row) {
	fmt.Fprint(w, `
## The work

The steps, epochs, records and parameters were checked to be equal in both programs, and so were the training tokens where a row counts them.
PyTorch's numbers are from its fastest whole job. In rows with a first loss, which lockstep computes in float32, both start from the same weights and take the records in the same order.
Test losses that differ by more than 5 % are bold. The other load is the number of cores that other programs used, in the worst run.
Cells with two numbers are lockstep / PyTorch.

| network | batch | steps | epochs | training tokens | training records | test records | trained parameters | first loss | test loss | model file, MB | steps that lockstep repeated | s until the process ends | other load |
|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|
`)
	for _, r := range rows {
		side := r.byDefault()
		peer, _ := r.opponents()
		a, b := r.Runs[side][0], r.Runs[peer][0]
		tokens, firstLosses, repeats := "–", "–", "–"
		if r.Tokens > 0 {
			tokens = fmt.Sprint(r.Tokens)
		}
		if r.FirstLoss != 0 {
			firstLosses = fmt.Sprintf("%.4f / %.4f", r.FirstLoss, b.FirstLoss)
		}
		if a.Repeats != nil {
			repeats = fmt.Sprint(*a.Repeats)
		}
		fmt.Fprintf(w, "| %s | %d | %d | %d | %s | %d | %d | %d | %s | %s | %.0f / %.0f | %s | %.1f / %.1f | %.2f / %.2f |\n", r.label(), r.Batch, r.Work.Steps, r.Work.Epochs,
			tokens, r.Work.Records, r.Work.TestRecords, r.Work.Trained, firstLosses, testLosses(a.Loss, b.Loss), float64(a.Model)/1e6, float64(b.Model)/1e6, repeats,
			r.median(side, toExit), r.median(peer, toExit), slices.Max(r.values(side, otherLoad)), slices.Max(r.values(peer, otherLoad)))
	}
}

func testLosses(a, b float64) string {
	if agree(a, b, testLossTolerance) {
		return fmt.Sprintf("%.3f / %.3f", a, b)
	}
	return fmt.Sprintf("**%.3f / %.3f**", a, b)
}

func reportConditions(w io.Writer, rows []row) {
	var order []conditions
	names := map[conditions][]string{}
	for _, r := range rows {
		if names[r.Conditions] == nil {
			order = append(order, r.Conditions)
		}
		names[r.Conditions] = append(names[r.Conditions], r.name)
	}
	fmt.Fprint(w, "\n## Commands\n\n| rows | command | CPU | date | commit |\n|---|---|---|---|---|\n")
	for _, c := range order {
		fmt.Fprintf(w, "| %s | `%s` | %s | %s | %s |\n", strings.Join(names[c], ", "), c.Command, c.CPU, c.Date, cmp.Or(c.Commit, "not noted"))
	}
}

// digits formats a rate with at least three significant digits.
func digits(x float64) string {
	if x == 0 {
		return "–"
	}
	return fmt.Sprintf("%.*f", max(0, 2-int(math.Floor(math.Log10(x)))), x)
}
