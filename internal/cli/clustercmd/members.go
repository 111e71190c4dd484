package clustercmd

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func newMembers() *cobra.Command {
	var s connect.Session
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "members",
		Short: "List the users and workers that have joined",
		Long: `List the users and workers that have joined with a token, also those that are away
or were revoked. It needs the role admin. 'lockstep nodes' shows the coordinators,
and which workers are connected. Certificates from 'lockstep certs' are not listed.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				all, err := c.Identities(ctx)
				if err != nil {
					return err
				}
				return printMembers(cmd.OutOrStdout(), all, time.Now(), asJSON)
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

// memberView describes a user or worker in the output of `lockstep cluster members`.
type memberView struct {
	Name        string    `json:"name"`
	Role        string    `json:"role"`
	State       string    `json:"state"` // valid, expired or revoked
	Joined      time.Time `json:"joined,omitzero"`
	Token       string    `json:"token_id,omitempty"`
	SpareTokens []string  `json:"spare_token_ids,omitempty"`
	Expires     time.Time `json:"expires,omitzero"`
	RevokedAt   time.Time `json:"revoked_at,omitzero"`
}

func viewOfMember(id *pb.Identity, now time.Time) memberView {
	at := func(t *timestamppb.Timestamp) time.Time {
		if t == nil {
			return time.Time{}
		}
		return t.AsTime().Truncate(time.Second)
	}
	v := memberView{id.Name, id.Role, "valid", at(id.Joined), id.TokenId, id.SpareTokenIds, at(id.Expires), at(id.Revoked)}
	if id.Revoked != nil {
		v.State = "revoked"
	} else if id.Expires != nil && now.After(v.Expires) {
		v.State = "expired"
	}
	return v
}

func printMembers(out io.Writer, all []*pb.Identity, now time.Time, asJSON bool) error {
	when := func(t time.Time) string {
		if t.IsZero() {
			return "-"
		}
		return t.Local().Format("2006-01-02 15:04")
	}
	views, rows := []memberView{}, [][]string{{"NAME", "ROLE", "STATE", "JOINED", "TOKEN", "CERTIFICATE EXPIRES"}}
	for _, id := range all {
		v := viewOfMember(id, now)
		views = append(views, v)
		rows = append(rows, []string{v.Name, v.Role, v.State, when(v.Joined), display.Dash(v.Token), when(v.Expires)})
	}
	if asJSON {
		return display.JSONLine(out, views)
	}
	return display.Table(out, rows)
}
