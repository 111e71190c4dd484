package cluster

import (
	"bytes"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestRevocationsSurviveSnapshotsAndSlowClocks(t *testing.T) {
	s, now := NewState(), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range []Command{
		{At: now, Op: &Revoke{Name: "ben"}},
		{At: now, Op: &Revoke{Name: "anna"}},
		{At: now.Add(-time.Hour), Op: &Revoke{Name: "ben", KeepSerial: "1f"}},
	} {
		if _, err := s.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	text, err := s.Clone().Snapshot()
	if err == nil {
		s, err = Restore(bytes.NewReader(text))
	}
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]Revocation{{"anna", now, ""}, {"ben", now.Add(1), "1f"}}, s.Revocations()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
