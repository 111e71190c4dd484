package clustercmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A cluster is ready when it has been whole for this time. A worker that was just stopped still
// counts as alive for a shorter one.
const steady = 1500 * time.Millisecond

// tellAgain is the interval in which a command says what it waits for.
const tellAgain = 10 * time.Second

// transferTimeout bounds commands that may copy all models. They end sooner if a transfer stalls.
const transferTimeout = 24 * time.Hour

// manageTimeout bounds other commands of administrators.
const manageTimeout = 2 * time.Minute

// NewCluster returns the command cluster.
func NewCluster() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Change the coordinators of a running cluster, back it up, list, limit and revoke users",
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		Args:  cobra.NoArgs,
	}
	cmd.AddCommand(
		managing("add NAME=HOST:PORT", "Add a coordinator to the running group", `Add a coordinator to the running group. Start it first, with --join, a new --data-dir,
and --peers with the current coordinators and itself.`, 1, addCoordinator),
		managing("remove NAME", "Remove a coordinator from the running group", `Remove a coordinator from the running group, then stop it. It may be lost already, as
long as a quorum of the others is alive and has all uploads, checkpoints and models.`, 1, removeCoordinator),
		managing("replace OLD NEW=HOST:PORT", "Replace a coordinator by another", "Add the coordinator NEW to the running group, then remove OLD, which may be lost.", 2,
			func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
				if err := addCoordinator(ctx, c, out, args[1:]); err != nil {
					return err
				}
				return removeCoordinator(ctx, c, out, args)
			}),
		newMembers(),
		newRevoke(),
		newLimit(),
		newDrain(),
		newUndrain(),
		newReady(),
		newBackup(),
		newRestore(),
	)
	return cmd
}

// managing returns a command that changes or saves the group, with do's deadline and flags.
func managing(use, short, long string, args int, do func(ctx context.Context, c *client.Client, out io.Writer, args []string) error) *cobra.Command {
	var s connect.Session
	cmd := &cobra.Command{
		Use: use, Short: short, Long: long, Args: cobra.ExactArgs(args),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), transferTimeout)
			defer cancel()
			return s.With(ctx, connect.AnswerPatience, func(ctx context.Context, c *client.Client) error {
				return do(ctx, c, cmd.OutOrStdout(), args)
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	return cmd
}

func addCoordinator(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
	id, address, ok := strings.Cut(args[0], "=")
	if !ok {
		return usererr.Usage(fmt.Errorf("%q: give the name and the address of the new coordinator, such as c4=10.0.0.4:7400", args[0]))
	}
	if err := c.AddCoordinator(ctx, id, address); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "%s is a coordinator of the cluster\n", id)
	return err
}

func removeCoordinator(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
	if err := c.RemoveCoordinator(ctx, args[0]); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "%s is no longer a coordinator of the cluster; stop it if it runs\n", args[0])
	return err
}

func newReady() *cobra.Command {
	var s connect.Session
	var workers int
	cmd := &cobra.Command{
		Use:   "ready",
		Short: "Wait until all coordinators and workers are alive, as between the steps of an upgrade",
		Long: `Wait up to two minutes until there is a leader, all coordinators are alive, and at
least --workers workers. Run it after each machine of an upgrade, before the next.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), manageTimeout)
			defer cancel()
			return s.With(ctx, manageTimeout, func(ctx context.Context, c *client.Client) error {
				since, told := time.Now(), time.Time{}
				for {
					nodes, err := c.Nodes(ctx)
					if err != nil {
						return err
					}
					missing := absent(nodes, workers)
					if missing != "" {
						since = time.Now()
					}
					if missing != "" && time.Since(told) >= tellAgain {
						told = time.Now()
						fmt.Fprintln(cmd.ErrOrStderr(), "waiting:", missing)
					}
					if time.Since(since) >= steady {
						_, err := fmt.Fprintln(cmd.OutOrStdout(), "ready")
						return err
					}
					select {
					case <-time.After(200 * time.Millisecond):
					case <-ctx.Done():
						return fmt.Errorf("not ready after %s: %s", manageTimeout, missing)
					}
				}
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	cmd.Flags().IntVar(&workers, "workers", 0, "number of workers to wait for")
	return cmd
}

// absent says which coordinators and how many workers are not alive, or "" if all are.
func absent(nodes *pb.NodesResponse, workers int) string {
	var lost []string
	for _, n := range nodes.GetCoordinators() {
		switch {
		case !n.GetAlive():
			lost = append(lost, "coordinator "+n.GetId()+" is not alive")
		case n.GetTrouble() != "":
			lost = append(lost, "coordinator "+n.GetId()+" takes no part: "+n.GetTrouble())
		}
	}
	alive := 0
	for _, w := range nodes.GetWorkers() {
		if w.GetAlive() && !w.GetFaulty() {
			alive++
		}
	}
	if alive < workers {
		lost = append(lost, fmt.Sprintf("%d of %d workers are alive", alive, workers))
	}
	return strings.Join(lost, ", ")
}
