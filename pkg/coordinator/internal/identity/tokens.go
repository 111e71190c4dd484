package identity

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxTokenLifetime is the longest validity of a join token. It equals the lifetime of a certificate authority.
const maxTokenLifetime = 10 * 365 * 24 * time.Hour

// tokens implements the Tokens service, which manages the tokens with which workers and users join the cluster. Its
// handlers run only on the leader.
type tokens struct {
	pb.UnimplementedTokensServer
	*Service
}

// Create registers a new join token. The client generates the secret, and only its hash is sent and stored.
func (s *tokens) Create(ctx context.Context, r *pb.CreateTokenRequest) (*pb.CreateTokenResponse, error) {
	authority, err := s.authority()
	if err != nil {
		return nil, err
	}
	if err := s.check(r); err != nil {
		return nil, err
	}
	t := cluster.Token{
		ID: r.Id, Hash: r.SecretSha256, Role: r.Role, User: r.User, CreatedBy: s.user(ctx),
		Expires: s.conf.Now().Add(time.Duration(r.ValidSeconds) * time.Second).UTC().Round(0),
	}
	if err := s.putToken(t); err != nil {
		return nil, s.conf.Status(err)
	}
	return &pb.CreateTokenResponse{Token: toToken(t), Authority: authority.Fingerprint(), Coordinators: s.addresses()}, nil
}

func (s *tokens) check(r *pb.CreateTokenRequest) error {
	hash, err := hex.DecodeString(r.SecretSha256)
	_, noRole := secure.RoleNamed(r.Role)
	switch worker := r.Role == secure.Worker.String(); {
	case !join.ValidID(r.Id) || err != nil || len(hash) != sha256.Size:
		return status.Error(codes.InvalidArgument, "the request to create a token has an invalid id or hash: the id must be 8 characters of lower-case base32, and the hash must be a SHA-256 in hex")
	case r.ValidSeconds < 1 || r.ValidSeconds > int64(maxTokenLifetime/time.Second):
		return status.Error(codes.InvalidArgument, "a token's lifetime must be between one second and ten years")
	case worker && r.User != "":
		return status.Errorf(codes.InvalidArgument, "a token for a user cannot have the role worker: choose one of %s", strings.Join(secure.Roles(), ", "))
	case worker:
		return nil
	case noRole != nil:
		return status.Error(codes.InvalidArgument, noRole.Error())
	case !join.ValidName(r.User):
		return status.Errorf(codes.InvalidArgument, "the user name is missing or not valid: a token with the role %s needs a user name of at most %d characters, with only letters, digits and . _ @ -", r.Role, join.MaxName)
	}
	owner := s.machineNames()[strings.ToLower(r.User)]
	if strings.EqualFold(r.User, PageUser) {
		owner = "the web UI"
	}
	if owner != "" {
		return status.Errorf(codes.FailedPrecondition, "%s is the name of %s: choose another name for the user", r.User, owner)
	}
	return nil
}

// List lists the tokens, without their hashes.
func (s *tokens) List(context.Context, *pb.ListTokensRequest) (*pb.ListTokensResponse, error) {
	out := &pb.ListTokensResponse{}
	for _, t := range s.tokens() {
		out.Tokens = append(out.Tokens, toToken(t))
	}
	return out, nil
}

// Revoke revokes a join token, so that nobody can join with it any more.
func (s *tokens) Revoke(ctx context.Context, r *pb.RevokeTokenRequest) (*pb.RevokeTokenResponse, error) {
	t, ok := s.token(r.Id)
	if !ok {
		return nil, status.Error(codes.NotFound, "no token has this id: `lockstep token list` shows the tokens")
	}
	t.Revoked = true
	if err := s.putToken(t); err != nil {
		return nil, s.conf.Status(err)
	}
	return &pb.RevokeTokenResponse{}, nil
}

// revokeTokens revokes every unexpired join token for which the given predicate is true, and returns the IDs of these
// tokens. It also considers tokens that were configured with --token in the past, because an operator may configure one
// of them again.
func (s *Service) revokeTokens(held func(cluster.Token) bool) (ids []string, err error) {
	for _, t := range slices.Concat(s.tokens(), read(s, (*cluster.State).Tokens)) {
		expired := !t.Expires.IsZero() && s.conf.Now().After(t.Expires)
		if expired || !held(t) || slices.Contains(ids, t.ID) {
			continue
		}
		ids = append(ids, t.ID)
		if !t.Revoked {
			t.Revoked = true
			if err := s.putToken(t); err != nil {
				return nil, err
			}
		}
	}
	return ids, nil
}

// putToken commits a new or updated join token to the replicated state.
func (s *Service) putToken(t cluster.Token) error {
	given, _ := join.ParseToken(s.conf.Token) // Ignore the error: if no token is configured, the ID is empty.
	_, err := s.conf.Propose(&cluster.PutToken{Token: t, Keep: given.ID})
	return err
}

// tokens returns the join tokens that the cluster currently recognizes. The token configured with --token is included
// only while it stays configured, or once it has been revoked. That token is added to the replicated state only when it
// is first used or revoked.
func (s *Service) tokens() []cluster.Token {
	given, err := join.ParseToken(s.conf.Token)
	all := slices.DeleteFunc(slices.Clone(read(s, (*cluster.State).Tokens)), func(t cluster.Token) bool {
		return t.Expires.IsZero() && t.ID != given.ID && !t.Revoked
	})
	if err == nil && !slices.ContainsFunc(all, func(t cluster.Token) bool { return t.ID == given.ID }) {
		all = append(all, cluster.Token{ID: given.ID, Hash: given.Hash(), Role: secure.Worker.String()})
	}
	return all
}

func (s *Service) token(id string) (cluster.Token, bool) {
	for _, t := range s.tokens() {
		if t.ID == id {
			return t, true
		}
	}
	return cluster.Token{}, false
}

func toToken(t cluster.Token) *pb.Token {
	return &pb.Token{Id: t.ID, Role: t.Role, User: t.User, CreatedBy: t.CreatedBy, Expires: toTime(t.Expires), Revoked: t.Revoked, Uses: t.Uses}
}
