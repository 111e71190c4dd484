package clustercmd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// NewNodes returns the `lockstep nodes` command.
func NewNodes() *cobra.Command {
	var s connect.Session
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "nodes",
		Short: "List the coordinators and workers of a cluster",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				nodes, err := c.Nodes(ctx)
				if err != nil {
					return err
				}
				if asJSON {
					return display.JSONLine(cmd.OutOrStdout(), jobjson.NodesOf(nodes))
				}
				return listNodes(cmd.OutOrStdout(), nodes)
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

func listNodes(out io.Writer, nodes *pb.NodesResponse) error {
	rows := [][]string{{"NODE", "ADDRESS", "STATE", "ROLE", "JOB", "KERNELS", "THREADS", "VERSION", "DISK FREE", "LABELS"}}
	for _, c := range nodes.GetCoordinators() {
		role := "coordinator"
		if c.GetLeader() {
			role = "coordinator (leader)"
		}
		state := alive(c.GetAlive())
		if c.GetTrouble() != "" {
			state = "behind"
		}
		free := freeSpace(c.GetDisk())
		if c.GetDisk() != nil {
			free += " (store: " + blobstore.Bytes(max(c.GetStoreAvailableBytes(), 0)) + ")"
		}
		rows = append(rows, []string{c.GetId(), c.GetAddress(), state, role, "-", "-", "-", display.Dash(c.GetVersion()), free, "-"})
	}
	for _, w := range nodes.GetWorkers() {
		rows = append(rows, []string{
			w.GetId(), display.Dash(w.GetAddress()), workerState(w), "worker", display.Dash(w.GetJobId()), display.Dash(w.GetIsa()), strconv.Itoa(int(w.GetThreads())), display.Dash(w.GetVersion()),
			freeSpace(w.GetLoad().GetDisk()), display.Dash(strings.Join(w.GetLabels(), ",")),
		})
	}
	if err := display.Table(out, rows); err != nil {
		return err
	}
	for _, c := range nodes.GetCoordinators() {
		if c.GetBacklog() != nil {
			if _, err := fmt.Fprintln(out, backlog(c)); err != nil {
				return err
			}
		}
		if c.GetTrouble() != "" {
			if _, err := fmt.Fprintf(out, "%s cannot take part in the quorum: %s\n", c.GetId(), c.GetTrouble()); err != nil {
				return err
			}
		}
	}
	for _, w := range nodes.GetWorkers() {
		if w.GetIncompatible() != "" {
			if _, err := fmt.Fprintf(out, "%s is refused: %s\n", w.GetId(), w.GetIncompatible()); err != nil {
				return err
			}
		}
		if w.GetAlive() && w.GetUnreachable() != "" {
			if _, err := fmt.Fprintf(out, "%s cannot be reached by other machines, so it trains over connections that it opens itself: %s\n", w.GetId(), w.GetUnreachable()); err != nil {
				return err
			}
		}
	}
	if lost := lostModels(nodes); lost != "" {
		if _, err := fmt.Fprintln(out, lost); err != nil {
			return err
		}
	}
	if upgrade := jobjson.UpgradeOf(nodes); upgrade != nil {
		if _, err := fmt.Fprintln(out, upgrade.Summary); err != nil {
			return err
		}
	}
	return warnOfExpiry(out, nodes)
}

// lostModels returns a message about the jobs whose model is missing from every coordinator. It returns "" if there are
// no such jobs.
func lostModels(nodes *pb.NodesResponse) string {
	if len(nodes.GetJobsWithoutModel()) == 0 {
		return ""
	}
	return "no coordinator has an intact copy of the model of " + suggest.Shortened(nodes.JobsWithoutModel) +
		": start the workers that had the model, restore it with `lockstep cluster restore`, or delete the job with `lockstep delete`"
}

// warnOfExpiry prints a reminder for each node whose certificate expires soon.
func warnOfExpiry(out io.Writer, nodes *pb.NodesResponse) error {
	type certified interface {
		GetId() string
		GetCertificateEnds() *timestamppb.Timestamp
	}
	var all []certified
	for _, c := range nodes.GetCoordinators() {
		all = append(all, c)
	}
	for _, w := range nodes.GetWorkers() {
		all = append(all, w)
	}
	for _, n := range all {
		if n.GetCertificateEnds() == nil {
			continue
		}
		if soon := secure.ExpiryWarning(n.GetCertificateEnds().AsTime(), time.Now()); soon != "" {
			if _, err := fmt.Fprintf(out, "the certificate of %s %s: create a new one with `lockstep certs` and replace the files there\n", n.GetId(), soon); err != nil {
				return err
			}
		}
	}
	return nil
}

func alive(yes bool) string {
	if yes {
		return "alive"
	}
	return "lost"
}

func workerState(w *pb.Worker) string {
	state := alive(w.GetAlive())
	if w.GetStopped() {
		state = "stopped"
	}
	switch {
	case w.GetRevoked():
		return "revoked"
	case w.GetIncompatible() != "":
		return "incompatible"
	case w.GetFaulty():
		return "faulty"
	case w.GetDraining():
		return "draining"
	case w.GetDrained():
		return state + ", drained"
	case w.GetAlive() && w.GetUnreachable() != "":
		return state + ", unreachable"
	}
	return state
}

func freeSpace(d *pb.Disk) string {
	if d.GetTotalBytes() == 0 {
		return "-"
	}
	return blobstore.Bytes(d.GetFreeBytes())
}
