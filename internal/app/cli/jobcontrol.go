package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func newCancel() *cobra.Command {
	return jobControl("cancel JOB…", "Cancel jobs or searches; the last checkpoints are kept", cancelJobOrSearch)
}

func newResume() *cobra.Command {
	return jobControl("resume JOB…", "Continue cancelled or failed jobs from their last checkpoints",
		func(ctx context.Context, c *client.Client, id string) (*pb.Job, error) { return c.Resume(ctx, id) })
}

// jobControl returns a command that changes jobs and prints their new states.
func jobControl(use, short string, do func(context.Context, *client.Client, string) (*pb.Job, error)) *cobra.Command {
	var s session
	var asJSON bool
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Args:  cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.eachJob(cmd.Context(), args, func(ctx context.Context, c *client.Client, id string) error {
				j, err := do(ctx, c, id)
				if err != nil {
					return err
				}
				if asJSON {
					return jsonLine(cmd.OutOrStdout(), jobjson.JobOf(j))
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is %s\n", j.GetId(), jobjson.State(j.GetState()))
				return err
			})
		},
	}
	s.addFlags(cmd.Flags())
	addJSON(cmd, &asJSON)
	return cmd
}

// eachJob calls do for each job, also after the cluster has refused one, and returns all refusals.
func (s *session) eachJob(ctx context.Context, ids []string, do func(ctx context.Context, c *client.Client, id string) error) error {
	var refused []error
	for _, id := range ids {
		err := s.ask(ctx, func(ctx context.Context, c *client.Client) error { return do(ctx, c, id) })
		var refusal *client.Error
		if err != nil && !errors.As(err, &refusal) {
			return errors.Join(append(refused, err)...)
		}
		refused = append(refused, err)
	}
	return errors.Join(refused...)
}

func newDelete() *cobra.Command {
	var s session
	cmd := &cobra.Command{
		Use:   "delete JOB…",
		Short: "Delete jobs or searches that have ended, with their checkpoints and models",
		Args:  cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.eachJob(cmd.Context(), args, func(ctx context.Context, c *client.Client, id string) error {
				if err := c.Delete(ctx, id); err != nil {
					return err
				}
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s is deleted\n", id)
				return err
			})
		},
	}
	s.addFlags(cmd.Flags())
	return cmd
}

func newLogs() *cobra.Command {
	var s session
	var asJSON, follow bool
	cmd := &cobra.Command{
		Use:   "logs JOB",
		Short: "Show the events of a job: decisions with their reasons, faults and checkpoints",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.follow(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				return c.Logs(ctx, args[0], follow, func(e *pb.Event) error { return showEvent(cmd.OutOrStdout(), e, asJSON) })
			})
		},
	}
	s.addFlags(cmd.Flags())
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "continue with new events until the job has ended")
	addJSON(cmd, &asJSON)
	return cmd
}

func showEvent(out io.Writer, e *pb.Event, asJSON bool) error {
	if asJSON {
		return jsonLine(out, jobjson.EventOf(e))
	}
	_, err := fmt.Fprintf(out, "%s  %-4s  %s\n", e.GetAt().AsTime().Local().Format(time.DateTime+".000"), e.GetNode(), e.GetMessage())
	return err
}

func newDownload() *cobra.Command {
	var s session
	var path string
	cmd := &cobra.Command{
		Use:   "download JOB",
		Short: "Download the model of a job that has succeeded, or of the winner of a search",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if path == "" {
				path = args[0] + ".safetensors"
			}
			return s.follow(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if err := download(ctx, c, args[0], path); err != nil {
					return err
				}
				fmt.Fprintln(cmd.OutOrStdout(), path)
				return nil
			})
		},
	}
	s.addFlags(cmd.Flags())
	cmd.Flags().StringVarP(&path, "out", "o", "", "file to write (default JOB.safetensors)")
	return cmd
}
