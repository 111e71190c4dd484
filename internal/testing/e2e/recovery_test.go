package e2e

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// TestRecoveryIsMeasured runs the measurement of recovery with one kill of each kind.
func TestRecoveryIsMeasured(t *testing.T) {
	tier.From(t, tier.All)
	out, err := exec.CommandContext(t.Context(), program("lockstep"), "bench", "recovery", "--kills", "1", "--json").Output()
	if err != nil {
		t.Fatal(err)
	}
	var killed []string
	for line := range strings.Lines(string(out)) {
		var r bench.RecoveryResult
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		killed = append(killed, r.Killed)
		if r.ToStep.Median <= 0 || (r.ToAnswer != nil) != (r.Killed == "leader") {
			t.Errorf("%+v", r)
		}
	}
	if strings.Join(killed, " ") != "worker leader" {
		t.Errorf("records of %v, want worker and leader", killed)
	}
}

// TestClusterIsMeasured runs the measurement of coordinators with few workers.
func TestClusterIsMeasured(t *testing.T) {
	tier.From(t, tier.All)
	out, err := exec.CommandContext(t.Context(), program("lockstep"), "bench", "cluster", "--workers", "20", "--jobs", "4", "--measure", "2s", "--kills", "1", "--json").Output()
	if err != nil {
		t.Fatal(err)
	}
	var r bench.ClusterResult
	if err := json.Unmarshal(out, &r); err != nil {
		t.Fatalf("%q: %v", out, err)
	}
	if r.Leader.Processor <= 0 || r.Leader.Entries <= 0 || r.Follower.Memory <= 0 || r.List.Median <= 0 || r.ToProgress.Median < r.ToAnswer.Median ||
		r.ToChecked.Median < r.ToSessions.Median || r.AdmissionCPU.Median <= 0 || len(r.Elections) != 1 || r.Elections[0] < 1 {
		t.Errorf("%+v", r)
	}
}
