package cluster

import (
	"cmp"
	"slices"
	"time"
)

// How a Reconcile adds revocations, tokens and identities.

// mergeAccess also undoes what the revoked have done while the cluster had forgotten them: it revokes their
// tokens, those who have joined with a revoked token, and in turn the tokens of those.
func (m *merger) mergeAccess() {
	from := &m.op.State
	own := m.identities
	m.mergeIdentities()
	held := m.heldByRevoked()
	for _, t := range from.Tokens {
		t.Revoked = t.Revoked || indexOfToken(m.tokens, t.ID) < 0 && held(t)
		m.mergeToken(t, own)
	}
	for _, r := range from.Revoked {
		m.revoke(r, own)
	}
	for _, w := range from.Joined {
		if !m.reserves(w.Name) && m.RevokedAt(w.Name).IsZero() {
			m.joined = append(slices.Clip(m.joined), w)
		}
	}
}

// heldByRevoked returns a test for the tokens of those who were revoked here, without the source knowing it.
func (m *merger) heldByRevoked() func(Token) bool {
	known := map[string]time.Time{}
	for _, r := range m.op.State.Revoked {
		known[r.Name] = r.At
	}
	var tests []func(Token) bool
	for _, r := range m.revoked {
		if len(m.op.State.Tokens) > 0 && r.At.After(known[r.Name]) {
			tests = append(tests, m.HeldBy(r.Name))
		}
	}
	return func(t Token) bool {
		return slices.ContainsFunc(tests, func(held func(Token) bool) bool { return held(t) })
	}
}

// mergeToken takes a token that expired long ago only from a backup, for the reason of PutToken.Keep.
func (m *merger) mergeToken(t Token, own []Identity) {
	i, current := indexOfToken(m.tokens, t.ID), t.Expires.IsZero() || m.c.At.Sub(t.Expires) < keepExpired
	if i < 0 && current {
		m.forgot()
	}
	switch {
	case i < 0 && (current || m.op.At.IsZero()):
		m.tokens = append(slices.Clip(m.tokens), t)
	case i >= 0 && t.Revoked:
		m.revokeToken(i, own)
	case i >= 0 && m.tokens[i].Expires.IsZero():
		m.tokens = slices.Clone(m.tokens)
		m.tokens[i].Expires = t.Expires
	}
}

func (m *merger) mergeIdentities() {
	if len(m.op.State.Identities) > 0 {
		m.identities = slices.Clone(m.identities)
	}
	for _, id := range m.op.State.Identities {
		if i := indexOfIdentity(m.identities, id); i < 0 {
			m.identities = append(m.identities, id)
		} else {
			m.identities[i] = m.identities[i].merge(id)
		}
	}
}

// revoke adds a revocation, unless the state has a later one of that name. own has the identities from before the merge.
func (m *merger) revoke(r Revocation, own []Identity) {
	i, found := slices.BinarySearchFunc(m.revoked, r.Name, func(r Revocation, name string) int { return cmp.Compare(r.Name, name) })
	rest, covered := m.revoked[i:], slices.ContainsFunc(own, r.covers)
	// Its tokens stay if somebody else has let the name in again, or if it may belong to a new cluster's administrator.
	undo := r.KeepSerial == "" && (covered || !m.op.Replace) && !slices.ContainsFunc(own, func(id Identity) bool {
		t := indexOfToken(m.tokens, id.Token)
		return id.Name == r.Name && !r.covers(id) && (t < 0 || m.tokens[t].CreatedBy != r.Name)
	})
	if found {
		switch later := rest[0]; {
		case r.At.After(later.At):
		case later.KeepSerial != "" && undo && covered: // it spares a certificate that was revoked before
			r.At = later.At.Add(time.Nanosecond)
		default:
			return
		}
		rest = rest[1:]
	}
	m.forgot()
	m.revoked, m.found.Revoked = slices.Concat(m.revoked[:i], []Revocation{r}, rest), append(m.found.Revoked, r.Name)
	if !undo {
		return
	}
	m.joined = slices.DeleteFunc(slices.Clone(m.joined), func(w JoinedWorker) bool { return w.Name == r.Name })
	for i, t := range m.tokens {
		if t.CreatedBy == r.Name && indexOfToken(m.op.State.Tokens, t.ID) < 0 {
			m.revokeToken(i, own)
		}
	}
}

// revokeToken revokes the token with an index, and those who have joined with it after the source last knew.
func (m *merger) revokeToken(i int, own []Identity) {
	if m.tokens[i].Revoked {
		return
	}
	m.forgot()
	m.tokens = slices.Clone(m.tokens)
	m.tokens[i].Revoked, m.found.Revoked = true, append(m.found.Revoked, "token "+m.tokens[i].ID)
	known := m.op.State.Identities
	for _, id := range own {
		if id.Token != m.tokens[i].ID || id.Joined.Before(m.op.At) {
			continue
		}
		if k := indexOfIdentity(known, id); k < 0 || id.Joined.After(known[k].Joined) {
			m.revoke(Revocation{Name: id.Name, At: id.Joined}, own)
		}
	}
}

// ReturnedWorkers names the workers that the replaced state has let join with a token that s, the state of a
// backup, has revoked.
//
// Deprecated: use Merge, whose operations name them in the Recovery.
func (s *State) ReturnedWorkers(replaced *State) (names []string) {
	merged := replaced.withAccessOf(s)
	for _, w := range replaced.joined {
		if at := merged.RevokedAt(w.Name); at.After(s.RevokedAt(w.Name)) && replaced.RevokedAt(w.Name).IsZero() {
			names = append(names, w.Name)
		}
	}
	return names
}

// KeepAccess adds to s, the state of a backup, the revocations, tokens and identities in the state that it
// replaces. What either has revoked stays revoked. It also revokes the ReturnedWorkers. The cluster keeps
// its id, and admits the members of the backup's cluster.
//
// Deprecated: use Merge.
func (s *State) KeepAccess(replaced *State) {
	merged := s.withAccessOf(replaced.withAccessOf(s))
	s.ids = replaced.ids.inherit(s.ids)
	s.revoked, s.tokens, s.joined, s.identities = merged.revoked, merged.tokens, merged.joined, merged.identities
}

func (s *State) withAccessOf(other *State) *State {
	m := &merger{State: s.Clone(), op: &Reconcile{State: other.access()}}
	m.mergeAccess()
	return m.State
}
