package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/estimate"
)

// printDuration prints the estimated durations of a job, and advice on the settings that limit them. r may be nil.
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
		row := []string{"this one", "-", fmt.Sprint(e.Workers), roughly(e.Seconds), dash(e.Limit)}
		if e.Machines > 1 {
			row[0], row[1] = fmt.Sprint(e.Machines, " like it"), fmt.Sprint(e.LinkGbit, " Gbit/s")
		}
		if e.Workers == 0 {
			row[2], row[3] = "-", "too little memory"
		}
		if line := e.Limit + ": " + e.Advice; e.Limit != "" && !slices.Contains(advice, line) {
			advice = append(advice, line)
		}
		rows = append(rows, row)
	}
	if err := printText(out, title+":"); err != nil {
		return err
	}
	if err := table(out, rows); err != nil || len(advice) == 0 {
		return err
	}
	return printText(out, strings.Join(advice, "\n"))
}

// roughly formats an estimated number of seconds in one unit, with about two significant digits.
func roughly(seconds float64) string {
	value, unit := seconds, "s"
	switch {
	case seconds < 1:
		return "< 1 s"
	case seconds >= 48*3600:
		value, unit = seconds/(24*3600), "days"
	case seconds >= 100*60:
		value, unit = seconds/3600, "h"
	case seconds >= 100:
		value, unit = seconds/60, "min"
	}
	if value < 9.95 {
		return fmt.Sprintf("%.1f %s", value, unit)
	}
	return thousands(int64(value+0.5)) + " " + unit
}
