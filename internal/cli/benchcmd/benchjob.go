package benchcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/internal/workflow/jobbench"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

func newBenchJob(r job.Reader) *cobra.Command {
	b, file := jobbench.Benchmark{On: runner.Target{Reader: r, Remote: true}}, jobfile.File{Reader: r}
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "job FILE",
		Short: "Measure a job on 1, 2, 4 … workers of a running cluster",
		Long: `Train a few steps of a job on 1, 2, 4 … workers of a running cluster, and on all
that it may use. Print the time of a step, the speedup, their estimates, and the
limit: computing, link, data, a straggler, or cores that are shared or busy.
FILE is a job or data, as for submit.

Each trial is an ordinary job without evaluation. It is deleted afterwards, also
after Ctrl-C. The command exits with 1 if the hashes of the trials differ.
With --json, one object is printed: trials, hashes_agree, exact, busy.`,
		Example: "  lockstep bench job job.yaml --machines all\n  lockstep bench job houses.csv --target price --json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if b.Steps < 2 || b.Steps > 1000 || b.Wait <= 0 {
				return usererr.Usage(errors.New("--steps must be from 2 to 1000, and --wait must be greater than 0"))
			}
			file.Path, b.On.Log = args[0], cmd.ErrOrStderr()
			report, err := b.Run(cmd.Context(), &file)
			if err != nil {
				err = file.WithoutPlaces(err)
			}
			if len(report.Trials) == 0 {
				return err
			}
			return cmp.Or(printTrials(cmd.OutOrStdout(), report, asJSON), report.Err(), err)
		},
	}
	f := cmd.Flags()
	cliflag.FollowingSession(&b.On.Session, f)
	cliflag.JobFile(&file, f)
	cliflag.AutoJob(&file, f)
	cliflag.Training(&file, cmd)
	cliflag.Upload(&b.On.Send, f)
	f.IntVar(&b.Steps, "steps", 20, "steps of each trial, of which the later half is timed")
	config.Rename(f.Lookup("steps"), "bench-job-steps")
	f.DurationVar(&b.Wait, "wait", 10*time.Minute, "how long a trial may wait for busy workers")
	config.Rename(f.Lookup("wait"), "bench-job-wait")
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

func printTrials(out io.Writer, r jobbench.Report, asJSON bool) error {
	if asJSON {
		return display.JSONLine(out, r)
	}

	rows := [][]string{{"WORKERS", "STEP", "EST. STEP", "SPEEDUP", "EST. SPEEDUP", "HASH", "LIMITED BY"}}
	for _, t := range r.Trials {
		limit := string(t.Limit)
		switch {
		case t.Limit == jobbench.Unknown:
			limit += " (no timeline; the time includes the slow first steps)"
		case t.Limit == jobbench.Straggler:
			limit += " " + t.Straggler
		case t.Straggler != "":
			limit += " (" + t.Straggler + " is slow)"
		}

		speedup := "-"
		if t.Speedup > 0 {
			speedup = fmt.Sprintf("%.2f", t.Speedup)
		}
		rows = append(rows, []string{fmt.Sprint(t.Workers), stepTime(t.StepSeconds), stepTime(t.EstimatedStepSeconds),
			speedup, fmt.Sprintf("%.2f", t.EstimatedSpeedup), fmt.Sprintf("%.8s", t.WeightsSHA256), limit})
	}
	if err := display.Table(out, rows); err != nil {
		return err
	}

	for _, t := range slices.Backward(r.Trials) {
		if t.Contention != "" {
			fmt.Fprintf(out, "on %s, %s\nthe estimates assume that each worker has its cores to itself\n", display.Plural(t.Workers, "worker"), display.OneLine(t.Contention))
			break
		}
	}

	if slices.ContainsFunc(r.Trials, func(t jobbench.Trial) bool { return t.Limit == jobbench.Data }) {
		fmt.Fprintln(out, "data: the workers' caches were empty at the start; measure with more --steps to see if loading stays slow")
	}
	if slices.ContainsFunc(r.Trials, func(t jobbench.Trial) bool { return t.Straggler != "" }) {
		fmt.Fprintln(out, "another program can slow a healthy worker down for a moment; measure again before you drain the worker")
	}

	switch {
	case len(r.Trials) == 1:
		return display.Text(out, "there is only one trial, so no hashes were compared")
	case r.HashesAgree:
		return display.Text(out, "the hashes agree")
	case !r.Exact:
		return display.Text(out, "the hashes differ, as they may with fast arithmetic")
	}
	return nil
}

func stepTime(seconds float64) string {
	if seconds < 0.999 {
		return fmt.Sprintf("%.3g ms", 1000*seconds)
	}
	return fmt.Sprintf("%.2f s", seconds)
}
