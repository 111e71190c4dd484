package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/node/daemon"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// tokenLifetime is how long a token is valid by default.
const tokenLifetime = 24 * time.Hour

// NewToken returns the `lockstep token` command.
func NewToken() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Create, list and revoke tokens that let workers and users join",
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		Args:  cobra.NoArgs,
	}
	cmd.AddCommand(newTokenCreate(), newTokenList(), adminCommand("revoke ID", "Revoke a token", `Revoke a token, so that nobody else can join with it. Those who have joined stay,
until 'lockstep cluster revoke' revokes their certificates.`, 1, revokeToken))
	return cmd
}

// tokenView describes a join token in the output of the commands.
type tokenView struct {
	ID        string     `json:"id"`
	Role      string     `json:"role"`
	User      string     `json:"user,omitempty"`
	State     string     `json:"state"`
	Expires   *time.Time `json:"expires,omitempty"`
	Uses      int64      `json:"uses"`
	CreatedBy string     `json:"created_by,omitempty"`
	Token     string     `json:"token,omitempty"` // Token is the secret text, which is available only when the token is created.
}

func viewOfToken(t *pb.Token, now time.Time) tokenView {
	v := tokenView{ID: t.Id, Role: t.Role, User: t.User, State: "valid", Uses: t.Uses, CreatedBy: t.CreatedBy}
	if t.Expires != nil {
		v.Expires = new(t.Expires.AsTime().Truncate(time.Second))
	}
	if t.Revoked {
		v.State = "revoked"
	} else if v.Expires != nil && now.After(t.Expires.AsTime()) {
		v.State = "expired"
	}
	return v
}

// until formats the token's expiry time, or returns "-" if the token does not expire.
func (v tokenView) until() string {
	if v.Expires == nil {
		return "-"
	}
	return v.Expires.Local().Format("2006-01-02 15:04")
}

// tokenRequest holds the flags of `lockstep token create`.
type tokenRequest struct {
	user, role string
	validFor   time.Duration
}

// create generates a join token and registers it with the cluster. It also returns the comma-separated addresses of all
// coordinators, for use in `lockstep join`. All are listed because some may be down when the token is used.
func (r tokenRequest) create(ctx context.Context, c *client.Client) (v tokenView, address string, err error) {
	token := join.NewToken(r.user == "")
	if token.Worker {
		r.role = secure.Worker.String()
	}
	created, err := c.CreateToken(ctx, &pb.CreateTokenRequest{Id: token.ID, SecretSha256: token.Hash(), Role: r.role, User: r.user, ValidSeconds: int64(r.validFor / time.Second)})
	if err != nil {
		return v, "", err
	}
	token.Authority = created.Authority
	v = viewOfToken(created.Token, time.Now())
	v.Token = token.Text()
	return v, strings.Join(created.Coordinators, ","), nil
}

func newTokenCreate() *cobra.Command {
	var s connect.Session
	var authority string
	var asJSON bool
	r := tokenRequest{validFor: tokenLifetime}
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Create a token for workers, or for a user",
		Long: `Create a token, and print it. Any number of workers can join with one token until
it expires; with --user it is for that user instead. It needs the role admin.
The cluster keeps only its hash, so it cannot be shown again.

With --authority no cluster is needed yet. The token is then for workers, and
valid for as long as the coordinators have it as their --token.`,
		Example: "  lockstep token create\n  lockstep token create --user anna\n  lockstep token create --valid-for 90d > token.txt\n  lockstep token create --authority certs",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			given, offline := func(name string) bool { return config.OnCommandLine(cmd.Flags(), name) }, config.OnCommandLine(cmd.Flags(), "authority")
			switch {
			case offline && (given("user") || given("role") || given("valid-for")):
				return usererr.Usage(errors.New("--authority creates a token offline, so it cannot be combined with --user, --role or --valid-for. " +
					"Leave out --authority to create the token on the running cluster"))
			case offline:
				return createAhead(cmd, authority, asJSON)
			case !given("user") && given("role") && r.role != secure.Worker.String():
				return usererr.Usage(fmt.Errorf("--role %s is a role for users, so also name the user with --user", r.role))
			// Ignore a user name from the environment or a file. LOCKSTEP_USER must not turn a worker token into a user
			// token.
			case !given("user"):
				r.user = ""
			}
			return s.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				v, address, err := r.create(ctx, c)
				if err != nil {
					return err
				}
				return printToken(cmd, v, fmt.Sprintf("valid until %s; to join: lockstep join %s --token TOKEN", v.until(), address), asJSON)
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&r.user, "user", "", "name of the user that the token is for (default: it is for workers)")
	f.StringVar(&r.role, "role", secure.Submit.String(), "role of that user: view, submit or admin")
	f.Var(daemon.Age(&r.validFor), "valid-for", "how long the token is valid, such as 2h or 30d")
	f.StringVar(&authority, "authority", "", "create the token ahead of its cluster, for the authority in this directory, which is created if it is missing")
	cliflag.Session(&s, f)
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

// createAhead creates and prints a worker token for a cluster that is not running yet. The token becomes valid when the
// user passes it to the coordinators with --token.
func createAhead(cmd *cobra.Command, dir string, asJSON bool) error {
	if err := secure.GenerateCA(dir, time.Now()); err == nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "created a new certificate authority in %s\n", dir)
	} else if !errors.Is(err, fs.ErrExist) {
		return err
	}
	authority, err := secure.OpenAuthority(dir)
	if err != nil {
		return err
	}
	token := join.NewToken(true)
	token.Authority = authority.Fingerprint()
	v := tokenView{ID: token.ID, Role: secure.Worker.String(), State: "valid", Token: token.Text()}
	return printToken(cmd, v, "give it to coordinators and workers as --token, and "+dir+" to the coordinators as --authority", asJSON)
}

// printToken prints only the token on standard output, so that it can be redirected to a file. The advice goes to
// standard error.
func printToken(cmd *cobra.Command, v tokenView, advice string, asJSON bool) error {
	if asJSON {
		return display.JSONLine(cmd.OutOrStdout(), v)
	}
	if _, err := fmt.Fprintln(cmd.OutOrStdout(), v.Token); err != nil {
		return err
	}
	fmt.Fprintln(cmd.ErrOrStderr(), advice)
	return nil
}

func newTokenList() *cobra.Command {
	var s connect.Session
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the tokens, without their secrets",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				all, err := c.Tokens(ctx)
				if err != nil {
					return err
				}
				views, rows := []tokenView{}, [][]string{{"ID", "ROLE", "USER", "STATE", "EXPIRES", "USES", "CREATED BY"}}
				for _, t := range all {
					v := viewOfToken(t, time.Now())
					views = append(views, v)
					rows = append(rows, []string{v.ID, v.Role, display.Dash(v.User), v.State, v.until(), strconv.FormatInt(v.Uses, 10), display.Dash(v.CreatedBy)})
				}
				if asJSON {
					return display.JSONLine(cmd.OutOrStdout(), views)
				}
				return display.Table(cmd.OutOrStdout(), rows)
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

func revokeToken(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
	id := args[0]
	if token, err := join.ParseToken(id); err == nil {
		id = token.ID
	}
	if err := c.RevokeToken(ctx, id); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "token %s is revoked; those who have joined with it stay until `lockstep cluster revoke NAME`\n", id)
	return err
}
