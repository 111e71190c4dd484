package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// limits holds the flags of `lockstep cluster limit`.
type limits struct {
	connect.Session
	change pb.LimitRequest
	asJSON bool
}

func newLimit() *cobra.Command {
	var l limits
	cmd := &cobra.Command{
		Use:   "limit [USER]",
		Short: "Set a user's quota of workers and jobs and highest priority, or list all quotas",
		Long: `List each user's usage and quota of workers and jobs, or change the limits, which
only administrators may do. Without USER, a change is for everybody who has no limits
of their own. USER is the name in the certificate; a cluster without certificates has
no users, and limits do nothing there.

Above --max-workers jobs shrink, are suspended or wait. A job above --max-jobs or
--max-priority is refused; one that exists already is served at that priority.`,
		Example: "  lockstep cluster limit --max-workers 8 --max-priority 0\n  lockstep cluster limit anna --max-workers 16 --max-jobs 20\n  lockstep cluster limit anna --max-jobs none\n  lockstep cluster limit anna --remove\n  lockstep cluster limit",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				l.change.User = args[0]
			}
			if l.change.Remove && l.sets() {
				return usererr.Usage(errors.New("--remove deletes all limits, so leave out --max-workers, --max-jobs and --max-priority"))
			}
			return l.run(cmd)
		},
	}
	cliflag.Session(&l.Session, cmd.Flags())
	f := cmd.Flags()
	f.Var(limitFlag{&l.change.Workers}, "max-workers", "maximum number of workers that train the user's jobs at once; none lifts this limit")
	f.Var(limitFlag{&l.change.Jobs}, "max-jobs", "maximum number of jobs of the user that wait or run; none lifts this limit")
	f.Var(limitFlag{&l.change.Priority}, "max-priority", "highest priority of the user's jobs; none lifts this limit")
	f.BoolVar(&l.change.Remove, "remove", false, "forget the limits of the user")
	cliflag.JSON(cmd, &l.asJSON)
	return cmd
}

func (l *limits) sets() bool {
	return l.change.Workers != nil || l.change.Jobs != nil || l.change.Priority != nil
}

func (l *limits) run(cmd *cobra.Command) error {
	changes := l.change.Remove || l.sets()
	return l.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
		if l.change.Remove {
			users, err := c.Limit(ctx, &pb.LimitRequest{})
			if err != nil {
				return err
			}
			if err := checkHasLimits(users, l.change.User); err != nil {
				return usererr.Usage(err)
			}
		}
		users, err := c.Limit(ctx, &l.change)
		if err != nil {
			return err
		}
		// Ignore the error, because Ask has already resolved the session successfully.
		if own, _ := l.Resolve(); changes && !l.change.Remove && !own.Security.Enabled() {
			fmt.Fprintln(cmd.ErrOrStderr(), "lockstep: warning: limits have no effect, because this cluster does not use certificates and so cannot tell users apart; `lockstep certs` creates certificates")
		}
		if changes && !l.change.Remove && l.change.User != "" {
			warnUnknown(ctx, c, l.change.User, cmd.ErrOrStderr())
		}
		only := ""
		if !changes {
			only = l.change.User
		}
		if l.asJSON {
			return display.JSONLine(cmd.OutOrStdout(), jobjson.UsersOf(slices.DeleteFunc(users, func(u *pb.UserLimit) bool { return only != "" && u.GetUser() != only })))
		}
		return listLimits(cmd.OutOrStdout(), users, only)
	})
}

// warnUnknown warns about a probably misspelled user name. It prints nothing if the named user has joined the cluster,
// or if nobody has joined at all.
func warnUnknown(ctx context.Context, c *client.Client, user string, info io.Writer) {
	members, _ := c.Identities(ctx) // Ignore the error, because the list is needed only for a warning.
	var names []string
	for _, m := range members {
		names = append(names, m.GetName())
	}
	if len(names) > 0 && !slices.Contains(names, user) {
		fmt.Fprintf(info, "lockstep: warning: no user %q has joined yet%s\n", user, suggest.DidYouMean(user, names))
	}
}

// checkHasLimits returns an error if a user has no limits that could be removed.
func checkHasLimits(users []*pb.UserLimit, name string) error {
	var names []string
	for _, u := range users {
		if u.Workers == nil && u.Jobs == nil && u.Priority == nil {
			continue
		}
		if u.GetUser() == name {
			return nil
		}
		names = append(names, u.GetUser())
	}
	if name == "" {
		return errors.New("no default limits are set, so there are none to remove; to remove one user's limits, name that user")
	}
	return fmt.Errorf("user %s has no individual limits to remove%s", name, suggest.DidYouMean(name, names))
}

// limitFlag is a flag value for an optional limit. The limit stays nil unless the flag is given.
type limitFlag struct{ limit **int32 }

func (limitFlag) Type() string   { return "N" }
func (limitFlag) String() string { return "" }

// Set implements pflag.Value.
func (m limitFlag) Set(text string) error {
	n, err := strconv.ParseInt(text, 10, 32)
	switch {
	case text == "none":
		n = cluster.Lifted
	case err != nil || n < 0:
		return errors.New("expected a whole number of at least 0, or none to lift the limit")
	}
	*m.limit = new(int32(n))
	return nil
}

// listLimits prints a table of the users' usage and limits. A non-empty last argument restricts the table to the user
// with that name.
func listLimits(out io.Writer, users []*pb.UserLimit, only string) error {
	if only != "" && !slices.ContainsFunc(users, func(u *pb.UserLimit) bool { return u.GetUser() == only }) {
		users = append(slices.Clone(users), &pb.UserLimit{User: only})
	}
	if len(users) == 0 {
		_, err := fmt.Fprintln(out, "no limits, and no users with jobs")
		return err
	}
	rows := [][]string{{"USER", "WORKERS", "JOBS", "PRIORITY"}}
	others := &pb.UserLimit{}
	for _, u := range users {
		switch {
		case u.GetUser() == "":
			others = u
			if only == "" {
				rows = append(rows, []string{"(all others)", upTo(u.Workers), upTo(u.Jobs), upTo(u.Priority)})
			}
		case only == "" || u.GetUser() == only:
			rows = append(rows, []string{u.GetUser(), usageText(u.GetWorkersNow(), u.Workers, others.Workers), usageText(u.GetJobsNow(), u.Jobs, others.Jobs), upTo(cmp.Or(u.Priority, others.Priority))})
		}
	}
	return display.Table(out, rows)
}

func upTo(limit *int32) string {
	if limit == nil {
		return "-"
	}
	return fmt.Sprint("up to ", *limit)
}

// usageText formats a user's current usage and limit, as in "3 of 8". It uses the first of the given limits that is not
// nil. If all are nil, it formats only the usage.
func usageText(now int32, limits ...*int32) string {
	for _, limit := range limits {
		if limit != nil {
			return fmt.Sprintf("%d of %d", now, *limit)
		}
	}
	return fmt.Sprint(now)
}
