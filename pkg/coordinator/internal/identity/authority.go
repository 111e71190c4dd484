package identity

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Settings holds the fields of coordinator.Config that this package needs, under the same names, and the coordinator's
// clock.
type Settings struct {
	ID, Advertise, DataDir, Authority, Token string
	HTTPHosts                                []string
	Security                                 secure.Config
	Now                                      func() time.Time
}

// The private key of the certificate authority is a file that the operator gives to each coordinator. The key is never
// included in a message, a log entry or a backup. The authority's files are read on every use, so they can be replaced
// without a restart.

// reissueEvery is how often a coordinator that issues its own certificate renews it.
const reissueEvery = 24 * time.Hour

// selfIssued reports whether the coordinator issues its own certificate.
func (c Settings) selfIssued() bool {
	return c.Authority != "" && (!c.Security.Enabled() || c.Security.Cert == join.Files(join.NodeDir(c.DataDir), c.Security).Cert)
}

// issueOwn issues a new certificate for this coordinator, valid for all host names under which it can be reached. It
// does nothing if the operator has provided a certificate.
func (c Settings) issueOwn() error {
	if !c.selfIssued() {
		return nil
	}
	s := secure.Subject{Name: c.ID, Role: secure.Machine, Hosts: secure.HostNames(c.Advertise, c.HTTPHosts...)}
	_, err := join.Issue(join.NodeDir(c.DataDir), c.Authority, s, []string{c.Advertise}, c.Now())
	return err
}

// Certify checks that the certificate authority matches the trusted CA and the join token. If necessary, it issues this
// coordinator's certificate. It returns c.Security, updated to use that certificate.
func (c Settings) Certify() (secure.Config, error) {
	if c.Authority == "" {
		return c.Security, nil
	}
	authority, err := secure.OpenAuthority(c.Authority)
	if err != nil {
		return c.Security, fmt.Errorf("--authority: %w", err)
	}
	if c.selfIssued() {
		// If no new certificate can be written, for example on a full disk, keep using the previous one as long as it
		// is valid.
		c.Security = join.Files(join.NodeDir(c.DataDir), c.Security)
		if err := c.issueOwn(); err != nil && !c.Security.Ends().After(time.Now()) {
			return c.Security, fmt.Errorf("cannot issue a certificate for coordinator %s: %w", c.ID, err)
		}
	}
	if !c.Security.Trusts(authority.Fingerprint()) {
		return c.Security, fmt.Errorf("the certificate authority in --authority %s does not match the CA certificate %s. "+
			"Set --authority to the directory in which `lockstep certs` created that certificate", c.Authority, c.Security.CA)
	}
	if token, err := join.ParseToken(c.Token); err == nil && !c.Security.Trusts(token.Authority) {
		return c.Security, fmt.Errorf("--token: %v was created for another certificate authority: create a new token with `lockstep token create --authority %s`", token, c.Authority)
	}
	return c.Security, nil
}

// Validate checks that Token is empty, or is a well-formed worker token that comes with a certificate authority.
func (c Settings) Validate() error {
	switch token, err := join.ParseToken(c.Token); {
	case c.Token == "":
		return nil
	case err != nil:
		return fmt.Errorf("--token: %w", err)
	case !token.Worker:
		return fmt.Errorf("--token: %v is for a user, but this flag needs a token for workers", token)
	case c.Authority == "":
		return errors.New("--token needs --authority, whose key signs the certificates of workers")
	}
	return nil
}

// authority opens the certificate authority. If this node has none, the error is a gRPC status that explains how to
// configure one.
func (s *Service) authority() (*secure.Authority, error) {
	if s.conf.Authority == "" {
		return nil, status.Errorf(codes.FailedPrecondition, "coordinator %s cannot sign certificates: start the cluster with `lockstep up --listen`, "+
			"or every coordinator with --authority DIR, where DIR contains ca.pem and ca-key.pem", s.conf.ID)
	}
	authority, err := secure.OpenAuthority(s.conf.Authority)
	if err != nil {
		s.log.Error("cannot read the certificate authority in --authority", zap.Error(err))
		return nil, status.Errorf(codes.Internal, "coordinator %s cannot read the certificate authority in its --authority directory; see its log for the cause", s.conf.ID)
	}
	return authority, nil
}

// addresses returns the addresses of the coordinators, sorted by coordinator id.
func (s *Service) addresses() (all []string) {
	members := s.conf.Group.Members()
	for _, id := range slices.Sorted(maps.Keys(members)) {
		all = append(all, members[id])
	}
	return all
}

// credentials builds the response for a worker or user that joins or renews: the trusted CA certificates and the
// coordinators' addresses. cert is the caller's new certificate in PEM format, or nil.
func (s *Service) credentials(cert []byte) (*pb.Credentials, error) {
	authorities, err := os.ReadFile(s.conf.Security.CA)
	return &pb.Credentials{Certificate: cert, Authorities: authorities, Coordinators: s.addresses()}, s.conf.Status(err)
}

// renewal implements the Renewal service, which renews the certificates of workers and users. Any coordinator can serve
// it, even without a leader; see secure.Authority.Renew.
type renewal struct {
	pb.UnimplementedRenewalServer
	*Service
}

// Renew returns the coordinators' addresses, and a new certificate if the caller's certificate is due for renewal. It
// also updates the cluster's record of the caller.
func (s *renewal) Renew(ctx context.Context, r *pb.RenewRequest) (*pb.Credentials, error) {
	_, old := s.conf.Caller(ctx)
	now := s.conf.Now()
	if old == nil || !secure.Renews(old) || secure.CertifiedRole(old) == secure.Machine {
		return nil, status.Error(codes.FailedPrecondition, "this certificate cannot be renewed, because it does not come from `lockstep join`: create a new one with `lockstep certs`")
	}
	if why := s.conf.Group.NotMember(); why != "" {
		return nil, status.Error(codes.Unavailable, why)
	}
	authority, err := s.authority()
	if err != nil {
		// Return Unavailable so that the caller tries another coordinator, which may have the authority.
		return nil, status.Error(codes.Unavailable, status.Convert(err).Message())
	}
	if !authority.Due(old, now) {
		s.reportIdentity(ctx, old, r)
		return s.credentials(nil)
	}
	cert, err := authority.Renew(old, s.revocations(), now)
	if errors.Is(err, secure.ErrRevoked) {
		return nil, status.Error(codes.Unauthenticated, err.Error())
	} else if err != nil {
		return nil, s.conf.Status(err)
	}
	s.reportIdentity(ctx, cert, r)
	return s.credentials(secure.EncodeCertificate(cert))
}
