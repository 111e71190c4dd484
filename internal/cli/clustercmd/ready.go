package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// readyDelay is how long all expected nodes must stay alive before the cluster counts as ready. A worker that has just
// been stopped still appears alive for a moment, and this delay outlasts that moment.
const readyDelay = 1500 * time.Millisecond

func newReady() *cobra.Command {
	var s connect.Session
	var workers int
	cmd := &cobra.Command{
		Use:   "ready",
		Short: "Wait until all coordinators and workers are alive, as between the steps of an upgrade",
		Long: `Wait until there is a leader, all coordinators are alive and have all stored files, and
at least --workers workers are alive. Of three coordinators, any one may then be lost.
A cluster is not ready if it refuses all of its workers, or has no disk space for new jobs.
The command fails after two minutes without progress. Run it after each machine of an
upgrade: it says how far that has come.
A model that no coordinator has gets a warning, and delays nothing.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.With(cmd.Context(), manageTimeout, func(ctx context.Context, c *client.Client) error {
				err := awaitReady(ctx, c.Nodes, workers, cmd.ErrOrStderr())
				if err == nil {
					_, err = fmt.Fprintln(cmd.OutOrStdout(), "ready")
				}
				return err
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	cmd.Flags().IntVar(&workers, "workers", 0, "number of workers to wait for")
	return cmd
}

// awaitReady waits until all coordinators and enough workers have been continuously alive for readyDelay.
//
// Each coordinator must also have caught up with replicating the stored files at some point during that time. It need
// not stay caught up, because files that are committed later are already stored on a quorum.
func awaitReady(ctx context.Context, list func(context.Context) (*pb.NodesResponse, error), workers int, info io.Writer) error {
	ctx, cancel := progress.WithStallTimeout(ctx, manageTimeout)
	defer cancel()
	since, lastPrinted, missing := time.Now(), time.Time{}, ""
	complete, last := map[string]bool{}, map[string]*pb.Backlog{}
	for ctx.Err() == nil {
		nodes, err := list(ctx)
		if ctx.Err() != nil {
			break
		} else if err != nil {
			return err
		}
		missing = notReadyReason(nodes, workers)
		if missing != "" {
			since = time.Now()
			clear(complete)
		}
		// Wait for the coordinators that are still copying files. As long as the copying advances, the timeout is
		// extended.
		for _, n := range nodes.GetCoordinators() {
			b, before := n.Backlog, last[n.Id]
			complete[n.Id] = complete[n.Id] || b == nil && n.Alive && n.Trouble == ""
			if b == nil || complete[n.Id] {
				continue
			}
			missing = strings.TrimPrefix(missing+", "+backlog(n), ", ")
			last[n.Id] = b
			if b.Progress > before.GetProgress() && b.Problem == "" {
				progress.Advance(ctx)
			}
		}
		if missing == "" && time.Since(since) >= readyDelay {
			printReadyNotes(info, nodes)
			return nil
		}
		if missing != "" && time.Since(lastPrinted) >= waitMessageInterval {
			lastPrinted = time.Now()
			fmt.Fprintln(info, "waiting:", missing)
		}
		_ = ctxtime.Sleep(ctx, 200*time.Millisecond) // Ignore the error, because the loop condition checks the context.
	}
	if !errors.Is(context.Cause(ctx), progress.ErrStalled) {
		return ctx.Err()
	}
	return fmt.Errorf("the cluster is not ready after %s: %s", manageTimeout, cmp.Or(missing, "no leader answers"))
}

// printReadyNotes prints the problems that waiting would not solve, and the state of an upgrade in progress.
func printReadyNotes(info io.Writer, nodes *pb.NodesResponse) {
	if lost := lostModels(nodes); lost != "" {
		fmt.Fprintln(info, "lockstep: warning:", lost)
	}
	for _, n := range nodes.GetCoordinators() {
		if nearlyFull(n) {
			fmt.Fprintf(info, "lockstep: warning: the disk of coordinator %s is nearly full, so it may get no copies of new files; free space there\n", n.GetId())
		}
	}
	if refused := refusedWorkers(nodes); refused != "" {
		fmt.Fprintln(info, "lockstep: warning: the cluster refuses these workers because of their lockstep version:", refused)
	}
	if upgrade := jobjson.UpgradeOf(nodes); upgrade != nil {
		fmt.Fprintln(info, upgrade.Summary)
	}
}

// refusedWorkers lists the workers that the leader rejects because of their version. It returns "" if there are none.
func refusedWorkers(nodes *pb.NodesResponse) string {
	var ids []string
	for _, w := range nodes.GetWorkers() {
		if w.GetIncompatible() != "" {
			ids = append(ids, w.GetId())
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return suggest.Shortened(ids) + " (`lockstep nodes` says what to install)"
}

// backlog describes the files that a coordinator still has to copy from the others.
func backlog(c *pb.Coordinator) string {
	b := c.GetBacklog()
	return strings.TrimSuffix(fmt.Sprintf("%s lacks copies of %s (%s), including those of %s: %s", c.GetId(), display.Plural(int(b.GetFiles()), "file"),
		blobstore.Bytes(b.GetBytes()), strings.Join(b.GetNames(), ", "), b.GetProblem()), ": ")
}

func nearlyFull(c *pb.Coordinator) bool {
	return blobstore.NearlyFull(c.GetDisk().GetFreeBytes(), c.GetDisk().GetTotalBytes(), c.GetStoreAvailableBytes())
}

// blockingDisks returns the coordinators whose disks are full, if that makes the cluster refuse every job. A job needs
// space on the leader and on a quorum.
func blockingDisks(coordinators []*pb.Coordinator) (full []string) {
	leaderIsFull := false
	for _, c := range coordinators {
		if nearlyFull(c) && c.GetStoreAvailableBytes() <= 0 {
			full = append(full, c.GetId())
			leaderIsFull = leaderIsFull || c.GetLeader()
		}
	}
	if !leaderIsFull && 2*len(full) < len(coordinators) {
		return nil
	}
	return full
}

// notReadyReason describes why the cluster is not ready, such as a dead coordinator or too few workers. It returns ""
// if nothing is missing.
func notReadyReason(nodes *pb.NodesResponse, workers int) string {
	var lost []string
	for _, n := range nodes.GetCoordinators() {
		switch {
		case !n.GetAlive():
			lost = append(lost, "coordinator "+n.GetId()+" is not alive")
		case n.GetTrouble() != "":
			lost = append(lost, "coordinator "+n.GetId()+" cannot take part in the quorum: "+n.GetTrouble())
		}
	}
	if full := blockingDisks(nodes.GetCoordinators()); len(full) > 0 {
		lost = append(lost, "new jobs are refused until disk space is freed on coordinator "+strings.Join(full, " and "))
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
	if refused := refusedWorkers(nodes); alive == 0 && refused != "" {
		lost = append(lost, "every worker is refused because of its lockstep version: "+refused)
	}
	if upgrade := jobjson.UpgradeOf(nodes); nodes.GetLogUpgradePending() && (upgrade == nil || !upgrade.Reversible) {
		lost = append(lost, "the coordinators have not yet upgraded the format of their replicated log")
	}
	return strings.Join(lost, ", ")
}
