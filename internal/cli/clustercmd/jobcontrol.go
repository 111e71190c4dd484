package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/cli/jobview"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// NewCancel returns the `lockstep cancel` command.
func NewCancel() *cobra.Command {
	cmd := jobControl("cancel JOB…", "Cancel jobs or searches; the last checkpoints are kept", cancelJobOrSearch)
	cmd.Long = `Cancel jobs or searches. The workers of a running job save a checkpoint of its
last step, for ` + "`lockstep resume` and `lockstep download --unfinished`" + `.

The trials of a search, and jobs with callbacks or a data loader in a running
program, keep only their last regular checkpoint.`
	return cmd
}

// NewResume returns the `lockstep resume` command.
func NewResume() *cobra.Command {
	return jobControl("resume JOB…", "Continue cancelled or failed jobs from their last checkpoints",
		func(ctx context.Context, c *client.Client, id string) (*pb.Job, error) { return c.Resume(ctx, id) })
}

// jobControl returns a command that applies an operation to each job in its arguments, and prints the jobs' new states.
func jobControl(use, short string, do func(context.Context, *client.Client, string) (*pb.Job, error)) *cobra.Command {
	var s connect.Session
	var asJSON bool
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Args:  cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return eachJob(&s, cmd.Context(), args, func(ctx context.Context, c *client.Client, id string) error {
				j, err := do(ctx, c, id)
				if err != nil {
					return err
				}
				if keepsCallback(j) {
					fmt.Fprintf(cmd.ErrOrStderr(), "lockstep: job %s is still waiting for the script that submitted it; to finish the job without the script's callback, cancel it and then resume it\n", j.GetId())
				}
				if startsOver(j) {
					fmt.Fprintf(cmd.ErrOrStderr(), "lockstep: %s has no checkpoint, so it starts again from the beginning\n", j.GetId())
				}
				if asJSON {
					return display.JSONLine(cmd.OutOrStdout(), jobjson.JobOf(j))
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is %s\n", j.GetId(), jobjson.State(j.GetState()))
				if len(args) == 1 {
					adviseAfterCancel(cmd, j)
				}
				return err
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

// startsOver reports whether a job that has just been resumed repeats all of its training.
func startsOver(j *pb.Job) bool {
	return j.GetState() == pb.JobState_JOB_STATE_QUEUED && j.GetStartedAt() != nil && len(j.GetCheckpoints()) == 0
}

// keepsCallback reports whether a job is waiting for a callback in the client that submitted it, and whether it will
// keep waiting after `lockstep resume`. That command removes the callback only from a suspended job whose client has
// disconnected.
func keepsCallback(j *pb.Job) bool {
	w := jobjson.ClientWait(j)
	return w.GetKind() == pb.Wait_KIND_CALLBACK && !(w.Suspended && w.ClientLost)
}

// eachJob calls the given function for each job id. If the cluster rejects a request, eachJob continues with the other
// jobs and returns all rejections together. Any other error stops it immediately.
func eachJob(s *connect.Session, ctx context.Context, ids []string, do func(ctx context.Context, c *client.Client, id string) error) error {
	var refused []error
	for _, id := range ids {
		err := s.Ask(ctx, func(ctx context.Context, c *client.Client) error { return do(ctx, c, id) })
		var refusal *client.Error
		if err != nil && !errors.As(err, &refusal) {
			return errors.Join(append(refused, err)...)
		}
		refused = append(refused, err)
	}
	return errors.Join(refused...)
}

// NewDelete returns the `lockstep delete` command.
func NewDelete() *cobra.Command {
	var s connect.Session
	cmd := &cobra.Command{
		Use:   "delete JOB…",
		Short: "Delete jobs or searches that have ended, with their checkpoints and models",
		Args:  cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return eachJob(&s, cmd.Context(), args, func(ctx context.Context, c *client.Client, id string) error {
				if err := c.Delete(ctx, id); err != nil {
					return err
				}
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s is deleted\n", id)
				return err
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	return cmd
}

// NewLogs returns the `lockstep logs` command.
func NewLogs() *cobra.Command {
	var s connect.Session
	var asJSON, follow bool
	var node string
	cmd := &cobra.Command{
		Use:   "logs JOB",
		Short: "Show the events of a job: decisions with their reasons, faults and checkpoints",
		Long: `Show the events of a job: decisions with their reasons, faults and checkpoints.
A worker that crashed during the job adds the cause when it returns.

With --node instead of JOB, show the recent log of a worker or a coordinator,
which needs the role admin. After a worker has crashed and returned, its log
begins with its last lines before the crash, and with its crash report.`,
		Example: "  lockstep logs mnist-1 --follow\n  lockstep logs --node w1",
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("node") {
				return nil
			}
			if len(args) == 0 {
				return errors.New("specify whose log to print: name a job, or give --node NAME for a worker or coordinator")
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("node") {
				if len(args) > 0 || follow || asJSON {
					return usererr.Usage(errors.New("--node prints a node's log once, as text; leave out JOB, --follow and --json"))
				}
				return s.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error { return showNodeLog(ctx, c, node, cmd.OutOrStdout()) })
			}
			return s.Follow(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				return c.Logs(ctx, args[0], follow, func(e *pb.Event) error { return showEvent(cmd.OutOrStdout(), e, asJSON) })
			})
		},
	}
	cliflag.FollowingSession(&s, cmd.Flags())
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "continue with new events until the job has ended")
	cmd.Flags().StringVar(&node, "node", "", "show the recent log of this worker or coordinator instead (for administrators)")
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

func showNodeLog(ctx context.Context, c *client.Client, node string, out io.Writer) error {
	text, err := c.NodeLog(ctx, node)
	if err != nil {
		return err
	}
	_, err = io.WriteString(out, text)
	return err
}

func showEvent(out io.Writer, e *pb.Event, asJSON bool) error {
	if asJSON {
		return display.JSONLine(out, jobjson.EventOf(e))
	}
	_, err := fmt.Fprintf(out, "%s  %-4s  %s\n", e.GetAt().AsTime().Local().Format(time.DateTime+".000"), display.OneLine(e.GetNode()), display.OneLine(e.GetMessage()))
	return err
}

// WithoutBaseUsage is the help text of the flag --without-base.
const WithoutBaseUsage = "write a small file without the frozen weights, which names the files that have them by their SHA-256"

// jobOrigin returns the origin of a file that is named after a job's id. Every cluster numbers its jobs from 1, so the
// id alone does not identify the job. If j is nil, no existing file has that origin.
func jobOrigin(j *pb.Job) *outfile.Origin {
	if j == nil {
		return &outfile.Origin{}
	}
	return &outfile.Origin{Source: fmt.Sprint(j.GetId(), "@", j.GetSubmittedAt().AsTime().UnixNano())}
}

// NewDownload returns the `lockstep download` command.
func NewDownload() *cobra.Command {
	var s connect.Session
	var path string
	var withoutBase, unfinished bool
	cmd := &cobra.Command{
		Use:   "download JOB",
		Short: "Download the model of a job, or of the winner of a search",
		Long: `Download the model of a job that has succeeded, or of the winner of a search.

With --unfinished, download the model of the last checkpoint of a running,
cancelled or failed job. It can predict, and another job can start from it with
start.weights. A worker converts the checkpoint, so one must be alive and have
enough free memory to train the job.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if unfinished && withoutBase {
				return usererr.Usage(errors.New("--unfinished always writes a self-contained model, so leave out --without-base"))
			}
			typed := path != ""
			if err := outfile.Guard(cmd.Context(), outfile.Named("--out", path, outfile.ModelFile)); err != nil {
				return err
			}
			if path == "" && unfinished {
				path = unfinishedPath(args[0])
			}
			if path == "" {
				path = args[0] + ".safetensors"
			}
			return s.Follow(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				var origin *outfile.Origin
				if !typed {
					j, _ := c.Job(ctx, args[0]) // Ignore the error: the id may be that of a search, and the download reports others.
					origin = jobOrigin(j)
				}
				err := origin.Write(ctx, path, cmd.ErrOrStderr(), func() error {
					if unfinished {
						return downloadUnfinished(ctx, c, args[0], path, cmd.ErrOrStderr())
					}
					return outfile.Download(ctx, outfile.From(c, "", withoutBase), args[0], path)
				})
				if err != nil {
					return err
				}
				if withoutBase {
					outfile.NoteBase(path, cmd.ErrOrStderr())
				}
				fmt.Fprintln(cmd.OutOrStdout(), path)
				return nil
			})
		},
	}
	cliflag.FollowingSession(&s, cmd.Flags())
	cmd.Flags().StringVarP(&path, "out", "o", "", "file to write (default JOB.safetensors, or JOB-unfinished.safetensors)")
	cmd.Flags().BoolVar(&unfinished, "unfinished", false, "write the model of the last checkpoint of a job that has not succeeded")
	config.Isolate(cmd.Flags().Lookup("unfinished"), "download-unfinished") // LOCKSTEP_UNFINISHED is for `lockstep train`.
	cmd.Flags().BoolVar(&withoutBase, "without-base", false, WithoutBaseUsage)
	return cmd
}

// NewWatch returns the `lockstep watch` command.
func NewWatch(r job.Reader) *cobra.Command {
	var s connect.Session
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
			return s.Follow(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if asJSON {
					return jobview.WatchJSON(ctx, c, args[0], cmd.OutOrStdout())
				}
				j, err := jobview.Watch(ctx, c, r, args[0], cmd.OutOrStdout())
				if err != nil {
					return err
				}
				return jobview.Conclude(j, cmd.OutOrStdout(), runner.ScoredAnswers(ctx, c, j), nil)
			})
		},
	}
	cliflag.FollowingSession(&s, cmd.Flags())
	cliflag.JSON(cmd, &asJSON)
	return cmd
}
