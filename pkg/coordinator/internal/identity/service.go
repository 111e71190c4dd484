// Package identity decides who belongs to a cluster. It maintains the cluster's id, issues certificates to workers and
// users that join with a token, and renews and revokes these certificates. The coordinator, not this package, decides
// what each role may do.
//
// Certificates are signed with the key of the certificate authority, which each coordinator reads from its --authority
// directory. The replicated state holds only the hashes of the tokens, who has joined, and the revocations. Each
// coordinator also keeps a copy of the revocations in its --data-dir, along with its own certificate if it issues that
// itself.
//
// # Invariants
//
//   - A cluster has its id before it serves any request, and never changes it.
//   - A certificate obtained with a token contains the id of the cluster that issued it. Only that cluster, and clusters
//     restored from its backups, accept the certificate, because no other cluster knows whether it was revoked. A cluster
//     restored from a backup without ids accepts the certificates of all clusters.
//   - A revocation covers all certificates that were issued to a name before it, and their renewals.
//   - Ids and revocations are enforced from the start of the process, even without a leader.
//   - The authority's key and the tokens' secrets never appear in a log entry or a backup.
package identity

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// PageUser is the user name for people who open the web UI with its access token instead of a certificate.
const PageUser = "page"

// Config provides the parts of the coordinator that a [Service] depends on.
type Config struct {
	Settings
	Log     *zap.Logger
	Revoked *secure.RevocationList // nil without TLS
	Group   Group
	Saved   Variables

	// Read calls a function with the replicated state. Changed returns a channel that is closed when the state next
	// changes.
	Read    func(func(*cluster.State))
	Changed func() <-chan struct{}
	Propose func(cluster.Op) (string, error)
	// Status turns an error into a gRPC status.
	Status func(error) error
	// Dial returns the connection to a coordinator.
	Dial func(address string) (*grpc.ClientConn, error)
	// Caller returns the user on whose behalf an RPC is made, and the client certificate of its connection, if there is
	// one.
	Caller func(context.Context) (user string, cert *x509.Certificate)
	// Leads reports whether this node is the leader and has finished applying its log.
	Leads func() bool
	// Workers returns the names of the connected workers.
	Workers func() []string
}

// Group is the part of raftnode.Node that describes the group of coordinators.
type Group interface {
	Members() raftnode.Peers
	LeaderAddress() string
	NotMember() string
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Variables is a key-value store that persists across restarts. Get returns an empty value for a name that was never
// set.
type Variables interface {
	Get(name []byte) ([]byte, error)
	Set(name, value []byte) error
}

// Service manages tokens, certificates and the cluster's id on one coordinator. It is safe for concurrent use.
type Service struct {
	conf      Config
	log       *zap.Logger
	admission *admission
	saved     cluster.IDs // saved holds the cluster ids that were on disk when the process started.
	// claimed passes the address of another cluster's coordinator from Claimed to Run. Its capacity is 1.
	claimed chan string
}

// Open creates a Service. The caller must then call Run.
func Open(conf Config) (*Service, error) {
	text, err := conf.Saved.Get([]byte(idsKey))
	if err != nil {
		return nil, fmt.Errorf("cannot read the id of the cluster from %s: %w", conf.DataDir, err)
	}
	s := &Service{conf: conf, log: conf.Log, saved: strings.Fields(string(text)), claimed: make(chan string, 1)}
	s.admission = &admission{Service: s, naming: make(chan struct{}, 1)}
	return s, nil
}

// Register adds this package's gRPC services to the server that handles clients with a certificate.
func (s *Service) Register(server grpc.ServiceRegistrar) {
	pb.RegisterCertificatesServer(server, &certificates{Service: s})
	pb.RegisterIdentitiesServer(server, &identities{Service: s})
	pb.RegisterAdmissionServer(server, s.admission) // Followers forward join requests to the leader through this server.
	pb.RegisterRenewalServer(server, &renewal{Service: s})
	pb.RegisterTokensServer(server, &tokens{Service: s})
}

// Run renews this node's certificate, and keeps the copies of the cluster ids and revocations on its disk up to date,
// until ctx ends. If Run returns an error, the node must stop.
func (s *Service) Run(ctx context.Context) error {
	reissue := time.NewTicker(reissueEvery)
	defer reissue.Stop()
	for saved := s.saved; ; {
		changed := s.conf.Changed()
		if err := s.conf.Revoked.Add(s.revocations()); err != nil {
			s.log.Warn("could not save the list of revoked certificates", zap.Error(err))
		}
		if ids := s.ids(); !slices.Equal(ids, saved) && s.conf.Saved.Set([]byte(idsKey), []byte(strings.Join(ids, " "))) == nil {
			saved = ids
		}
		select {
		case <-changed:
		case <-reissue.C:
			if err := s.conf.issueOwn(); err != nil {
				s.log.Warn("could not renew the certificate", zap.Error(err))
			}
		case by := <-s.claimed:
			return s.reinstalled(by)
		case <-ctx.Done():
			return nil
		}
	}
}

func read[T any](s *Service, get func(*cluster.State) T) (value T) {
	s.conf.Read(func(state *cluster.State) { value = get(state) })
	return value
}

func (s *Service) state() *cluster.State { return read(s, (*cluster.State).Clone) }

func (s *Service) user(ctx context.Context) string {
	name, _ := s.conf.Caller(ctx)
	return name
}

func toTime(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}
