package coordinator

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

	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Limits for connections without a certificate.
const (
	maxJoinMessage = 4 << 10 // bytes
	maxJoinCalls   = 2       // at once
	maxJoinAge     = 15 * time.Second
)

// newJoinServer returns the server for connections without a certificate. It has no service but Admission.
func (c *Coordinator) newJoinServer(a *admission) *grpc.Server {
	server := grpc.NewServer(
		grpc.MaxRecvMsgSize(maxJoinMessage), grpc.MaxHeaderListSize(maxJoinMessage), grpc.MaxConcurrentStreams(maxJoinCalls),
		grpc.ConnectionTimeout(helloTimeout), grpc.WaitForHandlers(true),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionAge: maxJoinAge, MaxConnectionAgeGrace: maxJoinAge}),
		grpc.UnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			p, _ := peer.FromContext(ctx)
			req.(*pb.JoinRequest).From, _, _ = net.SplitHostPort(p.Addr.String())
			return c.forwardUnary(metadata.NewIncomingContext(ctx, nil), req, info, handler)
		}),
	)
	pb.RegisterAdmissionServer(server, a)
	return server
}

// admission implements the Admission service. Its handler runs only on the leader.
type admission struct {
	pb.UnimplementedAdmissionServer
	c *Coordinator

	mu       sync.Mutex // guards failures
	failures failures

	naming chan struct{} // full from the choice of a name until it is committed
}

// Join checks a token, and signs a certificate.
func (a *admission) Join(ctx context.Context, r *pb.JoinRequest) (*pb.Credentials, error) {
	c := a.c
	t, err := a.authenticate(r, time.Now())
	if err != nil {
		return nil, err
	}
	if err := usable(t, r.Worker, c.conf.Faults.Now()); err != nil {
		return nil, err
	}
	parsed, _ := x509.ParsePKIXPublicKey(r.PublicKey)
	key, ok := parsed.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, status.Error(codes.InvalidArgument, "give a public key of ECDSA on P-256")
	}
	authority, err := c.authority()
	if err != nil {
		return nil, err
	}
	issued := c.conf.Faults.Now() // before the commit, so that every later revocation covers the certificate
	name, err := a.use(ctx, t, r)
	if err != nil {
		return nil, c.toStatus(err)
	}
	cert, err := authority.Sign(secure.Subject{Name: name, Role: secure.ParseRole(t.Role), Key: key}, issued, issued)
	if err == nil {
		err = c.putIdentity(identityOf(cert, t.ID))
	}
	if err != nil {
		return nil, c.toStatus(err)
	}
	c.log.Info("joined with a token", zap.String("name", name), zap.String("role", t.Role), zap.String("token_id", t.ID), zap.String("from", r.From))
	return c.credentials(secure.EncodeCertificate(cert))
}

// authenticate returns the token whose secret the request has. Wrong secrets are counted by their source
// and token, so a client that guesses delays only its own attempts, even if others share its address.
func (a *admission) authenticate(r *pb.JoinRequest, now time.Time) (cluster.Token, error) {
	t, known := a.c.token(r.TokenId)
	source := sourceOf(r.From) + " " + t.ID
	a.mu.Lock()
	defer a.mu.Unlock()
	if wait := a.failures.wait(source, now); wait > 0 {
		return t, status.Errorf(codes.ResourceExhausted, "too many wrong tokens came from %s: check the token, and try again in %s", r.From, wait.Truncate(time.Second)+time.Second)
	}
	if known && subtle.ConstantTimeCompare([]byte(join.HashSecret(r.Secret)), []byte(t.Hash)) == 1 {
		return t, nil
	}
	a.failures.add(source, now)
	a.c.log.Warn("refused a wrong token", zap.String("from", r.From))
	return t, status.Error(codes.PermissionDenied, "the cluster does not know this token: copy it again, or ask an administrator for a new one (`lockstep token create`)")
}

// usable returns an error if a token does not let its owner join now, as a worker or as a user.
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

// use commits that a token gives a certificate, and returns the name for it.
func (a *admission) use(ctx context.Context, t cluster.Token, r *pb.JoinRequest) (name string, err error) {
	if t.Expires.IsZero() && t.Uses == 0 { // Config.Token
		if err := a.c.putToken(t); err != nil {
			return "", err
		}
	}
	if !r.Worker {
		_, err := a.c.propose(&cluster.UseToken{ID: t.ID})
		return t.User, err
	}
	if !join.ValidName(r.Name) {
		return "", status.Errorf(codes.InvalidArgument, "the name of a worker has up to %d letters, digits and . _ @ -: give another --id", join.MaxName)
	}
	select {
	case a.naming <- struct{}{}:
		defer func() { <-a.naming }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	worker := a.c.nameWorker(r.Name, fmt.Sprintf("%.16x", sha256.Sum256(r.PublicKey)))
	if _, err = a.c.propose(&cluster.UseToken{ID: t.ID, Worker: worker}); errors.Is(err, cluster.ErrStale) {
		err = fmt.Errorf("%w: %w", errNotLeading, err) // another leader gave the name away; the call is repeated
	}
	return worker.Name, err
}

// nameWorker returns the name that the worker with this key has, or else the first free one of wish, wish-2, ….
func (c *Coordinator) nameWorker(wish, key string) cluster.JoinedWorker {
	state := c.fsm.clone()
	if i := slices.IndexFunc(state.JoinedWorkers(), func(w cluster.JoinedWorker) bool { return w.Key == key }); i >= 0 {
		return state.JoinedWorkers()[i]
	}
	taken := c.machineNames()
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

// machineNames maps the names of all known machines, in lower case, to what they are.
func (c *Coordinator) machineNames() map[string]string {
	names := map[string]string{}
	for _, w := range c.fsm.clone().JoinedWorkers() {
		names[strings.ToLower(w.Name)] = "a worker"
	}
	if l := c.leading.Load(); l != nil {
		l.mu.Lock()
		for id, s := range l.sessions {
			if s.connected {
				names[strings.ToLower(id)] = "a worker"
			}
		}
		l.mu.Unlock()
	}
	for id := range c.raft.Members() {
		names[strings.ToLower(id)] = "a coordinator"
	}
	return names
}

// userNames returns the names of the users that the state knows.
func userNames(state *cluster.State) []string {
	names := []string{tokenUser, secure.Admin.String()}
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

// checkName refuses a worker that has joined and calls itself by another name than its certificate does.
func checkName(ctx context.Context, id string) error {
	if who := callerOf(ctx); who.Role == secure.Worker && who.name != id {
		return status.Errorf(codes.FailedPrecondition, "the certificate of worker %s was issued to %s: set --id to that", id, who.name)
	}
	return nil
}
