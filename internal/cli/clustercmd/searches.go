package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// NewSearches returns the `lockstep searches` command.
func NewSearches() *cobra.Command {
	var s connect.Session
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "searches [SEARCH]",
		Short: "List the hyperparameter searches of a cluster, or the trials of one",
		Long: `List the hyperparameter searches of a cluster, or the trials of one.

lockstep tune -c HOST:PORT starts a search, and lockstep tune --attach SEARCH
follows it. The commands cancel, delete and download take the id of a search.
After a search was cancelled, download gets the model of its best complete trial.

Each trial is an ordinary job with the priority and quotas of its owner, and
fails if that job fails or is cancelled. A trial waits for a free worker, for a
quota, or for data that are missing or have changed. Single trials of a running
search cannot be deleted, and --keep-for counts from the end of the search.
Near its end, the remaining trials also use the workers that become free.

A search may have 1,000 trials and 500,000 epochs in total. It cannot vary the
pretrained model, and cannot be extended after it has ended.

Backups include searches, but not their data. After a restore, a search waits
until its data are uploaded again: run lockstep submit job.yaml --upload always,
and cancel that job. The search then finds the same winner.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if len(args) == 0 {
					all, err := c.Searches(ctx)
					if err != nil {
						return err
					}
					return listSearches(cmd.OutOrStdout(), all, asJSON)
				}
				search, err := c.Search(ctx, args[0])
				if err != nil {
					return err
				}
				if asJSON {
					return display.JSONLine(cmd.OutOrStdout(), jobjson.SearchOf(search))
				}
				return showSearch(cmd.OutOrStdout(), search)
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

func listSearches(out io.Writer, all []*pb.Search, asJSON bool) error {
	views := []jobjson.Search{}
	rows := [][]string{{"SEARCH", "OWNER", "STATE", "TRIALS", "BEST", "SETTINGS", "AGE", "REASON"}}
	for _, s := range all {
		var best string
		if s.Best != nil {
			best = fmt.Sprintf("%s %s %s", s.Split, s.Metric, display.Number(s.Best.Result))
		}
		reason, _, _ := strings.Cut(s.Reason, "\n")
		views = append(views, jobjson.SearchOf(s))
		rows = append(rows, []string{s.Id, s.Owner, jobjson.State(s.State), fmt.Sprintf("%d/%d", s.Done, s.Planned), best,
			strings.Join(s.GetBest().GetSettings(), " "), display.Ago(s.SubmittedAt, time.Now()), reason})
	}
	switch {
	case asJSON:
		return display.JSONLine(out, views)
	case len(all) == 0:
		return display.Lines(out, []string{"no searches yet; `lockstep tune job.yaml -c HOST:PORT` starts one"})
	}
	return display.Lines(out, display.AlignedLines(rows, len(rows[0])))
}

// showSearch prints a search with a row for each trial.
func showSearch(out io.Writer, s *pb.Search) error {
	if err := listSearches(out, []*pb.Search{s}, false); err != nil || len(s.Trials) == 0 {
		return err
	}
	rows := [][]string{{"TRIAL", "JOB", strings.ToUpper(s.Split + " " + s.Metric), "SETTINGS", "OUTCOME"}}
	for _, t := range s.Trials {
		name, result, outcome := fmt.Sprint(t.Number), display.Number(t.Result), "complete"
		if t.Number == 0 {
			name = "baseline"
		}
		switch {
		case !t.Done && s.EndedAt != nil:
			result, outcome = "", "cancelled"
		case !t.Done:
			result, outcome = "", "in progress"
		case t.Error != "":
			first, _, _ := strings.Cut(t.Error, "\n")
			result, outcome = "", "failed: "+first
		case t.Stopped > 0:
			outcome = fmt.Sprint("stopped after epoch ", t.Stopped)
		case s.Best != nil && t.Number == s.Best.Number:
			outcome = "best"
		}
		rows = append(rows, []string{name, t.JobId, result, strings.Join(t.Settings, " "), outcome})
	}
	return display.Lines(out, append([]string{""}, display.AlignedLines(rows, len(rows[0]))...))
}

// cancelJobOrSearch cancels the job or hyperparameter search with the given id. For a search, it returns a Job with the
// fields that jobs and searches have in common.
func cancelJobOrSearch(ctx context.Context, c *client.Client, id string) (*pb.Job, error) {
	s, err := c.CancelSearch(ctx, id)
	var refusal *client.Error
	if errors.As(err, &refusal) && refusal.Code == codes.NotFound {
		return c.Cancel(ctx, id)
	}
	return &pb.Job{Id: s.GetId(), Name: s.GetName(), State: s.GetState(), Owner: s.GetOwner(), SubmittedAt: s.GetSubmittedAt(), EndedAt: s.GetEndedAt()}, err
}
