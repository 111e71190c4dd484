package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func onDay(n int) time.Time { return time.Date(2026, 1, 1+n, 0, 0, 0, 0, time.UTC) }

// applyOn passes operations through the log's encoding, and applies them on a day.
func applyOn(t *testing.T, s *State, day int, ops ...Op) {
	t.Helper()
	for _, op := range ops {
		entry, err := Command{At: onDay(day), Op: op}.Encode()
		var c Command
		if err == nil {
			c, err = Decode(entry)
		}
		if err == nil {
			_, err = s.Apply(c)
		}
		if err != nil {
			t.Fatalf("day %d, %+v: %v", day, op, err)
		}
	}
}

func joinedOn(day int, name, role, token string, spare ...string) *PutIdentity {
	return &PutIdentity{Identity{Name: name, Role: role, Joined: onDay(day), Token: token, Spare: spare, Expires: onDay(day + 365)}}
}

func TestIdentitiesAreMergedAndSurviveSnapshots(t *testing.T) {
	s := NewState()
	renewed := joinedOn(0, "gpu", "worker", "claimed", "b")
	renewed.Identity.Expires = onDay(400)
	applyOn(t, s, 0, &PutToken{Token: Token{ID: "a", Hash: "1"}}, &UseToken{"a", JoinedWorker{"old", "k"}},
		joinedOn(0, "gpu", "worker", "a"), joinedOn(0, "anna", "admin", "c"), joinedOn(0, "ben", "view", "d"))
	applyOn(t, s, 35, renewed, &Revoke{Name: "anna"}, &Revoke{Name: "ben"}, &Revoke{Name: "gpu", KeepSerial: "1f"})
	applyOn(t, s, 36, joinedOn(36, "anna", "view", "e"), joinedOn(0, "anna", "admin", "c"))
	text, err := s.Clone().Snapshot()
	if err == nil {
		s, err = Restore(bytes.NewReader(text))
	}
	if err != nil {
		t.Fatal(err)
	}
	want := []Standing{
		{joinedOn(0, "anna", "admin", "c").Identity, onDay(35)},
		{Identity: joinedOn(36, "anna", "view", "e").Identity},
		{joinedOn(0, "ben", "view", "d").Identity, onDay(35)},
		{Identity: Identity{Name: "gpu", Role: "worker", Joined: onDay(0), Token: "a", Spare: []string{"claimed", "b"}, Expires: onDay(400)}},
		{Identity: Identity{Name: "old", Role: "worker"}},
	}
	if diff := cmp.Diff(want, s.Identities()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	for name, want := range map[string]time.Time{"anna": {}, "ben": onDay(35), "gpu": {}, "nobody": {}} {
		if got := s.RevokedAt(name); !got.Equal(want) {
			t.Errorf("%s was revoked at %v, want %v", name, got, want)
		}
	}
	if !s.Knows(renewed.Identity) || !s.Knows(joinedOn(0, "gpu", "worker", "").Identity) || s.Knows(joinedOn(0, "gpu", "worker", "a", "new").Identity) {
		t.Error("Knows must be true exactly if nothing is new")
	}
}

func TestTokensHeldBy(t *testing.T) {
	s := NewState()
	for _, token := range []Token{{ID: "a", Role: "worker"}, {ID: "b", Role: "worker"}, {ID: "c", Role: "worker", CreatedBy: "ada"}, {ID: "unused", Role: "worker"},
		{ID: "for-ada", Role: "admin", User: "ada"}, {ID: "alias", Role: "admin", User: "eve", CreatedBy: "ada"}} {
		token.Hash = token.ID
		applyOn(t, s, 0, &PutToken{Token: token})
	}
	applyOn(t, s, 0, &UseToken{"a", JoinedWorker{"gpu", "1"}}, &UseToken{"c", JoinedWorker{"old", "2"}}, joinedOn(0, "gpu", "worker", "a", "b", "for-ada"))
	for name, want := range map[string][]string{"gpu": {"a", "b"}, "old": {"a", "c"}, "ada": {"c", "for-ada", "alias"}, "eve": {"alias"}, "nobody": nil} {
		var got []string
		for _, token := range s.Tokens() {
			if s.HeldBy(name)(token) {
				got = append(got, token.ID)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s has had %q, want %q", name, got, want)
		}
	}
}

// A cluster that replaces a lost one does not know the revocations until its backup is restored.
func TestRestoreRevokesWorkersThatReturnedMeanwhile(t *testing.T) {
	backup, fresh, token := NewState(), NewState(), Token{ID: "a", Hash: "1", Role: "worker"}
	applyOn(t, backup, 0, &PutToken{Token: token}, &UseToken{"a", JoinedWorker{"gpu", "1"}}, joinedOn(0, "gpu", "worker", "a"))
	applyOn(t, fresh, 2, &PutToken{Token: token}, joinedOn(0, "gpu", "worker", "a"), &UseToken{"a", JoinedWorker{"thief", "2"}}, joinedOn(2, "thief", "worker", "a"))
	token.Revoked = true
	applyOn(t, backup, 1, &PutToken{Token: token})
	if same := backup.withAccessOf(backup); !same.RevokedAt("gpu").IsZero() {
		t.Errorf("a restore into the same cluster revokes a worker: %+v", same.Identities())
	}
	if restored := fresh.withAccessOf(backup); restored.RevokedAt("thief").IsZero() || !restored.RevokedAt("gpu").IsZero() {
		t.Errorf("want only thief revoked: %+v", restored.Identities())
	}
}

func TestAccessStaysBounded(t *testing.T) {
	s := NewState()
	applyOn(t, s, 0, &PutToken{Token: Token{ID: "given", Hash: "1"}}, &UseToken{"given", JoinedWorker{"gpu", "key"}}, joinedOn(0, "anna", "submit", "x"))
	for i := range maxIdentities - 1 { // as if they had joined one by one
		name := fmt.Sprint("early-", i)
		s.identities, s.joined = append(s.identities, joinedOn(0, name, "worker", "given").Identity), append(s.joined, JoinedWorker{name, name})
	}
	for day := range 366 {
		pod, gpu := fmt.Sprint("pod-", day), joinedOn(0, "gpu", "worker", "given", fmt.Sprint("t", day/30))
		gpu.Identity.Expires = onDay(day/30*30 + 365)
		applyOn(t, s, day, &PutToken{Token: Token{ID: fmt.Sprint("t", day), Hash: "1", Expires: onDay(day + 1)}})
		if !s.Knows(gpu.Identity) {
			applyOn(t, s, day, gpu)
		}
		if day%6 == 0 {
			applyOn(t, s, day, &UseToken{"given", JoinedWorker{pod, pod}}, joinedOn(day, pod, "worker", "given"))
		}
	}
	gpu := s.identities[indexOfIdentity(s.identities, Identity{Name: "gpu", Role: "worker"})]
	if len(s.identities) != maxIdentities || len(s.joined) != maxJoined || len(s.tokens) > 33 || len(s.revoked) > 0 || len(gpu.Spare) != maxSpare {
		t.Errorf("after a year: %d identities, %d names, %d tokens, %d revocations, %+v", len(s.identities), len(s.joined), len(s.tokens), len(s.revoked), gpu)
	}
	if !s.reserves("gpu") || s.identities[0].Name != "anna" {
		t.Error("pods have displaced a user or a worker that renews")
	}
	applyOn(t, s, 396, joinedOn(396, "ben", "view", "y"))
	if n := len(s.Identities()); n > 70 || !s.reserves("gpu") {
		t.Errorf("a month after most certificates have expired: %d identities", n)
	}
}

// withAccessOf returns a copy of s into which the revocations, tokens and identities of other have been merged.
func (s *State) withAccessOf(other *State) *State {
	m := &merger{State: s.Clone(), op: &Reconcile{State: other.access()}}
	m.mergeAccess()
	return m.State
}
