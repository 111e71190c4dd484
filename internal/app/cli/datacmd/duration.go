package datacmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/estimate"
	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// printDuration prints a job's estimated training time on different numbers of machines, with advice on the settings
// that limit its speed. It prints nothing if the report is nil.
func printDuration(out io.Writer, r *estimate.Report) error {
	if r == nil {
		return nil
	}
	title := "\nestimated training time, from counted operations"
	if r.Timed {
		title = "\nestimated training time, from a few timed steps"
	}
	if r.AtMost {
		title += "; early stopping may shorten it"
	}
	rows, advice := [][]string{{"MACHINES", "LINKS", "WORKERS", "TIME", "LIMITED BY"}}, []string(nil)
	for _, e := range r.Estimates {
		row := []string{"this one", "-", fmt.Sprint(e.Workers), display.Roughly(e.Seconds), display.Dash(e.Limit)}
		if e.Machines > 1 {
			row[0], row[1] = fmt.Sprint(e.Machines, " like it"), fmt.Sprint(e.LinkGbit, " Gbit/s")
		}
		if e.Latency != "" {
			row[1] += ", " + e.Latency
		}
		if e.Workers == 0 {
			row[2], row[3] = "-", "too little memory"
		}
		if line := e.Limit + ": " + e.Advice; e.Limit != "" && !slices.ContainsFunc(advice, func(s string) bool { return strings.HasSuffix(s, e.Advice) }) {
			advice = append(advice, line)
		}
		rows = append(rows, row)
	}
	if precision := r.Int8 + r.Mixed; precision != "" {
		advice = append(advice, precision)
	}
	if err := display.Text(out, title+":"); err != nil {
		return err
	}
	if err := display.Table(out, rows); err != nil || len(advice) == 0 {
		return err
	}
	return display.Text(out, strings.Join(advice, "\n"))
}

// plannedTimesNote returns a note for a job that was planned for several machines. The note explains why the speedup
// that the plan predicts differs from the ratio of the estimated training times that printDuration shows.
func plannedTimesNote(scale *job.Scale, cores int) string {
	note := "all rows are for the planned job, even on one machine; the speedup above is over the job without a plan"
	if scale.Cores != cores {
		note += fmt.Sprintf("\nthat speedup is for machines with %s, but those of the table have %d; if yours are like this one, use %s",
			display.Plural(scale.Cores, "core"), cores, remedy.Set("scale.cores", cores))
	}
	return note
}

// clusterNotes returns notes on how a job would run on the workers of a running cluster. It uses the list of workers
// that was fetched to plan the job. If there is no such list, it contacts the cluster only if the user gave
// --coordinators. The job is valid without that cluster, so a failure is only a warning.
func clusterNotes(ctx context.Context, f *jobfile.File, c *jobfile.Checked, addressed bool) []string {
	workers := f.Workers
	if workers == nil && addressed {
		var err error
		if workers, err = f.Survey(ctx, c.Given); err != nil {
			fmt.Fprintln(f.Warnings(), "lockstep: warning: no estimate for the cluster:", err)
		}
	}
	return resolve.ClusterNotes(c.Job, c.Given, workers)
}
