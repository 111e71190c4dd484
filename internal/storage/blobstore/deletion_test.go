package blobstore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDisposableStoreSurvivesDeletion(t *testing.T) {
	files := map[string]string{"a": strings.Repeat("a", 10_000)}
	p, conn := pack(t, files), serve(t, newStore(t, 0), true)
	if _, err := send(t, p, conn); err != nil {
		t.Fatal(err)
	}
	for _, pattern := range []string{".", "files", "files/*", "parts", "trees", "trees/*"} {
		s := newStore(t, 15_000) // too small to count a deleted file too
		s.Disposable = true
		fetch := func() {
			if err := s.Fetch(t.Context(), p.ID, []Source{{Conn: conn}}, 0); err != nil {
				t.Fatalf("%s: %v", pattern, err)
			}
			check(t, s, p.ID, files)
		}
		fetch()
		inUse, err := s.Open(t.Context(), p.ID)
		if err != nil || s.Deletions() != 0 {
			t.Fatalf("%d deletions before the first: %v", s.Deletions(), err)
		}
		paths, _ := filepath.Glob(filepath.Join(s.dir, pattern))
		for _, path := range paths {
			if err := os.RemoveAll(path); err != nil {
				t.Fatal(err)
			}
		}
		fetch()
		if n := s.Deletions(); n == 0 || inUse.Close() != nil || s.Deletions() != n {
			t.Errorf("%s: %d deletions, and then %d", pattern, n, s.Deletions())
		}
	}
}
