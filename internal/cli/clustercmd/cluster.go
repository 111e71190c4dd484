package clustercmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// waitMessageInterval is the interval at which a waiting command prints what it is waiting for.
const waitMessageInterval = 10 * time.Second

// transferTimeout is the timeout of commands that may have to copy all of a cluster's models. They fail sooner if a
// transfer stalls.
const transferTimeout = 24 * time.Hour

// manageTimeout limits how long `lockstep cluster ready` waits for an answer or for progress.
const manageTimeout = 2 * time.Minute

// NewCluster returns the `lockstep cluster` command.
func NewCluster() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Change the coordinators of a running cluster, back it up, list, limit and revoke users",
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		Args:  cobra.NoArgs,
	}
	cmd.AddCommand(
		adminCommand("add NAME=HOST:PORT", "Add a coordinator to the running group", `Add a coordinator to the running group. Start it first, with --join, a new --data-dir,
and --peers with the current coordinators and itself.`, 1, addCoordinator),
		adminCommand("remove NAME", "Remove a coordinator from the running group", `Remove a coordinator from the running group, then stop it. It may be lost already, as
long as a quorum of the others is alive and has all uploads, checkpoints and models.`, 1, removeCoordinator),
		adminCommand("replace OLD NEW=HOST:PORT", "Replace a coordinator by another", "Add the coordinator NEW to the running group, then remove OLD, which may be lost.", 2,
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
		newReport(),
	)
	return cmd
}

// adminCommand builds an administrative command that connects to the cluster and then runs the given function. It adds
// the connection flags, and applies transferTimeout to the whole command.
func adminCommand(use, short, long string, args int, do func(ctx context.Context, c *client.Client, out io.Writer, args []string) error) *cobra.Command {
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
		return usererr.Usage(fmt.Errorf("%q is not of the form NAME=HOST:PORT; give the name and the address of the new coordinator, such as c4=10.0.0.4:7400", args[0]))
	}
	if err := c.AddCoordinator(ctx, id, address); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "%s is a coordinator of the cluster\n", id)
	return err
}

func removeCoordinator(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
	unaware, err := c.DismissCoordinator(ctx, args[0])
	if err != nil {
		return err
	}

	advice := "; stop it if it runs"
	if unaware {
		advice = ", but it has not noticed its removal within 15 s; stop it now, because it still answers users and no longer learns of revoked certificates"
	}
	_, err = fmt.Fprintf(out, "%s is no longer a coordinator of the cluster%s\n", args[0], advice)
	return err
}
