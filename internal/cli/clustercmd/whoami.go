package clustercmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/node/daemon"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
)

// identityDir returns the directory in which `lockstep join` stores the user's or the worker's identity. For a worker
// it also returns the data directory, which contains the identity directory.
func identityDir(worker bool) (dir, dataDir string, err error) {
	if !worker {
		dir, err = join.Home("user")
		return dir, "", err
	}
	h, err := home.Open()
	return join.NodeDir(h.Joined()), h.Joined(), err
}

// NewWhoami returns the `lockstep whoami` command.
func NewWhoami() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "whoami",
		Short: "Show the cluster that you have joined, as a user and as a worker",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			type view struct {
				join.Record
				Expires time.Time `json:"certificate_expires"`
				Dir     string    `json:"dir"`
			}
			views, rows := []view{}, [][]string{{"NAME", "ROLE", "COORDINATORS", "CERTIFICATE UNTIL", "FILES"}}
			for _, worker := range []bool{false, true} {
				dir, _, err := identityDir(worker)
				if err != nil {
					return err
				}
				id, err := join.Load(dir)
				if err != nil {
					return err
				}
				if id == nil {
					continue
				}
				if err := id.Check(time.Now()); err != nil {
					fmt.Fprintln(cmd.ErrOrStderr(), "lockstep: warning:", err)
				}
				v := view{id.Record(), id.Security(secure.Config{}).Ends(), dir}
				views, rows = append(views, v), append(rows, []string{v.Name, v.Role, strings.Join(v.Coordinators, ","), v.Expires.Format(time.DateOnly), dir})
			}
			switch {
			case asJSON:
				return display.JSONLine(cmd.OutOrStdout(), views)
			case len(views) == 0:
				_, err := fmt.Fprintln(cmd.OutOrStdout(), "you have not joined a cluster; `lockstep join --help` says how")
				return err
			}
			return display.Table(cmd.OutOrStdout(), rows)
		},
	}
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

// NewLeave returns the `lockstep leave` command.
func NewLeave() *cobra.Command {
	return &cobra.Command{
		Use:   "leave [user|worker]",
		Short: "Forget the cluster that you have joined",
		Long: `Delete the key and the certificate that ` + "`lockstep join`" + ` has stored, by default
both the user's and the worker's. Joining again needs a token.

The cluster is not told: an administrator frees the name of a worker, and
invalidates copies of a key, with 'lockstep cluster revoke'.`,
		ValidArgs: []string{join.Kind(false), join.Kind(true)},
		Args:      cobra.MatchAll(cobra.MaximumNArgs(1), cobra.OnlyValidArgs),
		RunE: func(cmd *cobra.Command, args []string) error {
			// Handle this machine's worker identity before the user's identity, because leaving the cluster fails while
			// the worker is running.
			for _, worker := range []bool{true, false} {
				if len(args) == 0 || args[0] == join.Kind(worker) {
					if err := leave(cmd, worker); err != nil {
						return err
					}
				}
			}
			return nil
		},
	}
}

func leave(cmd *cobra.Command, worker bool) error {
	dir, dataDir, err := identityDir(worker)
	if err != nil {
		return err
	}
	if id, err := join.Load(dir); id == nil && err == nil {
		_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s: had not joined a cluster\n", join.Kind(worker))
		return err
	}
	rest := ""
	if worker {
		lock, err := daemon.LockWorker(dataDir)
		if err != nil {
			return err
		}
		defer lock.Close()
		rest = "; its caches in " + dataDir + " may be deleted"
	}
	if err := join.Forget(dir); err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: left the cluster%s\n", join.Kind(worker), rest)
	return err
}
