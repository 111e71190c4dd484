package hub

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

func TestUploadedFindsTheCommit(t *testing.T) {
	a, b, tree := strings.Repeat("a", 40), strings.Repeat("b", 40), t.TempDir()
	for _, ref := range []Ref{{"o/one", a}, {"o/two", a}, {"o/two", b}, {"o", b}} {
		check(t, os.MkdirAll(filepath.Join(tree, ref.UploadDir()), 0o777))
	}
	scope := pathscope.Below(tree)

	for ref, want := range map[Ref]string{{"o/one", ""}: a, {"o/one", "v2"}: a, {"o/two", b}: b, {"o", ""}: b} {
		if got, err := Uploaded(scope, ref); err != nil || got.Revision != want {
			t.Errorf("%s: got %s and %v, want the commit %s", ref, got, err, want)
		}
	}
	for _, ref := range []Ref{{"o/one", b}, {"o/other", ""}} {
		if _, err := Uploaded(scope, ref); !errors.Is(err, ErrNotUploaded) {
			t.Errorf("%s: got %v, want ErrNotUploaded", ref, err)
		}
	}
	if _, err := Uploaded(scope, Ref{Repo: "o/two"}); err == nil || !strings.Contains(err.Error(), "several revisions") {
		t.Errorf("two commits: %v", err)
	}
}
