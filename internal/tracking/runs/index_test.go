package runs

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestIndexSeesChanges(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	x := NewIndex(s)
	write := func(id, state string, at time.Time) {
		t.Helper()
		path := filepath.Join(s.Dir, id)
		if err := os.MkdirAll(path, 0o755); err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(path, runFile)
		if err := os.WriteFile(file, []byte(`{"job":{"state":"`+state+`"},"updated_at":"`+at.Format(time.RFC3339)+`"}`), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(file, at, at); err != nil {
			t.Fatal(err)
		}
	}
	check := func(want ...string) {
		t.Helper()
		all, err := x.List()
		if err != nil || all.Total != len(want) {
			t.Fatalf("%d runs, %v; want %d", all.Total, err, len(want))
		}
		for i, r := range all.Rows {
			if got := r.ID + " " + r.Summary().State; got != want[i] {
				t.Errorf("run %d is %q, want %q", i, got, want[i])
			}
		}
	}
	day := time.Date(2026, 12, 19, 0, 0, 0, 0, time.UTC)
	check()
	write("a", "running", day)
	write("b", "running", day.Add(time.Hour))
	check("b running", "a running")
	write("a", "succeeded", day.Add(2*time.Hour))
	if newest, err := x.Newest(1); err != nil || newest.Total != 2 || len(newest.Rows) != 1 || newest.Rows[0].ID != "b" {
		t.Errorf("the newest is %v, %v", newest, err)
	}
	check("a succeeded", "b running")
	if err := os.WriteFile(filepath.Join(s.Dir, "b", runFile), []byte("{"), 0o644); err != nil {
		t.Fatal(err)
	}
	check("a succeeded")
	if err := os.RemoveAll(filepath.Join(s.Dir, "a")); err != nil {
		t.Fatal(err)
	}
	check()
}
