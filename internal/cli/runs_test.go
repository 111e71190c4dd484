package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestRuns(t *testing.T) {
	dir := t.TempDir()
	if out, err := typed(t, "runs", "--runs", dir); err != nil || !strings.Contains(out, "no runs in") {
		t.Errorf("without runs: %s, %v", out, err)
	}
	for i, rate := range []string{"0.1", "0.01"} {
		setting := "optimizer.sgd.lr=" + rate
		r, err := runs.Store{Dir: dir}.Begin(runs.Run{ID: fmt.Sprintf("digits-%d", i+1), Settings: []string{setting}})
		if err != nil {
			t.Fatal(err)
		}
		loss := 0.5 / float64(i+1)
		job := &pb.Job{Name: "digits", State: pb.JobState_JOB_STATE_SUCCEEDED, SpecYaml: []byte("optimizer: {sgd: {lr: " + rate + "}}"),
			Epochs: 1, Cursor: &pb.Cursor{Epoch: 1}, History: []*pb.EpochResult{{TestLoss: &loss, TestMetrics: map[string]float64{"accuracy": 0.75}}}}
		if err := r.Update(job, nil); err != nil {
			t.Fatal(err)
		}
		if err := r.Close(nil, ""); err != nil {
			t.Fatal(err)
		}
	}
	checkEnvironmentHidesNoRuns(t, dir)
	for _, args := range [][]string{{"digits"}, {"digits-1", "digits"}, {"digits-1", "nope"}} {
		if out, err := typed(t, append([]string{"runs", "delete", "--runs", dir}, args...)...); err == nil || out != "" || strings.Contains(err.Error(), "open ") {
			t.Errorf("delete %v: %s, %v", args, out, err)
		}
	}
	for _, c := range []struct {
		command string
		want    []string
	}{
		{"runs", []string{"digits-2", "digits-1", "test loss 0.2500  accuracy 0.7500", "optimizer.sgd.lr=0.01"}},
		{"runs --json --limit 1", []string{`[{"id":"digits-2"`}},
		{"runs compare digits-1 digits-2", []string{"optimizer.sgd.lr  0.1 ", " 0.01\n", "test loss         0.5000    0.2500\ntest accuracy     0.7500    0.7500\n"}},
		{"runs --name spam", []string{"none of the 2 runs in", `contains "spam"`}},
		{"runs show digits-1", []string{filepath.Join(dir, "digits-1"), "optimizer: {sgd: {lr: 0.1}}", "epoch 1 "}},
		{"runs delete digits-1", []string{"digits-1 deleted"}},
	} {
		out, err := typed(t, append(strings.Fields(c.command), "--runs", dir)...)
		for _, want := range c.want {
			if err != nil || !strings.Contains(out, want) {
				t.Errorf("lockstep %s prints\n%s\nwithout %q, error %v", c.command, out, want, err)
			}
		}
	}
	if _, err := typed(t, "runs", "delete", "digits-1", "--runs", dir); err == nil || !strings.Contains(err.Error(), "did you mean \"digits-2\"?") {
		t.Errorf("a run that was deleted before: %v", err)
	}
	if _, err := typed(t, "runs", "show", "digits-1", "--runs", dir); err == nil || !strings.Contains(err.Error(), "did you mean \"digits-2\"?") {
		t.Errorf("a run that was deleted: %v", err)
	}
	if out, err := typed(t, "runs", "delete", "dig", "--runs", dir); err != nil || out != "digits-2 deleted\n" {
		t.Errorf("by the beginning of its name: %s, %v", out, err)
	}
}

func TestExportOfNothingFails(t *testing.T) {
	for _, flag := range []string{"--mlflow", "--tensorboard"} {
		out, err := typed(t, "runs", "export", flag, t.TempDir(), "--runs", t.TempDir())
		if err == nil || out != "" || !strings.Contains(err.Error(), "nothing to export") {
			t.Errorf("%s: %q, %v", flag, out, err)
		}
	}
}

// checkEnvironmentHidesNoRuns checks that the runs digits-1 and digits-2 in dir stay reachable while
// LOCKSTEP_COORDINATORS is set for other commands.
func checkEnvironmentHidesNoRuns(t *testing.T, dir string) {
	addresses, release, err := machine.ReserveAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	defer release()

	for _, coordinators := range []string{addresses[0], "3"} {
		t.Run("LOCKSTEP_COORDINATORS", func(t *testing.T) {
			t.Chdir(t.TempDir())
			t.Setenv("LOCKSTEP_RUNS", dir)
			t.Setenv("LOCKSTEP_COORDINATORS", coordinators)
			for line, want := range map[string]string{
				"runs": "digits-1", "runs --json": "digits-1", "runs --csv": "digits-1", "runs show digits-1": "folder",
				"runs compare digits-1 digits-2": "optimizer.sgd.lr", "runs export --mlflow mlruns": "2 runs in mlruns",
			} {
				if out, err := typed(t, strings.Fields(line)...); err != nil || !strings.Contains(out, want) {
					t.Errorf("%s: %v, want %q in:\n%s", line, err, want, out)
				}
			}

			t.Setenv("LOCKSTEP_RUNS", t.TempDir())
			if _, err := typed(t, "runs", "--json"); err != nil {
				t.Errorf("an empty list: %v", err)
			}
		})
	}
}
