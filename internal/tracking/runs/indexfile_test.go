package runs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

// many makes runs that have ended, one per minute, with names from run-00000 on.
func many(t testing.TB, s Store, n int) {
	t.Helper()
	begun := time.Date(2026, 12, 19, 0, 0, 0, 0, time.UTC)
	for i := range n {
		at := begun.Add(time.Duration(i) * time.Minute)
		text, err := json.Marshal(Run{Job: jobjson.Job{Name: "digits", State: "succeeded", SubmittedAt: &at, EndedAt: &at}, UpdatedAt: at})
		id := fmt.Sprintf("run-%05d", i)
		if err := errors.Join(err, os.Mkdir(filepath.Join(s.Dir, id), 0o755), os.WriteFile(s.file(id, runFile), text, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
}

// states returns the number of runs in each state as a new index lists them.
func states(t *testing.T, s Store) map[string]int {
	t.Helper()
	all, err := NewIndex(s).List()
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]int{}
	for _, r := range all.Rows {
		found[r.Summary().State]++
	}
	return found
}

// forge writes another state into the file of a run that has the same size and time as before, so
// that only an index that reads the file notices.
func forge(t *testing.T, s Store, id string) {
	t.Helper()
	path := s.file(id, runFile)
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	text = bytes.Replace(text, []byte("succeeded"), []byte("cancelled"), 1)
	if err := errors.Join(err, os.WriteFile(path, text, 0o644), os.Chtimes(path, time.Time{}, info.ModTime())); err != nil {
		t.Fatal(err)
	}
}

// An index takes over what another knew, and reads again what has changed since.
func TestIndexIsKept(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	const n = maxUnsaved + 10
	many(t, s, n)
	if got := states(t, s); got["succeeded"] != n {
		t.Fatalf("at first %v", got)
	}
	forge(t, s, "run-00003")
	if got := states(t, s); got["succeeded"] != n {
		t.Errorf("the runs were read again: %v", got)
	}
	if err := errors.Join(os.Chtimes(s.file("run-00003", runFile), time.Time{}, time.Now()), os.RemoveAll(s.file("run-00004", "")),
		os.CopyFS(s.file("copy", ""), os.DirFS(s.file("run-00003", "")))); err != nil {
		t.Fatal(err)
	}
	if got := states(t, s); got["succeeded"] != n-2 || got["cancelled"] != 2 {
		t.Errorf("after one was changed, one copied and one deleted: %v", got)
	}
}

// An index file that is damaged, outdated or missing is rebuilt.
func TestIndexIsRebuilt(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	const n = maxUnsaved + 10
	many(t, s, n)
	states(t, s)
	path := filepath.Join(s.Dir, indexFile)
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	forge(t, s, "run-00003")
	meta := 2 * os.Getpagesize()
	for name, text := range map[string][]byte{
		"missing": nil, "empty": {}, "foreign": []byte("not an index"),
		"truncated":     good[:meta],
		"zeroed pages":  append(bytes.Clone(good[:meta]), make([]byte, len(good)-meta)...),
		"garbled pages": append(bytes.Clone(good[:meta]), bytes.Repeat([]byte{0xff}, len(good)-meta)...),
		"changed value": bytes.ReplaceAll(good, []byte("succeeded"), []byte("succeedee")),
		"changed key":   bytes.ReplaceAll(good, []byte("run-00007"), []byte("run-00003")),
		"outdated":      bytes.ReplaceAll(good, []byte(" StepsPerEpoch"), []byte(" StepsPerPhase")),
	} {
		err := os.Remove(path)
		if text != nil {
			err = errors.Join(err, os.WriteFile(path, text, 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := states(t, s); got["succeeded"] != n-1 || got["cancelled"] != 1 {
			t.Errorf("%s: %v", name, got)
		}
		if rows := len(NewIndex(s).known); rows != n {
			t.Errorf("%s: the rebuilt file has %d rows, want %d", name, rows, n)
		}
	}
}

// While another process holds the file, as one that is suspended would, lists are complete. The
// rows are saved once it is free.
func TestIndexIsLocked(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	const n = maxUnsaved + 10
	many(t, s, n)
	other, err := bolt.Open(filepath.Join(s.Dir, indexFile), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	x := NewIndex(s)
	all, err := x.List()
	if err := errors.Join(err, other.Close()); err != nil || all.Total != n {
		t.Fatalf("%d runs, %v", all.Total, err)
	}
	if _, err := x.List(); err != nil || len(NewIndex(s).known) != n {
		t.Errorf("the file has %d rows, %v; want %d", len(NewIndex(s).known), err, n)
	}
}

// Deleted runs leave the file.
func TestIndexForgets(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	many(t, s, maxUnsaved+10)
	states(t, s)
	if err := NewIndex(s).Prune(3, func(string) bool { return false }); err != nil {
		t.Fatal(err)
	}
	if got, rows := states(t, s), len(NewIndex(s).known); got["succeeded"] != 3 || rows != 3 {
		t.Errorf("listed %v; the file has %d rows, want 3", got, rows)
	}
}

// Several indexes use the file at once. Its lock belongs to the open file, so they exclude each
// other as processes do.
func TestIndexIsShared(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	const n = maxUnsaved + 10
	many(t, s, n)
	var at sync.WaitGroup
	for range 4 {
		at.Go(func() {
			for range 5 {
				x := NewIndex(s)
				if all, err := x.List(); err != nil || all.Total != n {
					t.Errorf("%d runs, %v", all.Total, err)
				}
				x.save()
			}
		})
	}
	at.Wait()
	states(t, s)
	if entries, err := os.ReadDir(s.Dir); err != nil || len(entries) != n+1 || len(NewIndex(s).known) != n {
		t.Errorf("%d files, %v; want %d, and an index of all runs", len(entries), err, n+1)
	}
}
