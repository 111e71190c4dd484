package bench

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
)

func TestSummary(t *testing.T) {
	var seconds []float64
	for i := range 100 {
		seconds = append(seconds, float64(100-i)/50) // 0.02 to 2
	}
	if got, want := summary(seconds), (Times{1.02, 1.8, 1.9, 1.98, 2, 0.49}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	if got, want := summary([]float64{0.5}), (Times{0.5, 0.5, 0.5, 0.5, 0.5, 1}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestRecoveryRefuses(t *testing.T) {
	err := RecoveryOptions{Kills: -1, Killed: []string{"cat", "leader"}, Cluster: localcluster.Config{Coordinators: 1, Workers: 1}}.Validate()
	for _, want := range []string{"number of kills", `"cat"`, "at least 2 workers", "at least 3 coordinators"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v does not mention %q", err, want)
		}
	}
	if err := (RecoveryOptions{Killed: []string{"worker"}, Cluster: localcluster.Config{Coordinators: 1, Workers: 2}}).Validate(); err != nil {
		t.Error(err)
	}
}

// A killed worker may leave half a line, and the next process appends to it.
func TestStepsOfAnAudit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "w1.audit")
	s := &steps{read: map[string]int64{}}
	var got []uint64
	for _, text := range []string{
		`{"committed":{"gen":1,"step":0}}` + "\n" + `{"computed":{"gen":2,"step":1}}` + "\n" + `{"commit`,
		`ted":{"gen":2,"step":1}}` + "\n" + `{"committed":{"gen`,
		`{"committed":{"gen":3,"step":1}}` + "\n" + `{"committed":{"gen":4,"step":2}}` + "\n",
	} {
		f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteString(text); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if err := s.follow(path, func(g uint64) { got = append(got, g) }); err != nil {
			t.Fatal(err)
		}
	}
	if len(got) != 3 || got[0] != 1 || got[1] != 2 || got[2] != 4 {
		t.Errorf("steps of the generations %v, want 1, 2 and 4", got)
	}
}
