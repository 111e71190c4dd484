package jobfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// A coordinator's refusal of a one-line command reads like one of this machine.
func TestRefusalWithoutPlaces(t *testing.T) {
	f := &File{Path: filepath.Join(t.TempDir(), "t.csv")}
	if err := os.WriteFile(f.Path, []byte("a,b\n1,2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	problems := job.Problems{{File: f.Path, Line: 3, Column: 5, Source: "    lanes: 9", Message: "lanes: too many"}, {File: f.Path, Line: 1, Column: 1, Message: "data: no rows"}}
	if got, want := f.WithoutPlaces(&client.Error{Message: problems.Error()}).Error(), f.WithoutPlaces(problems).Error(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
