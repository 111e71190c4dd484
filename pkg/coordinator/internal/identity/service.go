// Package identity decides who belongs to a cluster: it keeps the cluster's id, admits workers and users with tokens, and
// renews and revokes their certificates. What a role may do is up to the coordinator.
//
// # Invariants
//
//   - A cluster has its id before it answers anybody, and never changes it.
//   - A certificate from a token names the cluster that gave it. Only that cluster and those restored from its backups
//     admit it, because no other knows its revocations. One restored from a backup without ids admits all.
//   - A revocation covers all certificates that were issued to a name before it, and their renewals.
//   - Ids and revocations hold from the start of the process, without a leader.
//   - The key of the authority and the secrets of tokens are in no log entry or backup.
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

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// PageUser is the user of those who open the web UI with its token instead of a certificate.
const PageUser = "page"

// Config has what a Service needs of its coordinator.
type Config struct {
	Settings
	Log     *zap.Logger
	Revoked *secure.RevocationList // nil without TLS
	Group   Group
	Saved   Variables

	// Read lends the replicated state, and Changed returns a channel that its next change closes.
	Read    func(func(*cluster.State))
	Changed func() <-chan struct{}
	Propose func(cluster.Op) (string, error)
	// Status turns an error into a gRPC status.
	Status func(error) error
	// Dial returns the connection to a coordinator.
	Dial func(address string) (*grpc.ClientConn, error)
	// Caller returns the user for whom a call is made, and the certificate of its connection, if any.
	Caller func(context.Context) (user string, cert *x509.Certificate)
	// Leads reports whether this node is the leader, and has applied its log.
	Leads func() bool
	// Workers returns the names of the connected workers.
	Workers func() []string
}

// Group is the group of coordinators, as a raftnode.Node knows it.
type Group interface {
	Members() raftnode.Peers
	LeaderAddress() string
	NotMember() string
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Variables keeps values across restarts. One that was never set is empty.
type Variables interface {
	Get(name []byte) ([]byte, error)
	Set(name, value []byte) error
}

// Service is one coordinator's part. It is safe for concurrent use.
type Service struct {
	conf      Config
	log       *zap.Logger
	admission *admission
	saved     cluster.IDs // at the start
	claimed   chan string // see Claimed; has room for one
}

// Open returns a service, whose Run the caller must call.
func Open(conf Config) (*Service, error) {
	text, err := conf.Saved.Get([]byte(idsKey))
	if err != nil {
		return nil, fmt.Errorf("read the id of the cluster from %s: %w", conf.DataDir, err)
	}
	s := &Service{conf: conf, log: conf.Log, saved: strings.Fields(string(text)), claimed: make(chan string, 1)}
	s.admission = &admission{Service: s, naming: make(chan struct{}, 1)}
	return s, nil
}

// Register adds the gRPC services to the server for callers with a certificate.
func (s *Service) Register(server grpc.ServiceRegistrar) {
	pb.RegisterCertificatesServer(server, &certificates{Service: s})
	pb.RegisterIdentitiesServer(server, &identities{Service: s})
	pb.RegisterAdmissionServer(server, s.admission) // for calls that followers forward
	pb.RegisterRenewalServer(server, &renewal{Service: s})
	pb.RegisterTokensServer(server, &tokens{Service: s})
}

// Run keeps this node's certificate, and its copies of the ids and revocations, up to date until ctx ends.
// After an error the node must stop.
func (s *Service) Run(ctx context.Context) error {
	reissue := time.NewTicker(reissueEvery)
	defer reissue.Stop()
	for saved := s.saved; ; {
		changed := s.conf.Changed()
		if err := s.conf.Revoked.Add(s.revocations()); err != nil {
			s.log.Warn("could not save the revoked certificates", zap.Error(err))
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
