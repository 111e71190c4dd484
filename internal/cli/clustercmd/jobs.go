// Package clustercmd implements the commands that start and operate a cluster. They list and control its jobs and
// hyperparameter searches, and administer its nodes, certificates, limits and backups.
package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/cli/jobview"
	"github.com/lockstep-ml/lockstep/internal/cli/runscmd"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/transport/oldtext"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// NewJobs returns the `lockstep jobs` command.
func NewJobs() *cobra.Command {
	var s connect.Session
	var asJSON, all bool
	cmd := &cobra.Command{
		Use:   "jobs [JOB]",
		Short: "List the jobs, or show one",
		Args:  cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				// Fetch the pending submissions before the jobs. In the other order, we would miss a job that is queued
				// between the two calls.
				pending, err := c.PendingJobs(ctx)
				if err != nil {
					return err
				}

				out := cmd.OutOrStdout()
				if len(args) == 1 {
					return showOne(ctx, c, out, args[0], pending, asJSON, all)
				}

				jobs, archived, err := c.JobSummaries(ctx, all || asJSON)
				if err != nil {
					return err
				}
				pending = slices.DeleteFunc(pending, func(p *pb.PendingJob) bool {
					return asJSON && !all || slices.ContainsFunc(jobs, func(j *pb.Job) bool { return j.Id == p.Id })
				})

				if len(jobs)+len(pending) > 0 || archived == 0 {
					err = listJobs(out, jobs, pending, asJSON)
				}
				if archived > 0 && !all && !asJSON {
					fmt.Fprintf(cmd.ErrOrStderr(), "--all also lists %s\n", display.Plural(int(archived), "archived job"))
				}
				return err
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	cliflag.JSON(cmd, &asJSON)
	cmd.Flags().BoolVar(&all, "all", false, "also list the archived jobs, which succeeded before the last 1000; --json always does. With --json, also list the jobs that are not queued. With JOB, show all epochs instead of a summary")
	return cmd
}

// showOne prints the details of one job, which may be a pending submission that has not been queued yet.
func showOne(ctx context.Context, c *client.Client, out io.Writer, id string, pending []*pb.PendingJob, asJSON, allEpochs bool) error {
	if i := slices.IndexFunc(pending, func(p *pb.PendingJob) bool { return p.Id == id }); i >= 0 {
		p := jobjson.PendingOf(pending[i])
		if asJSON {
			return display.JSONLine(out, p)
		}

		rows := [][]string{{"job", p.ID}, {"state", p.State}, {"reason", p.Reason}, {"owner", display.Dash(p.Owner)}}
		return display.Table(out, append(rows, errorRows(p.Error)...))
	}

	j, err := c.Job(ctx, id)
	if err != nil {
		return err
	}
	if asJSON {
		return display.JSONLine(out, jobjson.JobOf(j))
	}
	return showJob(out, j, allEpochs)
}

func listJobs(out io.Writer, jobs []*pb.Job, pending []*pb.PendingJob, asJSON bool) error {
	if asJSON {
		views := []any{}
		for _, j := range jobs {
			views = append(views, jobjson.JobOf(j))
		}
		for _, p := range pending {
			views = append(views, jobjson.PendingOf(p))
		}
		return display.JSONLine(out, views)
	}
	if len(jobs)+len(pending) == 0 {
		fmt.Fprintln(out, "no jobs yet; `lockstep submit job.yaml` adds one")
		return nil
	}
	rows := [][]string{{"JOB", "STATE", "EPOCH", "RESULT", "SETTINGS", "WORKERS", "AGE", "REASON"}}
	owned := slices.ContainsFunc(jobs, func(j *pb.Job) bool { return j.GetOwner() != "" }) ||
		slices.ContainsFunc(pending, func(p *pb.PendingJob) bool { return p.GetOwner() != "" })
	if owned {
		rows[0] = slices.Insert(rows[0], 1, "OWNER")
	}
	// times holds the submission time of each row below the heading. It is used to insert pending jobs in order.
	var times []time.Time
	for _, j := range jobs {
		times = append(times, j.GetSubmittedAt().AsTime())
		var result []string
		if e := runs.Result(j); e != nil {
			of := jobjson.EpochOf(e)
			result = runscmd.ResultTexts(&of)
		}
		row := []string{
			j.GetId(), jobjson.State(j.GetState()), jobview.EpochsDone(j), display.Dash(strings.Join(result, "  ")),
			display.Dash(strings.Join(j.GetSettings(), " ")), fmt.Sprintf("%d of %d-%d", len(jobjson.AtWork(j)), j.GetWorkersMin(), j.GetWorkersMax()),
			display.Ago(j.GetSubmittedAt(), time.Now()), reasonOf(j),
		}
		if owned {
			row = slices.Insert(row, 1, display.Dash(j.GetOwner()))
		}
		rows = append(rows, row)
	}

	for _, j := range pending {
		p := jobjson.PendingOf(j)
		reason, _, _ := strings.Cut(cmp.Or(p.Error, p.Reason), "\n")
		row := []string{p.ID, p.State, "-", "-", display.Dash(strings.Join(p.Settings, " ")), "-", display.Ago(j.GetSubmittedAt(), time.Now()), display.Dash(reason)}
		if owned {
			row = slices.Insert(row, 1, display.Dash(p.Owner))
		}
		i, _ := slices.BinarySearchFunc(times, j.GetSubmittedAt().AsTime(), time.Time.Compare)
		rows, times = slices.Insert(rows, 1+i, row), slices.Insert(times, i, j.GetSubmittedAt().AsTime())
	}
	return display.Table(out, rows)
}

// reasonOf returns the text of the REASON column in the list of jobs. It uses the first line of the job's error if
// there is one, otherwise of its first warning, and otherwise of the reason for its state. It returns "-" if that line
// adds nothing to the job's state.
func reasonOf(j *pb.Job) string {
	reason := j.GetReason()
	if w := j.GetWarnings(); len(w) > 0 {
		reason = "warning: " + w[0]
	}
	if j.GetError() != "" {
		reason = j.GetError()
	}
	first, _, _ := strings.Cut(reason, "\n")
	if first == jobjson.State(j.GetState()) || oldtext.UsualStart(first) {
		return "-"
	}
	return display.Dash(first)
}

// errorRows returns a row for each line of an error.
func errorRows(text string) (rows [][]string) {
	for line := range strings.Lines(strings.ReplaceAll(text, "\t", "  ")) {
		rows = append(rows, []string{"error", strings.TrimSuffix(line, "\n")})
	}
	return rows
}

func showJob(out io.Writer, j *pb.Job, allEpochs bool) error {
	rows := [][]string{
		{"job", j.GetId()},
		{"state", jobjson.State(j.GetState())},
		{"reason", display.Dash(j.GetReason())},
		{"owner", display.Dash(j.GetOwner())},
		{"progress", jobview.ProgressText(j)},
		{"records", display.Thousands(j.GetRecords())},
		{"parameters", display.Thousands(j.GetParameters())},
		{"workers", fmt.Sprintf("%d to %d, %s", j.GetWorkersMin(), j.GetWorkersMax(), display.Plural(int(j.GetLanes()), "lane"))},
		{"generation", strconv.FormatUint(j.GetGeneration(), 10)},
	}
	if len(j.GetLabels()) > 0 {
		rows = append(rows, []string{"labels", strings.Join(j.GetLabels(), ",")})
	}
	for _, m := range jobjson.AtWork(j) {
		rows = append(rows, []string{"member", fmt.Sprintf("%s at %s, lanes %v", m.GetWorkerId(), m.GetAddress(), m.GetLanes())})
	}
	if len(j.GetInvited()) > 0 {
		rows = append(rows, []string{"invited", strings.Join(j.GetInvited(), ", ") + ": preparing to join"})
	}
	if j.GetUnusedWorkers() != "" {
		rows = append(rows, []string{"unused", j.GetUnusedWorkers()})
	}
	for _, c := range j.GetCheckpoints() {
		if len(c.GetWorkerIds()) == 0 && !c.GetStored() && !c.GetCopied() {
			continue // Nobody holds this checkpoint any more, because a newer one has replaced it on the coordinators.
		}
		at := number.Position(int64(c.GetCursor().GetEpoch()), c.GetCursor().GetStep())
		rows = append(rows, []string{"checkpoint", "at " + at + " on " + holders(c)})
	}
	for _, w := range j.GetWarnings() {
		rows = append(rows, []string{"warning", w})
	}
	if n := j.GetRepeatedSteps(); n > 0 {
		rows = append(rows, []string{"repeated steps", display.Thousands(n) + ", after a gradient overflowed"})
	}
	for _, text := range jobview.NaiveTexts(j.GetNaive(), runs.Result(j).GetTestMetrics()) {
		rows = append(rows, []string{"compare with", text})
	}
	if j.GetWeightsSha256() != "" {
		rows = append(rows, []string{"weights", "sha256:" + j.GetWeightsSha256()})
	}
	rows = append(rows, errorRows(j.GetError())...)
	if err := display.Table(out, rows); err != nil {
		return err
	}
	showEpochs(out, j, allEpochs)
	return nil
}

// A history of more than maxUnabridged epochs is summarized, and the summary ends with its latestEpochs last epochs.
const (
	maxUnabridged = 6
	latestEpochs  = 3
)

// showEpochs prints the results of a job's epochs. Unless all is set, it summarizes a long history: it prints only the
// first epoch, the epoch whose model the job keeps, and the latest epochs.
func showEpochs(out io.Writer, j *pb.Job, all bool) {
	history := j.GetHistory()
	if start := runs.Start(history); start != nil {
		fmt.Fprintln(out, jobview.EpochLine(start, j.GetEpochs(), 0))
	}

	all = all || len(history) <= maxUnabridged
	kept := runs.Result(j).GetEpoch()
	omitted := 0
	for i, e := range history {
		if all || i == 0 || e.GetEpoch() == kept || i >= len(history)-latestEpochs {
			fmt.Fprintln(out, jobview.EpochLine(e, j.GetEpochs(), 0))
		} else {
			omitted++
		}
	}
	if omitted > 0 {
		fmt.Fprintf(out, "--all also shows %s\n", display.Plural(omitted, "other epoch"))
	}
}

// holders lists the places that have a copy of a checkpoint.
func holders(c *pb.Checkpoint) string {
	all := slices.Clone(c.GetWorkerIds())
	if c.GetStored() {
		all = append(all, "the coordinators")
	}
	on := display.Dash(strings.Join(all, ", "))
	if c.GetCopied() {
		on += " and in S3"
	}
	return on
}
