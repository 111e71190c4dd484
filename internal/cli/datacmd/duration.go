package datacmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/submission/estimate"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
)

// printDuration prints a job's estimated training time on different numbers of machines, with advice on what
// limits its speed. It prints nothing if the report is nil.
func printDuration(out io.Writer, r *estimate.Report) error {
	if r == nil {
		return nil
	}
	title := "\nestimated training time, from counted operations"
	if r.Timed {
		title = "\nestimated training time, from a few timed steps"
	}
	if r.Timed && len(r.Plan) > 0 {
		title += " on this machine, and from counted operations for the others"
	}
	if r.AtMost {
		title += "; early stopping may shorten it"
	}
	advice := limitAdvice(r.Estimates)
	if len(r.Plan) > 0 {
		advice = limitAdvice(r.Plan)
	}
	if precision := r.Int8 + r.Mixed; precision != "" {
		advice = append(advice, precision)
	}
	if err := display.Text(out, title+":"); err != nil {
		return err
	}
	if err := display.Table(out, durationRows(r)); err != nil || len(advice) == 0 {
		return err
	}
	return display.Text(out, strings.Join(advice, "\n"))
}

// durationRows returns the table of estimated training times. For a job with a plan, the table compares the job with
// and without the plan, first on this machine and then on the machines that the plan was made for.
func durationRows(r *estimate.Report) [][]string {
	rows := [][]string{{"MACHINES", "LINKS", "WORKERS", "TIME", "LIMITED BY"}}
	if len(r.Plan) == 0 {
		for _, e := range r.Estimates {
			rows = append(rows, durationRow(e))
		}
		return rows
	}

	rows[0] = slices.Insert(rows[0], 4, "SPEEDUP")
	rows[0] = slices.Insert(rows[0], 0, "JOB")
	compare := func(without, with estimate.Estimate) {
		add := func(name string, e estimate.Estimate) {
			speedup := "-"
			if e.Workers > 0 && without.Workers > 0 {
				speedup = fmt.Sprintf("%.1f", without.Seconds/e.Seconds)
			}
			rows = append(rows, append([]string{name}, slices.Insert(durationRow(e), 4, speedup)...))
		}
		add("without plan", without)
		add("with plan", with)
	}
	if r.Unplanned != nil {
		compare(*r.Unplanned, r.Estimates[0])
	}
	compare(r.Plan[0], r.Plan[1])
	return rows
}

func durationRow(e estimate.Estimate) []string {
	row := []string{"this one", "-", fmt.Sprint(e.Workers), display.Roughly(e.Seconds), display.Dash(cause(e.Limit))}
	if e.Machines > 1 {
		row[0], row[1] = fmt.Sprint(e.Machines, " like it"), fmt.Sprint(e.LinkGbit, " Gbit/s")
	}
	if e.Cores > 0 {
		row[0] = fmt.Sprint(e.Machines, " with ", display.Plural(e.Cores, "core"))
	}
	if e.Latency != "" {
		row[1] += ", " + e.Latency
	}
	if e.Workers == 0 {
		row[2], row[3] = "-", "too little memory"
	}
	return row
}

// cause describes what limits a job's speed, given the setting in [estimate.Estimate.Limit] that would lift the limit.
func cause(setting string) string {
	return cmp.Or(map[string]string{
		"gradients":     "slow network",
		"local_steps":   "slow network",
		"global_batch":  "small batch",
		"lanes":         "too few lanes",
		"workers.max":   "worker limit",
		"mode":          "model size",
		"shared_prefix": "shared prompt",
	}[setting], setting)
}

// limitAdvice returns one line for each distinct piece of advice. A line begins with the causes that it addresses.
func limitAdvice(estimates []estimate.Estimate) (lines []string) {
	causes := map[string][]string{}
	for _, e := range estimates {
		if e.Limit == "" || slices.Contains(causes[e.Advice], cause(e.Limit)) {
			continue
		}
		if causes[e.Advice] == nil {
			lines = append(lines, e.Advice)
		}
		causes[e.Advice] = append(causes[e.Advice], cause(e.Limit))
	}

	for i, advice := range lines {
		lines[i] = strings.Join(causes[advice], ", ") + ": " + advice
	}
	return lines
}

// clusterNotes returns notes on how a job would run on the workers of a running cluster. It uses the list of workers
// that was fetched to plan the job. If there is no such list, it contacts the cluster only if the user gave
// --coordinators. The job is valid without that cluster, so a failure is only a warning.
func clusterNotes(ctx context.Context, f *jobfile.File, c *jobfile.Checked, addressed bool) []string {
	workers := f.Workers
	if workers == nil && addressed {
		var err error
		if workers, err = f.Survey(ctx, c.Given); err != nil {
			fmt.Fprintln(f.Warnings(), "lockstep: warning: cannot estimate the training time on the cluster:", err)
		}
	}
	return resolve.ClusterNotes(c.Job, c.Given, workers)
}
