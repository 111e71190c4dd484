package cluster

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestTokensAndNames(t *testing.T) {
	s, now := NewState(), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	old, given := Token{ID: "old", Hash: "1", Expires: now}, Token{ID: "given", Hash: "2"}
	for i, c := range []struct {
		op   Op
		want error
	}{
		{&PutToken{Token: old}, nil},
		{&PutToken{Token: given}, nil},
		{&PutToken{Token: Token{ID: "given", Hash: "3"}}, ErrInvalid},
		{&UseToken{"given", JoinedWorker{"gpu", "a"}}, nil},
		{&UseToken{"given", JoinedWorker{"gpu", "a"}}, nil},
		{&UseToken{"given", JoinedWorker{"gpu", "b"}}, ErrStale},
		{&Revoke{Name: "gpu"}, nil},
		{&UseToken{"given", JoinedWorker{"gpu", "b"}}, nil},
		{&PutToken{Token: Token{ID: "given", Hash: "2", Revoked: true}}, nil},
		{&PutToken{Token: given}, nil}, // it stays revoked
		{&UseToken{ID: "given"}, ErrInvalid},
	} {
		entry, err := Command{At: now.AddDate(0, 0, 7*i), Op: c.op}.Encode()
		command, err2 := Decode(entry)
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Apply(command); !errors.Is(err, c.want) {
			t.Errorf("command %d: %v, want %v", i, err, c.want)
		}
	}
	text, err := s.Clone().Snapshot()
	if err == nil {
		s, err = Restore(bytes.NewReader(text))
	}
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]Token{{ID: "given", Hash: "2", Revoked: true, Uses: 3}}, s.Tokens()) + cmp.Diff([]JoinedWorker{{"gpu", "b"}}, s.JoinedWorkers()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestMergeAccess(t *testing.T) {
	at := func(name string, second int64) Revocation { return Revocation{Name: name, At: time.Unix(second, 0)} }
	s := &State{tokens: []Token{{ID: "a", Revoked: true}, {ID: "b"}}, joined: []JoinedWorker{{"gpu", "1"}}, revoked: []Revocation{at("ben", 1), at("cy", 4)}}
	s = s.withAccessOf(&State{tokens: []Token{{ID: "a"}, {ID: "b", Revoked: true}, {ID: "c"}}, joined: []JoinedWorker{{"gpu", "2"}, {"cpu", "3"}},
		revoked: []Revocation{at("ada", 2), at("ben", 3), at("cy", 3)}})
	tokens, joined := []Token{{ID: "a", Revoked: true}, {ID: "b", Revoked: true}, {ID: "c"}}, []JoinedWorker{{"gpu", "1"}, {"cpu", "3"}}
	if diff := cmp.Diff(tokens, s.tokens) + cmp.Diff(joined, s.joined) + cmp.Diff([]Revocation{at("ada", 2), at("ben", 3), at("cy", 4)}, s.revoked); diff != "" {
		t.Error(diff)
	}
}
