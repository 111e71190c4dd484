package traincmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/cli/datacmd"
	"github.com/lockstep-ml/lockstep/internal/cli/jobview"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const submitHelp = `Queue a job on a running cluster and print its id.

If the job file or its data has mistakes, they are listed with file, line, column
and what was expected, and nothing is queued.

If the coordinators do not have the data files that the job names, they are sent
from this machine, and workers get them by themselves. What the cluster already
has is not sent again, also after a broken transfer. With --out, the command
follows the job and writes its model to a file.

The command waits for a cluster that stops answering. With --watch or --out, if it
ends before its job, the same command attaches to that job and queues no other,
even if the job has succeeded meanwhile.`

// NewSubmit returns the `lockstep submit` command.
func NewSubmit(r job.Reader) *cobra.Command {
	on, f := runner.Target{Remote: true}, jobfile.File{Reader: r}
	var follow, fresh, asJSON bool
	var model string
	var parent attachment
	cmd := &cobra.Command{
		Use:   "submit FILE",
		Short: "Queue a job on a running cluster",
		Long:  submitHelp + cliflag.AutoHelp,
		Example: `  lockstep submit customers.csv --target churn --out churn.safetensors
  lockstep submit examples/digits/job.yaml --watch
  lockstep submit job.yaml --machines all -c 10.0.0.1:7400
  lockstep submit job.yaml --data-root /data --epochs 20`,
		Args: cliflag.OneFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.Path, on.Log = args[0], cmd.ErrOrStderr()
			if err := useLaunch(cmd, &on); err != nil {
				return err
			}
			if parent.attached {
				return parent.submit(cmd, f, on, model, fresh)
			}
			if (follow || model != "") && !fresh {
				on.Attach = runner.AttachUnfinished
			}
			// An interrupted `lockstep run` cancels its jobs, so running it again must also pick up cancelled jobs.
			if on.Launch != nil && !fresh {
				on.Attach = runner.AttachCancelled
			}

			cmd.SetContext(digest.With(cmd.Context(), r.Decoding.Cache))
			outputs := []outfile.Output{{Flag: "--out", Path: model, Kind: outfile.ModelFile, Successor: true}}
			if err := outfile.Guard(cmd.Context(), outfile.WithoutKinds(outputs), outfile.Job(f.Path, nil, "")); err != nil {
				return err
			}
			typed := pathscope.RedactAll(f.Overrides)
			spec, request, err := on.ReadToTrain(cmd.Context(), &f)
			if err == nil {
				err = outfile.Guard(cmd.Context(), outputs, outfile.Job(f.Path, spec, request.GetDataRoot()), f.Folder(spec, request.GetDataRoot()))
			}
			if err == nil {
				err = datacmd.PrintTypes(&f, cmd.ErrOrStderr())
			}
			if err != nil {
				return f.WithoutPlaces(err)
			}
			if model != "" {
				if err := outfile.CheckModel(cmd.Context(), model); err != nil {
					return err
				}
			}
			if len(request.Overrides) == 0 { // The request holds the resolved job, which includes the overrides.
				request.AppliedOverrides = typed
			}
			return on.With(cmd.Context(), func(ctx context.Context, c *runner.Conn) error {
				given := &jobfile.Job{Spec: spec, Root: request.GetDataRoot()}
				answer, err := c.QueueJob(ctx, given, request)
				if err != nil {
					return f.WithoutPlaces(err)
				}
				if f.Completed {
					printBaselines(ctx, c.Client, answer.GetJobId(), cmd.ErrOrStderr())
				}
				if err := submitted(ctx, cmd, c, r, spec, answer, follow || model != "", asJSON); err != nil {
					return err
				}

				if model != "" {
					c.HoldResult(answer.GetJobId())
					if err := outfile.Download(ctx, outfile.From(c.Client, r.Decoding.Cache, false), answer.GetJobId(), model); err != nil {
						return err
					}
				}
				if (follow || model != "") && !asJSON {
					newValues := on.MeasureNewValues(ctx, given)
					for _, line := range runner.NewValuesLines(newValues) {
						fmt.Fprintln(cmd.OutOrStdout(), display.OneLine(line))
					}
				}
				if follow && model == "" && !asJSON && on.Launch == nil {
					fmt.Fprintf(cmd.ErrOrStderr(), "the model is on the cluster; `lockstep download %s` writes it to a file\n", answer.GetJobId())
				}

				// Tell the cluster that the user has received the job's result. The exception is a job that was
				// submitted inside `lockstep run` without --out. Its model must stay marked as undelivered, so that
				// `lockstep run` saves it at the end.
				if on.Launch == nil || model != "" {
					c.Delivered(ctx, answer.GetJobId())
				}
				return nil
			})
		},
	}
	cliflag.FollowingSession(&on.Session, cmd.Flags())
	cliflag.JobFile(&f, cmd.Flags())
	cliflag.AutoJob(&f, cmd.Flags())
	cliflag.Training(&f, cmd)
	cliflag.Upload(&on.Send, cmd.Flags())
	cmd.Flags().StringVarP(&model, "out", "o", "", "follow the job until it ends, and write its model to this file")
	cmd.Flags().BoolVarP(&follow, "watch", "w", false, "follow the job until it ends")
	cmd.Flags().BoolVar(&fresh, "fresh", false, "queue a new job even if the same command has left one")
	cliflag.JSON(cmd, &asJSON)
	parent.addFlags(cmd.Flags())
	return cmd
}

// submitted prints the id of a newly queued job, and the notes about it. If the caller asks to follow the job, it then
// shows the job's progress until the job ends.
func submitted(ctx context.Context, cmd *cobra.Command, c *runner.Conn, r job.Reader, spec *job.Spec, answer *pb.SubmitResponse, follow, asJSON bool) (err error) {
	out := cmd.OutOrStdout()
	for _, note := range answer.GetNotes() {
		display.Warn(cmd.ErrOrStderr(), display.OneLine(display.SpellOut(ctx, note)))
	}
	id := answer.GetJobId()
	if asJSON {
		err = display.JSONLine(out, map[string]string{"job": id})
	} else {
		_, err = fmt.Fprintln(out, id)
	}
	switch {
	case err != nil || !follow:
		return err
	case asJSON:
		return jobview.WatchJSON(ctx, c.Client, id, out)
	}
	j, err := jobview.Watch(ctx, c.Client, r, id, out, c.ReportReplaced(), c.ReportIdle(ctx, spec))
	if err != nil {
		return err
	}
	return jobview.Conclude(j, out, runner.ScoredAnswers(ctx, c.Client, j), nil)
}

// printBaselines prints the metrics of trivial predictors, such as always predicting the mean, which the leader has
// computed for a job. The job is already queued, so errors are ignored.
func printBaselines(ctx context.Context, c *client.Client, id string, out io.Writer) {
	d, err := c.Describe(ctx, id)
	var about prepare.About
	if err != nil || json.Unmarshal(d.GetAbout(), &about) != nil || about.Data == nil || about.Data.Forecast != nil {
		return
	}
	for _, b := range append(about.Data.Baselines, about.Data.Baseline) {
		if b != nil {
			_ = display.Text(out, b.String())
		}
	}
}
