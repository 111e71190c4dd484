package tuning

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
)

func TestSearchesOfOneJobFileKeepTheirOwnStudies(t *testing.T) {
	dir := t.TempDir()
	usual := filepath.Join(dir, "job.study.json")
	write := func(path string, text []byte) {
		t.Helper()
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	searchOf := func(seed, trials string) *Tuning {
		t.Helper()
		file := filepath.Join(dir, "job.yaml")
		write(file, []byte(`{name: t, data: {format: csv, train: t.csv, target: y}, model: [{dense: 1}], loss: mse, optimizer: adam,
  epochs: 2, global_batch: 8, search: {trials: `+trials+`, fields: {optimizer.adam.lr: [0.1, 0.01, 0.001, 0.0001]}}}`))
		s := &Tuning{File: jobfile.File{Path: file, Overrides: []string{"seed=" + seed}}, StudyFile: usual, DefaultStudy: true}
		s.On.Log = io.Discard
		if _, _, err := s.prepare(t.Context()); err != nil {
			t.Fatal(err)
		}
		return s
	}
	// begin claims a study file and writes to it.
	begin := func(s *Tuning) (end func() error) {
		t.Helper()
		lease, err := s.claimStudy()
		if err != nil {
			t.Fatal(err)
		}
		text, _ := json.Marshal(map[string]any{"version": 1, "search": "key", "trials": []int{}, "digest": s.digest()})
		write(s.StudyFile, text)
		return lease.Close
	}

	one, two := searchOf("1", "2"), searchOf("2", "2")
	ends := []func() error{begin(one), begin(two)}
	if one.StudyFile != usual || two.StudyFile == usual {
		t.Fatalf("side by side, the searches use %s and %s", one.StudyFile, two.StudyFile)
	}
	named := searchOf("3", "2")
	named.DefaultStudy = false
	if _, err := named.claimStudy(); err == nil || !strings.Contains(err.Error(), "another search is running") {
		t.Errorf("with a --study that is in use, the error is %v", err)
	}
	for _, end := range ends {
		_ = end()
	}

	// Each search finds its file again, in any order and with more trials.
	for _, c := range []struct{ seed, want string }{{"2", two.StudyFile}, {"1", usual}} {
		again := searchOf(c.seed, "3")
		_ = begin(again)()
		if again.StudyFile != c.want {
			t.Errorf("search %s continues in %s, want %s", c.seed, again.StudyFile, c.want)
		}
	}

	// The points of a sweep need not overlap in time.
	later := searchOf("3", "2")
	later.On.Launch = &launchenv.Cluster{}
	_ = begin(later)()
	if later.StudyFile == usual || later.StudyFile == two.StudyFile {
		t.Errorf("a later point of the sweep uses %s", later.StudyFile)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, ".*")); len(left) > 0 {
		t.Errorf("left behind: %q", left)
	}
}
