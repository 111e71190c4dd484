package cluster

import (
	"bytes"
	"testing"
)

func TestIDs(t *testing.T) {
	after := func(ops ...Op) *State {
		s := NewState()
		for _, op := range ops {
			if _, err := s.Apply(Command{Op: op}); err != nil {
				t.Fatal(err)
			}
		}
		return s
	}
	restored := func(backup *State, into string) *State {
		backup.ids = after(&SetID{into}).ids.inherit(backup.ids)
		return backup
	}
	token := &PutToken{Token: Token{ID: "t", Hash: "h"}}
	for name, c := range map[string]struct {
		state  *State
		admits string
	}{
		"new":                  {after(&SetID{"a"}, token, &SetID{"b"}), "a"},
		"upgraded":             {after(token, &SetID{"a"}), "a" + unnamedID},
		"restored twice":       {restored(restored(after(&SetID{"c"}), "b"), "a"), "abc"},
		"backup without an id": {restored(after(token), "a"), "abcd" + unnamedID},
	} {
		text, err := c.state.Clone().Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		s, err := Restore(bytes.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		admits := ""
		for _, id := range []string{"a", "b", "c", "d", unnamedID} {
			if s.IDs().Admit(id) {
				admits += id
			}
		}
		if s.IDs().Own() != "a" || admits != c.admits {
			t.Errorf("%s: cluster %s admits %s, want a and %s", name, s.IDs().Own(), admits, c.admits)
		}
	}
}
