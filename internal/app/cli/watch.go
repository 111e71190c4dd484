package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func newWatch(r job.Reader) *cobra.Command {
	var s session
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "watch JOB",
		Short: "Follow a job until it ends",
		Long: `Follow a job until it ends, with loss, metrics, speed and time left.

The exit code is 0 if the job succeeded and 1 if it failed or was cancelled.
With --json, each line is an object: {"job": …} after each change of the job,
{"point": …} for each measured step.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.follow(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if asJSON {
					return watchJSON(ctx, c, args[0], cmd.OutOrStdout())
				}
				j, err := watch(ctx, c, r, args[0], cmd.OutOrStdout())
				if err != nil {
					return err
				}
				return conclude(j, cmd.OutOrStdout())
			})
		},
	}
	s.addFlags(cmd.Flags())
	addJSON(cmd, &asJSON)
	return cmd
}

// watch shows a job until it has ended, and returns it. It also calls the functions in also with
// each update.
func watch(ctx context.Context, c *client.Client, r job.Reader, id string, out io.Writer, also ...func(*pb.Job, []*pb.StepPoint)) (*pb.Job, error) {
	p := newProgress(r, out)
	defer p.close()
	var last *pb.Job
	err := c.Watch(ctx, id, func(r *pb.WatchResponse) error {
		if r.GetJob() != nil {
			last = r.GetJob()
		}
		p.update(last, r.GetPoints())
		for _, f := range also {
			f(last, r.GetPoints())
		}
		return nil
	})
	if err == nil && last == nil {
		err = fmt.Errorf("job %s: the coordinator sent nothing about it", id)
	}
	return last, err
}

func watchJSON(ctx context.Context, c *client.Client, id string, out io.Writer) error {
	var last *pb.Job
	err := c.Watch(ctx, id, func(r *pb.WatchResponse) error {
		var errs []error
		for _, p := range r.GetPoints() {
			errs = append(errs, jsonLine(out, map[string]any{"point": jobjson.PointOf(p)}))
		}
		if r.GetJob() != nil {
			last = r.GetJob()
			errs = append(errs, jsonLine(out, map[string]any{"job": jobjson.JobOf(last)}))
		}
		return errors.Join(errs...)
	})
	if err != nil {
		return err
	}
	return outcome(last)
}

// conclude prints the validation and test results of a job's model, or returns an error if the job did not succeed.
func conclude(j *pb.Job, out io.Writer, baselines ...*dataset.Baseline) error {
	if err := outcome(j); err != nil {
		return err
	}
	var lines []string
	e := runs.OfModel(j.GetHistory())
	if text := compareWithStart(runs.Start(j.GetHistory()), e); text != "" {
		lines = append(lines, text)
	}
	if e != nil && e.ValidationLoss != nil {
		lines = append(lines, "validation loss "+number(e.GetValidationLoss()))
		lines = append(lines, metricTexts("validation ", e.GetValidationMetrics())...)
	}
	if e != nil && e.TestLoss != nil {
		lines = append(lines, "test loss "+number(e.GetTestLoss()))
		lines = slices.Concat(lines, metricTexts("test ", e.GetTestMetrics()), naiveTexts(j.GetNaive(), e.GetTestMetrics()))
	}
	for _, b := range baselines {
		lines = append(lines, b.String())
	}
	return printLines(out, append(lines, "weights sha256:"+j.GetWeightsSha256()))
}

// compareWithStart returns a sentence if the model is worse than its start weights, or else "".
// model is the result of the model's parameters.
func compareWithStart(start, model *pb.EpochResult) string {
	if start == nil || start.GetSeen() {
		return ""
	}
	split, before, after := "test", start.GetTestLoss(), model.GetTestLoss()
	if start.ValidationLoss != nil {
		split, before, after = "validation", start.GetValidationLoss(), model.GetValidationLoss()
	}
	if !model.GetKept() && after > before+math.Abs(before)/100 {
		return fmt.Sprintf("warning: the %s loss rose from %s at the start to %s; try a lower learning rate, or set early_stop to keep the best parameters", split, number(before), number(after))
	}
	return ""
}

// outcome returns nil if the job succeeded, otherwise an error that says why not.
func outcome(j *pb.Job) error {
	switch j.GetState() {
	case pb.JobState_JOB_STATE_SUCCEEDED:
		return nil
	case pb.JobState_JOB_STATE_FAILED:
		return hint{fmt.Errorf("job %s failed: %s", j.GetId(), j.GetError()), "`lockstep logs " + j.GetId() + "` shows more"}
	}
	return hint{fmt.Errorf("job %s is %s: %s", j.GetId(), jobjson.State(j.GetState()), j.GetReason()), "`lockstep resume " + j.GetId() + "` continues it"}
}
