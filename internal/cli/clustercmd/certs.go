package clustercmd

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// NewCerts returns the `lockstep certs` command.
func NewCerts() *cobra.Command {
	var dir, role string
	cmd := &cobra.Command{
		Use:   "certs NAME[=HOST,…]…",
		Short: "Create certificates for mutual TLS between machines",
		Long: `Create the files for mutual TLS in --dir: a CA, if there is none yet, and
a certificate and private key for each NAME. Each HOST is a host name or IP
address at which others reach that process; NAME itself and loopback are always
included.

Copy ca.pem and its own two files to each machine, and start its processes with
--tls-ca, --tls-cert and --tls-key. Keep ca-key.pem secret: whoever has it can join
the cluster. ` + "`lockstep up --listen` and `lockstep join`" + ` need none of these steps.

Users need a certificate too: create one with the name "me". With --role it is for a
user who may only do this, each including what stands before it:

  view    see jobs, machines and models
  submit  submit jobs; cancel, resume and delete their own
  admin   change all jobs and the group of coordinators, back up and restore,
          revoke certificates

A new certificate leaves the earlier ones of that NAME valid, with their roles,
until 'lockstep cluster revoke' revokes them.`,
		Example: "  lockstep certs c1=10.0.0.1 c2=10.0.0.2 c3=10.0.0.3 w1=10.0.1.1,gpu1.lan me\n  lockstep certs --role submit anna ben",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			now := time.Now()
			switch err := secure.GenerateCA(dir, now); {
			case err == nil:
				fmt.Fprintf(cmd.ErrOrStderr(), "created a new certificate authority in %s; to add machines to an existing cluster, use that cluster's authority instead\n", dir)
			case !errors.Is(err, fs.ErrExist):
				return err
			}
			for _, arg := range args {
				name, list, _ := strings.Cut(arg, "=")
				if name == "ca" || strings.HasSuffix(name, "-key") {
					return usererr.Usage(fmt.Errorf("a certificate cannot be named %q, because it could overwrite the certificate authority or a private key. "+
						"Choose a name that is not \"ca\" and does not end in \"-key\"", name))
				}
				var hosts []string
				if list != "" {
					hosts = strings.Split(list, ",")
				}
				files := secure.Files(dir, name)
				ctx, log := cmd.Context(), cmd.ErrOrStderr()
				newRole, err := roleFor(dir, name, role, log)
				if err != nil {
					return err
				}

				renews := signedBy(files.Cert, files.CA)
				origin := &outfile.Origin{Recognizes: func(string) bool { return renews }}
				err = origin.Write(ctx, files.Cert, log, func() error {
					return origin.Write(ctx, files.Key, log, func() error { return issue(dir, name, hosts, newRole, now) })
				})
				if err != nil {
					return err
				}
				if renews {
					fmt.Fprintf(cmd.ErrOrStderr(), "the earlier certificate of %s stays valid; to revoke it: lockstep cluster revoke %s --keep-cert %s\n", name, name, files.Cert)
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s: --tls-ca %s --tls-cert %s --tls-key %s\n", name, files.CA, files.Cert, files.Key)
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "certs", "directory for the files")
	cmd.Flags().StringVar(&role, "role", "", "create certificates for users: view, submit or admin (default: as before; new ones are for machines, which may do everything)")
	return cmd
}

// signedBy reports whether the file cert holds a certificate that the authority in the file ca has signed.
func signedBy(cert, ca string) bool {
	leaf, err := secure.ReadCertificate(cert)
	if err != nil {
		return false
	}
	text, _ := os.ReadFile(ca) // Ignore the error: issuing a certificate reports it.
	return slices.ContainsFunc(secure.Certificates(text), func(c *x509.Certificate) bool { return leaf.CheckSignatureFrom(c) == nil })
}

// issue creates the certificate of a user with the given role, or that of a machine if the role is "".
func issue(dir, name string, hosts []string, role string, now time.Time) error {
	if role == "" {
		return secure.Issue(dir, name, hosts, now)
	}
	may, err := secure.RoleNamed(role)
	if err == nil && len(hosts) > 0 {
		err = fmt.Errorf("cannot add hosts to the certificate of the user %s; only machine certificates have hosts. "+
			"To create a machine certificate, leave out --role and choose a name that no user has", name)
	}
	if err != nil {
		return usererr.Usage(err)
	}
	return secure.IssueUser(dir, name, may, now)
}

// roleFor returns the role for a new certificate, or "" for a machine certificate. If no role is given, a user keeps the
// role of their existing certificate, and a new name is taken to be a machine.
func roleFor(dir, name, given string, info io.Writer) (string, error) {
	if given != "" {
		return given, nil
	}
	role, err := secure.RoleIn(secure.Files(dir, name).Cert)
	if errors.Is(err, fs.ErrNotExist) || err == nil && role == secure.Machine {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("cannot read the role of %s from the existing certificate: %w; give the role with --role, or delete the file", name, err)
	}
	fmt.Fprintf(info, "%s keeps the role %s; --role changes it\n", name, role)
	return role.String(), nil
}
