package identity

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/oldtext"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// idsKey names the variable with the ids. Without a leader, Raft does not apply the log that has them.
	idsKey = "cluster"
	// idLength is the number of base32 digits in an id. Release 0.6 drew 16; see AdmitToRestore.
	idLength = 20
	// idTimeout is how long a call waits for a new node to learn the id.
	idTimeout = 5 * time.Second
)

func (s *Service) ids() cluster.IDs {
	if ids := read(s, (*cluster.State).IDs); len(ids) > 0 {
		return ids
	}
	return s.saved
}

// ClusterID returns the id of the cluster, or "" while this node does not know it.
func (s *Service) ClusterID() string { return s.ids().Own() }

// Foreign reports whether id is known to be that of another cluster.
func (s *Service) Foreign(id string) bool {
	return id != "" && s.ClusterID() != "" && id != s.ClusterID()
}

// EnsureID gives the cluster an id unless it has one. A new leader calls it before it answers anybody.
func (s *Service) EnsureID() (err error) {
	if len(read(s, (*cluster.State).IDs)) == 0 {
		_, err = s.conf.Propose(&cluster.SetID{ID: cmp.Or(s.saved.Own(), strings.ToLower(rand.Text()[:idLength]))})
	}
	return err
}

// Admit returns an error if the owner of a certificate, which may be nil, has joined another cluster. Its code is
// Unavailable, so clients of all releases go on to their other coordinators.
func (s *Service) Admit(ctx context.Context, cert *x509.Certificate) error {
	if cert == nil || secure.ClusterOf(cert) == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, idTimeout)
	defer cancel()
	for changed := s.conf.Changed(); s.ClusterID() == ""; changed = s.conf.Changed() {
		if why := s.conf.Group.NotMember(); why != "" {
			return status.Error(codes.Unavailable, why)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			refusal := status.Newf(codes.Unavailable, "no leader for %s: a quorum of the coordinators must be running, with the same release", idTimeout)
			detailed, _ := refusal.WithDetails(&pb.NotLeader{None: true}) // nil after an error
			return cmp.Or(detailed, refusal).Err()
		}
	}
	if !s.ids().Admit(secure.ClusterOf(cert)) {
		return status.Errorf(codes.Unavailable, oldtext.OtherCluster+"this is cluster %s, which %s has not joined; if it replaces a lost cluster, try again after the restore; "+
			"otherwise run `lockstep leave`, and join with a token", s.ClusterID(), cert.Subject.CommonName)
	}
	return s.checkRevoked(cert)
}

// AdmitToRestore is Admit for a restore. A new cluster cannot know whom the lost one has revoked, so it refuses the
// administrators of that one. Those of clusters from release 0.6 or older may rely on restoring into an empty cluster.
func (s *Service) AdmitToRestore(ctx context.Context, cert *x509.Certificate) error {
	err := s.Admit(ctx, cert)
	switch {
	case err == nil || s.ClusterID() == "" || s.ids().Admit(secure.ClusterOf(cert)):
		return err
	case len(secure.ClusterOf(cert)) < idLength && read(s, (*cluster.State).Empty):
		return s.checkRevoked(cert)
	}
	return status.Errorf(codes.PermissionDenied, "%s has joined another cluster, which may have revoked that certificate: restore on the machine of the new coordinator, "+
		"or with a certificate of `lockstep certs --role admin`", cert.Subject.CommonName)
}

func (s *Service) checkRevoked(cert *x509.Certificate) error {
	// The restore that lets the cluster admit a certificate may also revoke it, before Run has closed its connection.
	if slices.ContainsFunc(s.revocations(), func(r secure.Revocation) bool { return r.Covers(cert) }) {
		return status.Error(codes.Unavailable, secure.ErrRevoked.Error())
	}
	return nil
}

// Claimed notes that the coordinator at an address, of another cluster, expects a member at that of this node. If it has the
// same authority, and this node is alone and was never used, the node has lost its data and has bootstrapped a
// cluster by mistake. Run then ends.
func (s *Service) Claimed(by string) {
	if !s.conf.Security.Enabled() || len(s.conf.Group.Members()) > 1 || !s.conf.Leads() {
		return
	}
	if state := s.state(); len(state.IDs()) == 1 && state.Empty() {
		select {
		case s.claimed <- by:
		default:
		}
	}
}

func (s *Service) reinstalled(by string) error {
	return fmt.Errorf("the cluster at %s has a coordinator at %s, whose data are not in %s: remove that one there with `lockstep cluster remove`, "+
		"and start this one with --join %[1]s (a daemon: --join, --peers and an empty --data-dir). To start a new cluster instead, stop the coordinators of that one",
		by, s.conf.Advertise, s.conf.DataDir)
}
