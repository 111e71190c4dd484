package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Revocation makes the certificates of one user or machine invalid.
type Revocation struct {
	Name string    `json:"name"` // the common name
	At   time.Time `json:"at"`   // certificates that were issued later are valid
	// KeepSerial is the hex serial number of a certificate that stays valid; it may be empty.
	KeepSerial string `json:"keep_serial,omitempty"`
}

// Revoke adds a Revocation at the time of the command, in place of an earlier one of the same name.
type Revoke struct {
	Name       string `json:"name"`
	KeepSerial string `json:"keep_serial,omitempty"`
}

func (*Revoke) kind() string { return "revoke" }

func (o *Revoke) apply(s *State, c Command) (string, error) {
	if o.Name == "" {
		return "", fmt.Errorf("%w: a revocation needs a name", ErrInvalid)
	}
	r, all := Revocation{o.Name, c.At, o.KeepSerial}, slices.Clone(s.revoked)
	i, found := slices.BinarySearchFunc(all, o.Name, func(r Revocation, name string) int { return cmp.Compare(r.Name, name) })
	if found {
		if !r.At.After(all[i].At) { // a leader whose clock is behind must not make certificates valid again
			r.At = all[i].At.Add(time.Nanosecond)
		}
		all = slices.Delete(all, i, i+1)
	}
	s.revoked = slices.Insert(all, i, r)
	if o.KeepSerial == "" { // a worker may join under the name again
		s.joined = slices.DeleteFunc(slices.Clone(s.joined), func(w JoinedWorker) bool { return w.Name == o.Name })
	}
	return "", nil
}

// Revocations returns the revocations in the order of their names. The caller must not change them.
func (s *State) Revocations() []Revocation { return s.revoked }

// RevokedAt returns when all certificates of a user or machine were revoked. It returns the zero time if they were not,
// or if the name has joined again since. The state does not know of later certificates from `lockstep certs`.
func (s *State) RevokedAt(name string) time.Time {
	r := s.revocation(name)
	if r.At.IsZero() || slices.ContainsFunc(s.identities, func(id Identity) bool { return id.Name == name && !r.covers(id) }) {
		return time.Time{}
	}
	return r.At
}

// revocation returns the revocation of all certificates of a name, or the zero value.
func (s *State) revocation(name string) Revocation {
	i, found := slices.BinarySearchFunc(s.revoked, name, func(r Revocation, name string) int { return cmp.Compare(r.Name, name) })
	if !found || s.revoked[i].KeepSerial != "" {
		return Revocation{}
	}
	return s.revoked[i]
}

func (r Revocation) covers(id Identity) bool { return r.Name == id.Name && !id.Joined.After(r.At) }
