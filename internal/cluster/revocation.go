package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Revocation makes the certificates of one user or machine invalid.
type Revocation struct {
	Name string    `json:"name"` // the common name in the certificates
	At   time.Time `json:"at"`   // Certificates that were issued after this time are valid.
	// KeepSerial is the hex serial number of a certificate that stays valid; it may be empty.
	KeepSerial string `json:"keep_serial,omitempty"`
}

// Revoke adds a [Revocation] that is dated at the time of the command. It replaces any earlier revocation of the same
// name.
type Revoke struct {
	Name       string `json:"name"`
	KeepSerial string `json:"keep_serial,omitempty"`
}

func (*Revoke) kind() string { return "revoke" }

func (o *Revoke) apply(s *State, c Command) (string, error) {
	if o.Name == "" {
		return "", fmt.Errorf("%w: the name of the certificate to revoke is missing", ErrInvalid)
	}
	r, all := Revocation{o.Name, c.At, o.KeepSerial}, slices.Clone(s.revoked)
	i, found := slices.BinarySearchFunc(all, o.Name, func(r Revocation, name string) int { return cmp.Compare(r.Name, name) })
	if found {
		// Never move a revocation back in time. A leader whose clock is behind would otherwise make certificates valid
		// again.
		if !r.At.After(all[i].At) {
			r.At = all[i].At.Add(time.Nanosecond)
		}
		all = slices.Delete(all, i, i+1)
	}
	s.revoked = slices.Insert(all, i, r)
	if o.KeepSerial == "" { // Release the name, so that a worker may join under it again.
		s.joined = slices.DeleteFunc(slices.Clone(s.joined), func(w JoinedWorker) bool { return w.Name == o.Name })
	}
	return "", nil
}

// Revocations returns the revocations in the order of their names. The caller must not change them.
func (s *State) Revocations() []Revocation { return s.revoked }

// RevokedAt returns when all certificates of a user or machine were revoked. It returns the zero time if they were not
// revoked, or if the user or machine has joined again since. Certificates that `lockstep certs` issued later are not
// recorded in the state, so they do not affect the result.
func (s *State) RevokedAt(name string) time.Time {
	r := s.revocation(name)
	if r.At.IsZero() || slices.ContainsFunc(s.identities, func(id Identity) bool { return id.Name == name && !r.covers(id) }) {
		return time.Time{}
	}
	return r.At
}

// revocation returns the revocation that covers all certificates of the given name. It returns the zero value if there
// is none, or if the revocation exempts a certificate.
func (s *State) revocation(name string) Revocation {
	i, found := slices.BinarySearchFunc(s.revoked, name, func(r Revocation, name string) int { return cmp.Compare(r.Name, name) })
	if !found || s.revoked[i].KeepSerial != "" {
		return Revocation{}
	}
	return s.revoked[i]
}

func (r Revocation) covers(id Identity) bool { return r.Name == id.Name && !id.Joined.After(r.At) }
