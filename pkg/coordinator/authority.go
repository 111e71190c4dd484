package coordinator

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

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The key of the authority is a file that the operator gives to each coordinator. It is in no message,
// log entry or backup. It is read for each use, so replacing its files needs no restart.

// reissueEvery is the interval in which a coordinator that issues its own certificate does so again.
const reissueEvery = 24 * time.Hour

// selfIssued reports whether the coordinator issues its own certificate.
func (c Config) selfIssued() bool {
	return c.Authority != "" && (!c.Security.Enabled() || c.Security.Cert == join.Files(join.NodeDir(c.DataDir), c.Security).Cert)
}

// issueOwn issues the coordinator's certificate, for all names by which others may call it.
func (c Config) issueOwn() error {
	s := secure.Subject{Name: c.ID, Role: secure.Machine, Hosts: secure.HostNames(c.Advertise, c.HTTPHosts...)}
	_, err := join.Issue(join.NodeDir(c.DataDir), c.Authority, s, []string{c.Advertise}, c.Faults.Now())
	return err
}

// withAuthority checks the authority and the token, and returns c with the coordinator's certificate.
func (c Config) withAuthority() (Config, error) {
	if c.Authority == "" {
		return c, nil
	}
	authority, err := secure.OpenAuthority(c.Authority)
	if err != nil {
		return c, fmt.Errorf("--authority: %w", err)
	}
	if c.selfIssued() {
		// On a full disk the former certificate will do.
		c.Security = join.Files(join.NodeDir(c.DataDir), c.Security)
		if err := c.issueOwn(); err != nil && !c.Security.Ends().After(time.Now()) {
			return c, fmt.Errorf("issue the certificate of %s: %w", c.ID, err)
		}
	}
	if !c.Security.Trusts(authority.Fingerprint()) {
		return c, fmt.Errorf("--authority %s is not the authority in %s: give the directory in which `lockstep certs` created that", c.Authority, c.Security.CA)
	}
	if token, err := join.ParseToken(c.Token); err == nil && !c.Security.Trusts(token.Authority) {
		return c, fmt.Errorf("--token: %v names another authority: create one with `lockstep token create --authority %s`", token, c.Authority)
	}
	return c, nil
}

// validateToken checks the form of Token.
func (c Config) validateToken() error {
	switch token, err := join.ParseToken(c.Token); {
	case c.Token == "":
		return nil
	case err != nil:
		return fmt.Errorf("--token: %w", err)
	case !token.Worker:
		return fmt.Errorf("--token: %v is for a user; give one for workers", token)
	case c.Authority == "":
		return errors.New("--token needs --authority, whose key signs the certificates of workers")
	}
	return nil
}

// reissue keeps a certificate that the coordinator has issued itself fresh, until ctx ends.
func (c *Coordinator) reissue(ctx context.Context) {
	for c.conf.selfIssued() && ctxtime.Sleep(ctx, reissueEvery) == nil {
		if err := c.conf.issueOwn(); err != nil {
			c.log.Warn("could not renew the certificate", zap.Error(err))
		}
	}
}

// authority returns the authority, or a status that says how to give it to this node.
func (c *Coordinator) authority() (*secure.Authority, error) {
	if c.conf.Authority == "" {
		return nil, status.Errorf(codes.FailedPrecondition, "coordinator %s cannot sign certificates: start the cluster with `lockstep up --listen`, "+
			"or every coordinator with --authority DIR, which has ca.pem and ca-key.pem", c.conf.ID)
	}
	authority, err := secure.OpenAuthority(c.conf.Authority)
	if err != nil {
		c.log.Error("cannot read the authority", zap.Error(err))
		return nil, status.Errorf(codes.Internal, "coordinator %s cannot read its --authority; its log says why", c.conf.ID)
	}
	return authority, nil
}

// addresses returns the addresses of the coordinators in the order of their names.
func (c *Coordinator) addresses() (all []string) {
	members := c.raft.Members()
	for _, id := range slices.Sorted(maps.Keys(members)) {
		all = append(all, members[id])
	}
	return all
}

// credentials returns the answer to a worker or user, with their new certificate in PEM if there is one.
func (c *Coordinator) credentials(cert []byte) (*pb.Credentials, error) {
	authorities, err := os.ReadFile(c.conf.Security.CA)
	return &pb.Credentials{Certificate: cert, Authorities: authorities, Coordinators: c.addresses()}, c.toStatus(err)
}

// renewal implements the Renewal service. It needs no leader; see secure.Authority.Renew.
type renewal struct {
	pb.UnimplementedRenewalServer
	c *Coordinator
}

// Renew names the coordinators, and renews the caller's certificate if that is due. It keeps the caller's identity up to date.
func (s *renewal) Renew(ctx context.Context, r *pb.RenewRequest) (*pb.Credentials, error) {
	c, old, now := s.c, certifiedOf(ctx).cert, s.c.conf.Faults.Now()
	if old == nil || !secure.Renews(old) || callerOf(ctx).Role == secure.Machine {
		return nil, status.Error(codes.FailedPrecondition, "only certificates from `lockstep join` renew themselves: create a new one with `lockstep certs`")
	}
	if why := c.raft.NotMember(); why != "" {
		return nil, status.Error(codes.Unavailable, why)
	}
	authority, err := c.authority()
	if err != nil {
		return nil, status.Error(codes.Unavailable, status.Convert(err).Message()) // another coordinator may have it
	}
	if !authority.Due(old, now) {
		c.reportIdentity(ctx, old, r)
		return c.credentials(nil)
	}
	cert, err := authority.Renew(old, c.revocations(), now)
	if errors.Is(err, secure.ErrRevoked) {
		return nil, status.Error(codes.Unauthenticated, err.Error())
	} else if err != nil {
		return nil, c.toStatus(err)
	}
	c.reportIdentity(ctx, cert, r)
	c.log.Info("certificate renewed", zap.String("name", old.Subject.CommonName), zap.Time("until", cert.NotAfter))
	return c.credentials(secure.EncodeCertificate(cert))
}

// membersStream is the session of a worker that has joined. It names the coordinators after the first
// message, and whenever they have changed.
type membersStream struct {
	pb.Sessions_ConnectServer
	c    *Coordinator
	sent []string
}

func (s *membersStream) Send(m *pb.ConnectResponse) error {
	err := s.Sessions_ConnectServer.Send(m)
	if err != nil || callerOf(s.Context()).Role != secure.Worker {
		return err
	}
	if all := s.c.addresses(); !slices.Equal(all, s.sent) {
		s.sent = all
		return s.Sessions_ConnectServer.Send(&pb.ConnectResponse{Coordinators: all})
	}
	return nil
}
