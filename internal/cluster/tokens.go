package cluster

import (
	"fmt"
	"slices"
	"time"
)

const (
	// maxTokens is the maximum number of join tokens in the state.
	maxTokens = 10_000
	// keepExpired is how long a token is kept after it has expired, so that its holder gets an error that mentions the
	// expiry.
	keepExpired = 30 * 24 * time.Hour
	// maxJoined is the maximum number of worker names that stay reserved while their workers are away. The names that
	// have not been seen for the longest time are dropped first.
	maxJoined = 10_000
)

// Token is a credential with which workers, or one user, can join the cluster. The state holds only the hash of its
// secret.
type Token struct {
	ID        string    `json:"id"`
	Hash      string    `json:"hash"`
	Role      string    `json:"role"`
	User      string    `json:"user,omitempty"` // empty in a token for workers
	CreatedBy string    `json:"created_by,omitempty"`
	Expires   time.Time `json:"expires,omitzero"` // zero for a token that is configured in the coordinators' settings
	Revoked   bool      `json:"revoked,omitempty"`
	Uses      int64     `json:"uses,omitempty"`
}

// JoinedWorker reserves the name of a worker that has joined with a token.
type JoinedWorker struct {
	Name string `json:"name"`
	Key  string `json:"key"` // the hash of the worker's public key
}

// PutToken adds a join token, unless a token with its ID already exists. If Token.Revoked is set, it revokes the token.
type PutToken struct {
	Token Token `json:"token"`
	// Keep is the ID of the token that is configured in the coordinator's settings. That token is never pruned. If the
	// state forgot that it has expired or was revoked, it would be treated as a new token that never expires.
	Keep string `json:"keep,omitempty"`
}

func (*PutToken) kind() string { return "put_token" }

func (o *PutToken) apply(s *State, c Command) (string, error) {
	all := slices.DeleteFunc(slices.Clone(s.tokens), func(t Token) bool {
		return t.ID != o.Keep && !t.Expires.IsZero() && c.At.Sub(t.Expires) > keepExpired
	})
	switch i := indexOfToken(all, o.Token.ID); {
	case o.Token.ID == "" || o.Token.Hash == "":
		return "", fmt.Errorf("%w: the new token lacks its id or its hash", ErrInvalid)
	case i >= 0 && all[i].Hash != o.Token.Hash:
		return "", fmt.Errorf("%w: another token has the id %s", ErrInvalid, o.Token.ID)
	case i >= 0:
		all[i].Revoked = all[i].Revoked || o.Token.Revoked
	case len(all) >= maxTokens && !o.Token.Revoked:
		return "", fmt.Errorf("%w: the cluster already has %d tokens; one token can admit many workers, so reuse an existing one", ErrLimit, len(all))
	default:
		all = append(all, o.Token)
	}
	s.tokens = all
	return "", nil
}

// UseToken records that a join token was exchanged for a certificate. For a worker it also reserves the worker's name,
// and fails with ErrStale if a different public key has reserved that name.
type UseToken struct {
	ID     string       `json:"id"`
	Worker JoinedWorker `json:"worker,omitzero"`
}

func (*UseToken) kind() string { return "use_token" }

func (o *UseToken) apply(s *State, _ Command) (string, error) {
	i := indexOfToken(s.tokens, o.ID)
	if i < 0 || s.tokens[i].Revoked {
		return "", fmt.Errorf("%w: token %s was revoked", ErrInvalid, o.ID)
	}
	if o.Worker.Name != "" && !slices.Contains(s.joined, o.Worker) {
		if s.reserves(o.Worker.Name) {
			return "", fmt.Errorf("%w: another worker already has the name %s", ErrStale, o.Worker.Name)
		}
		s.joined = append(slices.Clone(s.joined[max(0, len(s.joined)+1-maxJoined):]), o.Worker)
	}
	s.tokens = slices.Clone(s.tokens)
	s.tokens[i].Uses++
	return "", nil
}

func indexOfToken(all []Token, id string) int {
	return slices.IndexFunc(all, func(t Token) bool { return t.ID == id })
}

// reserves reports whether a worker has joined under the given name, and has not been revoked since.
func (s *State) reserves(name string) bool {
	return slices.ContainsFunc(s.joined, func(w JoinedWorker) bool { return w.Name == name })
}

// HeldBy returns a predicate that reports whether the named user or worker has held a token. For a user, these are the
// tokens that were created for or by the user. For a worker, they are the tokens that it has presented. If a worker's
// token was not recorded, every worker token that has been used counts.
func (s *State) HeldBy(name string) func(Token) bool {
	var shown []string
	unrecorded := s.reserves(name)
	for _, id := range s.identities {
		if id.Name == name && id.Role == workerRole {
			shown, unrecorded = append([]string{id.Token}, id.Spare...), id.Token == "" && unrecorded
		}
	}
	return func(t Token) bool {
		return t.User == name || t.CreatedBy == name || t.Role == workerRole && (slices.Contains(shown, t.ID) || unrecorded && t.Uses > 0)
	}
}

// Tokens returns the tokens, oldest first. The caller must not change them.
func (s *State) Tokens() []Token { return s.tokens }

// JoinedWorkers returns the workers that have joined with a token, and whose names are therefore reserved. The caller
// must not change the slice.
func (s *State) JoinedWorkers() []JoinedWorker { return s.joined }
