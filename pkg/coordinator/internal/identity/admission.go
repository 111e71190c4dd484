package identity

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// These limits apply to connections without a client certificate, which anybody can open.
const (
	maxJoinMessage = 4 << 10 // in bytes
	maxJoinCalls   = 2       // concurrent calls per connection
	maxJoinAge     = 15 * time.Second
	joinTimeout    = 5 * time.Second // how long to wait for the first bytes of a connection
)

// JoinServer returns the gRPC server for clients that have no certificate yet. It offers only the Admission service.
// The given interceptor must route the calls to the leader.
func (s *Service) JoinServer(forward grpc.UnaryServerInterceptor) *grpc.Server {
	server := grpc.NewServer(
		grpc.MaxRecvMsgSize(maxJoinMessage), grpc.MaxHeaderListSize(maxJoinMessage), grpc.MaxConcurrentStreams(maxJoinCalls),
		grpc.ConnectionTimeout(joinTimeout), grpc.WaitForHandlers(true),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionAge: maxJoinAge, MaxConnectionAgeGrace: maxJoinAge}),
		grpc.UnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			// The caller is not authenticated, so take its address from the connection, and drop the metadata that it
			// has sent.
			p, _ := peer.FromContext(ctx)
			req.(*pb.JoinRequest).From, _, _ = net.SplitHostPort(p.Addr.String())
			return forward(metadata.NewIncomingContext(ctx, nil), req, info, handler)
		}),
	)
	pb.RegisterAdmissionServer(server, s.admission)
	return server
}

// admission implements the Admission service, which lets workers and users join the cluster with a token. Its handler
// runs only on the leader.
type admission struct {
	pb.UnimplementedAdmissionServer
	*Service

	mu       sync.Mutex // guards failures
	failures failures

	// naming is a semaphore that is held from choosing a worker's name until the name is committed, so that two workers
	// cannot get the same name.
	naming chan struct{}
}

// Join checks the caller's join token, and returns a signed certificate for the caller's public key.
func (s *admission) Join(ctx context.Context, r *pb.JoinRequest) (*pb.Credentials, error) {
	t, err := s.authenticate(r, time.Now())
	if err != nil {
		return nil, err
	}
	if err := usable(t, r.Worker, s.conf.Now()); err != nil {
		return nil, err
	}
	parsed, _ := x509.ParsePKIXPublicKey(r.PublicKey)
	key, ok := parsed.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, status.Error(codes.InvalidArgument, "the public key in the join request must be an ECDSA key on the curve P-256")
	}
	authority, err := s.authority()
	if err != nil {
		return nil, err
	}
	// Take the issue time before committing the token's use, so that every revocation committed later covers this
	// certificate.
	issued := s.conf.Now()
	name, err := s.use(ctx, t, r)
	if err != nil {
		return nil, s.conf.Status(err)
	}
	cert, err := authority.Sign(secure.Subject{Name: name, Role: secure.ParseRole(t.Role), Key: key, Cluster: s.ClusterID()}, issued, issued)
	if err == nil {
		err = s.putIdentity(identityOf(cert, t.ID))
	}
	if err != nil {
		return nil, s.conf.Status(err)
	}
	s.log.Info("joined with a token", zap.String("name", name), zap.String("role", t.Role), zap.String("token_id", t.ID), zap.String("from", r.From))
	return s.credentials(secure.EncodeCertificate(cert))
}

// authenticate looks up the request's token, and verifies its secret. Failed attempts are rate-limited per source
// address and token. A client that guesses secrets therefore delays only its own attempts, even if other clients share
// its address.
func (s *admission) authenticate(r *pb.JoinRequest, now time.Time) (cluster.Token, error) {
	t, known := s.token(r.TokenId)
	source := sourceOf(r.From) + " " + t.ID
	s.mu.Lock()
	defer s.mu.Unlock()
	if wait := s.failures.wait(source, now); wait > 0 {
		return t, status.Errorf(codes.ResourceExhausted, "too many wrong tokens came from %s: check the token, and try again in %s", r.From, wait.Truncate(time.Second)+time.Second)
	}
	if known && subtle.ConstantTimeCompare([]byte(join.HashSecret(r.Secret)), []byte(t.Hash)) == 1 {
		return t, nil
	}
	s.failures.add(source, now)
	s.log.Warn("refused a request to join, because its token is wrong", zap.String("from", r.From))
	return t, status.Error(codes.PermissionDenied, "the cluster does not know this token: copy it again, or ask an administrator for a new one (`lockstep token create`)")
}

// usable returns an error if the token is revoked, has expired, or is of the wrong kind. worker is true if the caller
// wants to join as a worker rather than as a user.
func usable(t cluster.Token, worker bool, now time.Time) error {
	var why string
	switch forWorkers := t.Role == secure.Worker.String(); {
	case t.Revoked:
		why = "was revoked"
	case !t.Expires.IsZero() && now.After(t.Expires):
		why = "expired at " + t.Expires.UTC().Format("2006-01-02 15:04 MST")
	case forWorkers != worker:
		why = fmt.Sprintf("is for a %s, not for a %s", join.Kind(forWorkers), join.Kind(worker))
	default:
		return nil
	}
	command := "lockstep token create"
	if !worker {
		command += " --user NAME"
	}
	return status.Errorf(codes.PermissionDenied, "token %s %s: ask an administrator for a new one (`%s`)", t.ID, why, command)
}

// use records in Raft that a token has been used to join, and returns the name to put into the new certificate.
func (s *admission) use(ctx context.Context, t cluster.Token, r *pb.JoinRequest) (name string, err error) {
	// The token from the --token flag is not in the replicated state before its first use, so add it now.
	if t.Expires.IsZero() && t.Uses == 0 {
		if err := s.putToken(t); err != nil {
			return "", err
		}
	}
	if !r.Worker {
		_, err := s.conf.Propose(&cluster.UseToken{ID: t.ID})
		return t.User, err
	}
	if !join.ValidName(r.Name) {
		return "", status.Errorf(codes.InvalidArgument, "the worker's name is not valid: choose an --id of at most %d characters, with only letters, digits and . _ @ -", join.MaxName)
	}
	select {
	case s.naming <- struct{}{}:
		defer func() { <-s.naming }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	worker := s.nameWorker(r.Name, fmt.Sprintf("%.16x", sha256.Sum256(r.PublicKey)))
	if _, err = s.conf.Propose(&cluster.UseToken{ID: t.ID, Worker: worker}); errors.Is(err, cluster.ErrStale) {
		// Another leader has given this name away in the meantime. The code Unavailable makes the caller retry.
		err = status.Error(codes.Unavailable, err.Error())
	}
	return worker.Name, err
}

// nameWorker chooses the name for a joining worker. A worker whose public key is already known keeps its name. Any
// other worker gets the name that it asked for or, if that is taken, the same name with the first unused suffix of -2,
// -3 and so on.
func (s *Service) nameWorker(wish, key string) cluster.JoinedWorker {
	state := s.state()
	if i := slices.IndexFunc(state.JoinedWorkers(), func(w cluster.JoinedWorker) bool { return w.Key == key }); i >= 0 {
		return state.JoinedWorkers()[i]
	}
	taken := s.machineNames()
	for _, user := range userNames(state) {
		taken[strings.ToLower(user)] = "a user"
	}
	name := wish
	for n := 2; taken[strings.ToLower(name)] != ""; n++ {
		suffix := fmt.Sprint("-", n)
		name = wish[:min(len(wish), join.MaxName-len(suffix))] + suffix
	}
	return cluster.JoinedWorker{Name: name, Key: key}
}

// machineNames maps the lowercase name of each known machine to "a worker" or "a coordinator".
func (s *Service) machineNames() map[string]string {
	names := map[string]string{}
	for _, w := range s.state().JoinedWorkers() {
		names[strings.ToLower(w.Name)] = "a worker"
	}
	// Include the recorded identities. After a restore, they are the only record of the workers that joined after the
	// backup was taken.
	for _, id := range s.state().Identities() {
		if id.Role == secure.Worker.String() && id.Revoked.IsZero() {
			names[strings.ToLower(id.Name)] = "a worker"
		}
	}
	for _, id := range s.conf.Workers() {
		names[strings.ToLower(id)] = "a worker"
	}
	for id := range s.conf.Group.Members() {
		names[strings.ToLower(id)] = "a coordinator"
	}
	return names
}

// userNames returns the built-in user names, and all user names that appear in the replicated state.
func userNames(state *cluster.State) []string {
	names := []string{PageUser, secure.Admin.String()}
	for _, t := range state.Tokens() {
		names = append(names, t.User, t.CreatedBy)
	}
	for _, j := range state.Jobs() {
		names = append(names, j.Owner)
	}
	for _, u := range state.Users() {
		names = append(names, u.User)
	}
	return names
}
