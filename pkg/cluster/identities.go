package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	// maxIdentities bounds the identities that the state keeps. Workers renew theirs every month, so those that
	// go first belong to containers that are gone. A worker that is dropped reports itself again within an hour.
	maxIdentities = 10_000
	// maxSpare bounds Identity.Spare; the oldest go first.
	maxSpare   = 8
	workerRole = "worker"
)

// Identity is a user or worker that has joined the cluster. Name and Role are its key: a user with
// certificates of two roles has two identities.
type Identity struct {
	Name string `json:"name"`
	Role string `json:"role"`
	// Joined is when it last joined. Revocations take its certificate as issued then, even after renewals.
	Joined time.Time `json:"joined"`
	// Token is the ID of the token with which it joined; empty if it needed none, or that is not known.
	Token string `json:"token,omitempty"`
	// Spare has the IDs of further tokens that a worker has had.
	Spare []string `json:"spare,omitempty"`
	// Expires is the end of its newest certificate.
	Expires time.Time `json:"expires"`
}

// merge returns what id and other, which have the same key, say together.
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

// Knows reports whether a PutIdentity of id would add nothing.
func (s *State) Knows(id Identity) bool {
	i := indexOfIdentity(s.identities, id)
	if i < 0 {
		return false
	}
	a, b := s.identities[i], s.identities[i].merge(id)
	return a.Joined.Equal(b.Joined) && a.Expires.Equal(b.Expires) && a.Token == b.Token && slices.Equal(a.Spare, b.Spare)
}

// PutIdentity adds an identity, or merges it into the known one. It forgets those whose certificates expired
// keepExpired ago, and those beyond maxIdentities.
type PutIdentity struct {
	Identity Identity `json:"identity"`
}

func (*PutIdentity) kind() string { return "put_identity" }

func (o *PutIdentity) apply(s *State, c Command) (string, error) {
	id := Identity{Name: o.Identity.Name, Role: o.Identity.Role}
	if id.Name == "" || id.Role == "" {
		return "", fmt.Errorf("%w: an identity needs a name and a role", ErrInvalid)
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
	for len(all) >= maxIdentities { // workers go before users
		i := max(0, slices.IndexFunc(all, func(known Identity) bool { return known.Role == workerRole }))
		all = slices.Delete(all, i, i+1)
	}
	s.identities = append(all, id.merge(o.Identity))
	s.joined = slices.DeleteFunc(slices.Clone(s.joined), func(w JoinedWorker) bool { return expired[w.Name] })
	if i := slices.IndexFunc(s.joined, func(w JoinedWorker) bool { return w.Name == id.Name }); i >= 0 { // its name is now the last to go
		w := s.joined[i]
		s.joined = append(slices.Delete(s.joined, i, i+1), w)
	}
	return "", nil
}

// Standing is an identity with the time at which it was revoked, or the zero time.
type Standing struct {
	Identity
	Revoked time.Time
}

// Identities returns the users and workers that have joined, by name and role. A worker that has joined under
// release 0.4 and has not been back has only these two.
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
