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

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/refusal"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// idsKey is the key under which a node saves the cluster's ids locally. The ids are also in the Raft log, but a
	// restarted node does not apply its log until there is a leader.
	idsKey = "cluster"
	// idLength is the number of base32 digits in a cluster id. Release 0.6 generated ids of 16 digits, and
	// AdmitToRestore recognizes them by that length.
	idLength = 20
	// idTimeout is how long a request waits for a new node to learn the id of its cluster.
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

// Foreign reports whether the given cluster id belongs to a cluster other than this node's. It returns false if the id
// is empty, or if this node does not know its own cluster's id yet.
func (s *Service) Foreign(id string) bool {
	return id != "" && s.ClusterID() != "" && id != s.ClusterID()
}

// EnsureID commits an id for the cluster, unless it already has one. A new leader calls it before serving any request.
func (s *Service) EnsureID() (err error) {
	if len(read(s, (*cluster.State).IDs)) == 0 {
		_, err = s.conf.Propose(&cluster.SetID{ID: cmp.Or(s.saved.Own(), strings.ToLower(rand.Text()[:idLength]))})
	}
	return err
}

// Admit returns an error if the certificate was issued by a different cluster, or has been revoked. It accepts a nil
// certificate, and one that is not tied to a cluster. The error has the code Unavailable, so that clients of all
// releases go on to try their other coordinators.
func (s *Service) Admit(ctx context.Context, cert *x509.Certificate) error {
	if cert == nil || secure.ClusterOf(cert) == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, idTimeout)
	defer cancel()
	// A new node learns the id of its cluster only from the leader, so wait for that.
	for changed := s.conf.Changed(); s.ClusterID() == ""; changed = s.conf.Changed() {
		if why := s.conf.Group.NotMember(); why != "" {
			return status.Error(codes.Unavailable, why)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			plain := status.Newf(codes.Unavailable, "the cluster has had no leader for %s: check that a quorum of the coordinators are running, with the same release", idTimeout)
			// Ignore the error: detailed is then nil, and the plain status is returned.
			detailed, _ := plain.WithDetails(&pb.NotLeader{None: true})
			return cmp.Or(detailed, plain).Err()
		}
	}
	if !s.ids().Admit(secure.ClusterOf(cert)) {
		return refusal.OtherCluster("the coordinator belongs to cluster %s, but %s has joined a different cluster. If this cluster replaces one that was lost, try again after its backup has been restored. Otherwise run `lockstep leave`, and join with a token", s.ClusterID(), cert.Subject.CommonName)
	}
	return s.checkRevoked(cert)
}

// AdmitToRestore is like Admit, but for a request to restore a backup. A new cluster cannot know which certificates the
// lost cluster had revoked, so it refuses the lost cluster's administrators.
//
// The exception is a certificate from a cluster of release 0.6 or older, whose administrators may rely on being able to
// restore. They may still restore into an empty cluster.
func (s *Service) AdmitToRestore(ctx context.Context, cert *x509.Certificate) error {
	err := s.Admit(ctx, cert)
	switch {
	case err == nil || s.ClusterID() == "" || s.ids().Admit(secure.ClusterOf(cert)):
		return err
	case len(secure.ClusterOf(cert)) < idLength && read(s, (*cluster.State).Empty):
		return s.checkRevoked(cert)
	}
	return status.Errorf(codes.PermissionDenied, "cannot restore the backup: the certificate of %s belongs to another cluster, "+
		"which may have revoked it. Run the restore on the machine of the new coordinator, "+
		"or use a certificate from `lockstep certs --role admin`", cert.Subject.CommonName)
}

func (s *Service) checkRevoked(cert *x509.Certificate) error {
	// Package mux closes connections whose certificate is revoked, but that is not enough. A restore can make the
	// cluster accept a certificate and revoke it at the same time, and the connection may not have been closed yet. So
	// check the revocations on every request.
	if slices.ContainsFunc(s.revocations(), func(r secure.Revocation) bool { return r.Covers(cert) }) {
		return status.Error(codes.Unavailable, secure.ErrRevoked.Error())
	}
	return nil
}

// Claimed is called when a coordinator of another cluster mistakes this node for one of its members. The argument is
// that coordinator's address.
//
// With TLS, this can happen only if both clusters have the same certificate authority. If this node is also the only
// member of a cluster that has never been used, it must have lost its data and bootstrapped a new cluster by mistake.
// In that case Claimed makes Run return an error, which stops the node.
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
	return fmt.Errorf("the running cluster at %s expects one of its coordinators at this address (%s), but that coordinator's data "+
		"is missing from %s.\nTo rejoin, remove the old coordinator with `lockstep cluster remove`, and start this one with --join "+
		"%[1]s (as a daemon, with --join, --peers and an empty --data-dir).\n"+
		"To start a new cluster instead, stop the old cluster's coordinators",
		by, s.conf.Advertise, s.conf.DataDir)
}
