package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func newDrain() *cobra.Command {
	var s connect.Session
	var detach bool
	cmd := &cobra.Command{
		Use:   "drain WORKER…",
		Short: "Take workers out of service, and wait until they can be switched off",
		Long: `Move the jobs of workers elsewhere, and give them no others until "lockstep cluster
undrain" returns them, also if they restart. A job that cannot go on without them is
suspended, and continues when others are free. No step is lost.

The command ends when the workers have no job, and the coordinators have the
checkpoints that only they had. Ctrl-C ends only the waiting.`,
		Example: "  lockstep cluster drain w1 w2\n  lockstep cluster undrain w1 w2",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, ids []string) error {
			return s.Follow(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if err := c.Drain(ctx, ids...); err != nil || detach {
					return err
				}
				if err := awaitDrained(ctx, c, ids, cmd.ErrOrStderr()); err != nil {
					return err
				}
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "drained: %s\n", strings.Join(ids, ", "))
				return err
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	cmd.Flags().BoolVar(&detach, "detach", false, "do not wait; 'lockstep nodes' shows when they are drained")
	return cmd
}

// awaitDrained waits until the given workers have no job and have uploaded their checkpoints, so that they can be
// switched off. It returns an error if one of them has failed to upload a checkpoint.
func awaitDrained(ctx context.Context, c *client.Client, ids []string, info io.Writer) error {
	for lastPrinted := time.Now(); ; {
		nodes, err := c.Nodes(ctx)
		if err != nil {
			return err
		}
		busy := slices.DeleteFunc(nodes.GetWorkers(), func(w *pb.Worker) bool { return !w.GetDraining() || !slices.Contains(ids, w.GetId()) })
		if len(busy) == 0 {
			return nil
		}
		if time.Since(lastPrinted) >= waitMessageInterval {
			lastPrinted = time.Now()
			if err := reportDraining(ctx, c, busy, info); err != nil {
				return err
			}
		}
		if err := ctxtime.Sleep(ctx, 200*time.Millisecond); err != nil {
			return err
		}
	}
}

// reportDraining prints what each draining worker is still doing. If a worker has failed to upload a checkpoint, it
// returns the cause as an error.
func reportDraining(ctx context.Context, c *client.Client, busy []*pb.Worker, info io.Writer) error {
	jobs, _, err := c.JobSummaries(ctx, false)
	for _, w := range busy {
		if w.GetJobId() != "" {
			fmt.Fprintf(info, "waiting: %s leaves %s\n", w.GetId(), w.GetJobId())
			continue
		}
		for _, j := range jobs {
			i := slices.Index(j.GetWarningWorkers(), w.GetId())
			if j.GetState() != pb.JobState_JOB_STATE_RUNNING && j.GetEndedAt() == nil && i >= 0 && i < len(j.GetWarnings()) {
				warning := j.GetWarnings()[i]
				return fmt.Errorf("%s: %s\nworker %s gets no new jobs, but if you switch it off now, job %[1]s will have to repeat steps; fix the problem above, and run this command again", j.GetId(), warning, w.GetId())
			}
		}
		fmt.Fprintf(info, "waiting: %s uploads a checkpoint\n", w.GetId())
	}
	return err
}

func newUndrain() *cobra.Command {
	var s connect.Session
	cmd := &cobra.Command{
		Use:   "undrain WORKER…",
		Short: "Return drained workers to service",
		Args:  cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, ids []string) error {
			return s.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if err := c.Undrain(ctx, ids...); err != nil {
					return err
				}
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "in service: %s\n", strings.Join(ids, ", "))
				return err
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	return cmd
}
