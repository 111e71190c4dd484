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
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func newRevoke() *cobra.Command {
	var s connect.Session
	var keep string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "revoke [NAME]",
		Short: "Revoke the certificates and tokens of a user or machine; without NAME, list the revocations",
		Long: `Revoke all certificates that have been issued to NAME so far. Coordinators and
workers refuse them and close their open connections. The jobs of NAME go on.

The tokens that NAME has had are revoked too, so that it cannot join again: those
that were created for or by a user, and those that a worker has shown. Other workers
that have joined with such a token stay, but new ones need a new token.

Certificates that are issued afterwards are valid. If the replacement exists
already, name it with --keep-cert; that also undoes a revocation of that certificate.`,
		Example: "  lockstep cluster revoke ben\n  lockstep certs --role view ben && lockstep cluster revoke ben --keep-cert certs/ben.pem",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var request *pb.RevokeRequest
			own, err := s.Resolve()
			if err != nil {
				return err
			}
			if len(args) > 0 || keep != "" {
				if request, err = revokeRequest(strings.Join(args, ""), keep, own.Security.Cert); err != nil {
					return usererr.Usage(err)
				}
			}
			return s.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				return revoke(ctx, cmd, c, request, asJSON)
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	cmd.Flags().StringVar(&keep, "keep-cert", "", "certificate file of NAME that stays valid")
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

// revoke sends a revocation request, lists all revocations, and prints a summary of what was just revoked. If the
// request is nil, it only prints the list.
func revoke(ctx context.Context, cmd *cobra.Command, c *client.Client, request *pb.RevokeRequest, asJSON bool) (err error) {
	done := revoked{name: request.GetName(), now: time.Now()}
	if request != nil {
		if done.tokenIDs, err = c.RevokeAccess(ctx, request); err != nil {
			return err
		}
	}
	all, err := c.Revocations(ctx)
	if err == nil {
		err = printRevocations(cmd.OutOrStdout(), all, done, asJSON)
	}
	if err != nil || request == nil {
		return err
	}
	if done.tokens, err = c.Tokens(ctx); err == nil {
		done.members, err = c.Identities(ctx)
	}
	// The revocation itself has succeeded, so only warn.
	if err != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "lockstep: warning: the certificates of %s are revoked, but its tokens may still be valid; check them with `lockstep token list`: %v\n", done.name, err)
		return nil
	}
	out := cmd.OutOrStdout()
	if asJSON {
		out = cmd.ErrOrStderr()
	}
	_, err = fmt.Fprintf(out, "\n%s\n", strings.Join(done.describe(), "\n"))
	return err
}

// revokeRequest checks the arguments of `lockstep cluster revoke` and builds the request. It refuses to revoke the
// caller's own certificate.
//
// The last two arguments are paths, and either may be empty: keep points to a certificate that must stay valid, and own
// points to the caller's certificate.
func revokeRequest(name, keep, own string) (*pb.RevokeRequest, error) {
	if name == "" || strings.HasSuffix(name, ".pem") {
		return nil, fmt.Errorf("%q is not a valid NAME; give the name that the certificate was issued to, such as ben for ben.pem", name)
	}
	r := &pb.RevokeRequest{Name: name}
	if keep != "" {
		cert, err := secure.ReadCertificate(keep)
		if err != nil {
			return nil, fmt.Errorf("--keep-cert: %w", err)
		}
		if cert.Subject.CommonName != name {
			return nil, fmt.Errorf("--keep-cert %s was issued to %s, not to %s", keep, cert.Subject.CommonName, name)
		}
		r.KeepSerial = secure.Serial(cert)
	}
	if cert, err := secure.ReadCertificate(own); err == nil && cert.Subject.CommonName == name && secure.Serial(cert) != r.KeepSerial {
		return nil, fmt.Errorf("cannot revoke your own certificate %s while you are using it. "+
			"Create a new certificate, and run this command again with the new one as both --tls-cert and --keep-cert", own)
	}
	return r, nil
}

// revocationView is the JSON form of a revocation. Tokens is set only for the revocation that the command has just
// made.
type revocationView struct {
	secure.Revocation
	Tokens []string `json:"tokens,omitempty"`
}

func printRevocations(out io.Writer, all []*pb.Revocation, done revoked, asJSON bool) error {
	list, rows := []revocationView{}, [][]string{{"NAME", "REVOKED IF ISSUED UP TO", "EXCEPT SERIAL NUMBER"}}
	for _, r := range all {
		v := revocationView{Revocation: secure.Revocation{Name: r.Name, At: r.At.AsTime(), KeepSerial: r.KeepSerial}}
		if r.Name == done.name {
			v.Tokens = done.tokenIDs
		}
		list = append(list, v)
		rows = append(rows, []string{r.Name, r.At.AsTime().Format(time.RFC3339), display.Dash(r.KeepSerial)})
	}
	if asJSON {
		return display.JSONLine(out, list)
	}
	return display.Table(out, rows)
}
