package traincmd

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/history/resume"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxFitJobs is the maximum number of job files that `lockstep fit-jobs` downloads and decodes.
const maxFitJobs = 16

// fitJob describes a cluster job that trains a PyTorch module, so that a repeated Python call can find and continue it.
// Seed and Draws have the same meaning as in resume.Fit.
//
// Draws is the number of epochs of data that were written in advance (see resume.PlannedDraws). It is 0 if the job can
// no longer be continued, or if the Python call set the draws argument explicitly.
type fitJob struct {
	Job   string `json:"job"`
	Seed  uint64 `json:"seed"`
	Draws int    `json:"draws,omitempty"`
}

// NewFitJobs returns the hidden `lockstep fit-jobs` command, which the Python package calls. It prints the cluster's
// most recent jobs with a given name as JSON, newest first.
func NewFitJobs(r job.Reader) *cobra.Command {
	var s connect.Session
	cmd := &cobra.Command{
		Use:    "fit-jobs NAME",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				found, err := fitJobs(ctx, c, r, args[0])
				if err != nil {
					return err
				}
				return display.JSONLine(cmd.OutOrStdout(), found)
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	return cmd
}

// fitJobs returns the cluster's most recent jobs with the given name, newest first. It goes back no further than the
// oldest job that can still be continued.
func fitJobs(ctx context.Context, c *client.Client, r job.Reader, name string) (found []fitJob, err error) {
	continues := func(j *pb.Job) bool {
		uncollected := j.OptimizerSha256 != ""
		return uncollected || j.State != pb.JobState_JOB_STATE_SUCCEEDED && j.State != pb.JobState_JOB_STATE_FAILED
	}

	jobs, _, err := c.JobSummaries(ctx, false)
	jobs = slices.DeleteFunc(jobs, func(j *pb.Job) bool { return j.Name != name })
	oldest := slices.IndexFunc(jobs, continues)
	if err != nil || oldest < 0 {
		return nil, err
	}

	for _, summary := range slices.Backward(jobs[max(oldest, len(jobs)-maxFitJobs):]) {
		j, err := c.Job(ctx, summary.Id)
		if err != nil {
			return nil, err
		}
		spec, err := r.Decode(j.Id, j.SpecYaml, nil)
		// Skip a job that this program cannot decode. Another program submitted it, so it cannot be continued from
		// here.
		if err != nil {
			continue
		}

		fit := fitJob{Job: j.Id, Seed: spec.Seed}
		if continues(j) && !slices.ContainsFunc(j.Settings, namesDraws) {
			fit.Draws = resume.PlannedDraws(spec)
		}
		found = append(found, fit)
	}
	return found, nil
}

// namesDraws reports whether a job override sets the field "draws", the number of epochs of data that are written in
// advance. Since release 0.9, lockstep.torch.fit adds such an override when its caller passes the argument of the same
// name.
func namesDraws(setting string) bool { return strings.HasPrefix(setting, "draws=") }
