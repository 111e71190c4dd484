package cluster

import (
	"cmp"
	"slices"
	"time"
)

// This file implements the part of Reconcile that merges revocations, join tokens and identities.

// mergeAccess merges the revocations, join tokens and identities from a backup or another source into the state.
//
// A revoked user may have acted while the cluster had forgotten the revocation. To undo that, mergeAccess also revokes
// the tokens that the user created. It then revokes everyone who joined with a revoked token, and repeats this for the
// tokens that they created.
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

// heldByRevoked returns a function that reports whether a join token was held by a revoked user or worker. Only
// revocations that this cluster has, and that are missing from the records being merged, are considered.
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

// mergeToken merges one join token from a backup or another source into the state.
//
// A token that expired long ago is added only if it comes from a backup. The state needs the record of an expired
// token: without it, a token that is still configured in the coordinator's settings would count as new and never expire
// (see PutToken.Keep).
func (m *merger) mergeToken(t Token, own []Identity) {
	i, current := indexOfToken(m.tokens, t.ID), t.Expires.IsZero() || m.c.At.Sub(t.Expires) < keepExpired
	if i < 0 && current {
		m.markWentBack()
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

// revoke adds a revocation to the state, unless the state has a later revocation of the same user or worker. The
// argument own lists the identities that the state had before the merge began.
func (m *merger) revoke(r Revocation, own []Identity) {
	i, found := slices.BinarySearchFunc(m.revoked, r.Name, func(r Revocation, name string) int { return cmp.Compare(r.Name, name) })
	rest, covered := m.revoked[i:], slices.ContainsFunc(own, r.covers)
	// Decide whether to also revoke the join tokens that the revoked user has created. The tokens stay valid if
	// somebody else has since admitted the user again. They also stay valid if the name may now belong to the
	// administrator of a new cluster.
	undo := r.KeepSerial == "" && (covered || !m.op.Replace) && !slices.ContainsFunc(own, func(id Identity) bool {
		t := indexOfToken(m.tokens, id.Token)
		return id.Name == r.Name && !r.covers(id) && (t < 0 || m.tokens[t].CreatedBy != r.Name)
	})
	if found {
		switch later := rest[0]; {
		case r.At.After(later.At):
		// The state already has a later revocation of this user or worker. That revocation exempts one certificate,
		// which the revocation being merged would invalidate. Date the merged revocation just after the state's, so
		// that the merged one takes its place.
		case later.KeepSerial != "" && undo && covered:
			r.At = later.At.Add(time.Nanosecond)
		default:
			return
		}
		rest = rest[1:]
	}
	m.markWentBack()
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

// revokeToken revokes the join token at index i. It also revokes the users and workers that joined with this token
// after the backup or other merged record was made.
func (m *merger) revokeToken(i int, own []Identity) {
	if m.tokens[i].Revoked {
		return
	}
	m.markWentBack()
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
