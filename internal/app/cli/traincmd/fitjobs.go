package traincmd

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/resume"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxFitJobs bounds the job files that fit-jobs downloads and decodes.
const maxFitJobs = 16

// fitJob is a job of a PyTorch module on a cluster. Seed and Draws are as in resume.Fit, but a job has no Draws
// if it has ended for good, or if its call has asked for them.
type fitJob struct {
	Job   string `json:"job"`
	Seed  uint64 `json:"seed"`
	Draws int    `json:"draws,omitempty"`
}

// NewFitJobs returns the hidden command fit-jobs, which prints a fitJob for each of a cluster's last jobs with a name, newest first.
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

// fitJobs leaves out the jobs before the oldest that can continue.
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
		if err != nil { // of another program, so no call of this one continues it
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

// namesDraws reports whether an override is of the field draws. From release 0.9 on, fit repeats that argument as one.
func namesDraws(setting string) bool { return strings.HasPrefix(setting, "draws=") }
