package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	// maxIdentities limits the number of identities in the state. Workers renew their identities every month, so the
	// oldest ones, which are dropped first, belong to containers that no longer exist. If a live worker is dropped, it
	// reports itself again within an hour.
	maxIdentities = 10_000
	// maxSpare is the maximum number of additional join tokens that are remembered for a worker (see Identity.Spare).
	// The oldest ones are dropped first.
	maxSpare   = 8
	workerRole = "worker"
)

// Identity is a user or worker that has joined the cluster. Identities are keyed by Name and Role, so a user with
// certificates for two roles has two identities.
type Identity struct {
	Name string `json:"name"`
	Role string `json:"role"`
	// Joined is the time at which the user or worker last joined the cluster. A revocation treats the certificate as
	// issued at this time, even if it has been renewed since.
	Joined time.Time `json:"joined"`
	// Token is the ID of the join token that was used. It is empty if no token was needed, or if the token is unknown.
	Token string `json:"token,omitempty"`
	// Spare lists the IDs of the join tokens that a worker has held besides the one in Token.
	Spare []string `json:"spare,omitempty"`
	// Expires is when the identity's newest certificate expires.
	Expires time.Time `json:"expires"`
}

// merge combines two records of the same identity. It keeps the later join, the later expiry and, for a worker, the
// tokens of both records.
func (id Identity) merge(other Identity) Identity {
	tokens := slices.Concat([]string{id.Token}, id.Spare, []string{other.Token}, other.Spare)
	switch {
	case other.Joined.After(id.Joined):
		id.Joined, id.Token = other.Joined, other.Token
	case other.Joined.Equal(id.Joined):
		id.Token = cmp.Or(id.Token, other.Token)
	}
	if other.Expires.After(id.Expires) {
		id.Expires = other.Expires
	}
	id.Spare = nil
	for _, t := range tokens {
		if id.Role == workerRole && t != "" && t != id.Token && !slices.Contains(id.Spare, t) {
			id.Spare = append(id.Spare, t)
		}
	}
	id.Spare = id.Spare[max(0, len(id.Spare)-maxSpare):]
	return id
}

func indexOfIdentity(all []Identity, id Identity) int {
	return slices.IndexFunc(all, func(known Identity) bool { return known.Name == id.Name && known.Role == id.Role })
}

// Knows reports whether the state already has all the information in the given identity record, so that a [PutIdentity]
// would add nothing.
func (s *State) Knows(id Identity) bool {
	i := indexOfIdentity(s.identities, id)
	if i < 0 {
		return false
	}
	a, b := s.identities[i], s.identities[i].merge(id)
	return a.Joined.Equal(b.Joined) && a.Expires.Equal(b.Expires) && a.Token == b.Token && slices.Equal(a.Spare, b.Spare)
}

// PutIdentity adds an identity, or merges it into the existing record with the same name and role. It also drops
// identities whose certificates expired more than keepExpired ago, and the oldest identities beyond maxIdentities.
type PutIdentity struct {
	Identity Identity `json:"identity"`
}

func (*PutIdentity) kind() string { return "put_identity" }

func (o *PutIdentity) apply(s *State, c Command) (string, error) {
	id := Identity{Name: o.Identity.Name, Role: o.Identity.Role}
	if id.Name == "" || id.Role == "" {
		return "", fmt.Errorf("%w: cannot register a certificate without both a name and a role (name %.100q, role %.100q)",
			ErrInvalid, id.Name, id.Role)
	}
	all, expired := make([]Identity, 0, len(s.identities)+1), map[string]bool{}
	for _, known := range s.identities {
		switch {
		case known.Name == id.Name && known.Role == id.Role:
			id = known
		case c.At.Sub(known.Expires) > keepExpired:
			expired[known.Name] = expired[known.Name] || known.Role == workerRole
		default:
			all = append(all, known)
		}
	}
	for len(all) >= maxIdentities { // To stay within the limit, drop workers before users.
		i := max(0, slices.IndexFunc(all, func(known Identity) bool { return known.Role == workerRole }))
		all = slices.Delete(all, i, i+1)
	}
	s.identities = append(all, id.merge(o.Identity))
	s.joined = slices.DeleteFunc(slices.Clone(s.joined), func(w JoinedWorker) bool { return expired[w.Name] })
	// Move the worker's name reservation to the end of the list, so that it is evicted last.
	if i := slices.IndexFunc(s.joined, func(w JoinedWorker) bool { return w.Name == id.Name }); i >= 0 {
		w := s.joined[i]
		s.joined = append(slices.Delete(s.joined, i, i+1), w)
	}
	return "", nil
}

// Standing is a user or worker that has joined the cluster, together with the time at which its access was revoked.
// Revoked is zero if it has not been revoked.
type Standing struct {
	Identity
	Revoked time.Time
}

// Identities returns the users and workers that have joined, sorted by name and role. For a worker that joined under
// release 0.4 and has not connected since, only Name and Role are set.
func (s *State) Identities() []Standing {
	all, listed := make([]Standing, 0, len(s.identities)), map[string]bool{}
	for _, id := range s.identities {
		standing := Standing{Identity: id}
		if r := s.revocation(id.Name); r.covers(id) {
			standing.Revoked = r.At
		}
		all, listed[id.Name] = append(all, standing), listed[id.Name] || id.Role == workerRole
	}
	for _, w := range s.joined {
		if !listed[w.Name] {
			all = append(all, Standing{Identity: Identity{Name: w.Name, Role: workerRole}})
		}
	}
	slices.SortFunc(all, func(a, b Standing) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Role, b.Role)) })
	return all
}
