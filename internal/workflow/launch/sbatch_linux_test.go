package launch

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// mockSlurm returns a folder with commands that imitate Slurm and lockstep for deploy/lockstep.sbatch.
//
// The launch reaches its time limit as soon as the watchdog has asked squeue once. It then reports the progress in the
// variable REPORT. As in Slurm, the commands ignore a job that is outside their default partition.
func mockSlurm(t *testing.T) string {
	dir := t.TempDir()
	for name, script := range map[string]string{
		"srun": `while [ "${1#-}" != "$1" ]; do shift; done; exec "$@"`,
		// The watchdog ends here instead of sleeping. This needs its own shell, which is the parent.
		"sleep":    `touch watched; kill $PPID`,
		"squeue":   `[ -n "$SQUEUE_PARTITION" ] || echo 7 running`,
		"scancel":  `[ -n "$SCANCEL_PARTITION" ] && touch ignored; touch signaled`,
		"scontrol": `echo "$*" >>requests; touch watched`,
		"lockstep": `await() { until [ -e $1 ]; do /bin/sleep 0.01; done; rm $1; }
			await watched; kill -USR1 $SCRIPT_PID; await signaled
			[ -z "$REPORT" ] || echo "$REPORT" >"$LOCKSTEP_PROGRESS_FILE"; exit 130`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestSbatchRequeuesOnlyAJobThatAdvances(t *testing.T) {
	script, err := filepath.Abs("../../../deploy/lockstep.sbatch")
	if err != nil {
		t.Fatal(err)
	}
	commands := mockSlurm(t)

	for _, c := range []struct {
		name    string
		reports []string // reports has the progress at the end of each start.
		stops   bool     // stops is true if the last start must not requeue the job.
	}{
		{"a long training", []string{"none 10 0", "none 20 0", "none 30 0", "none 40 0"}, false},
		{"one model after another", []string{"none 90 0", "a 5 0", "none 8 0", "b 4 0", "c 3 0"}, false},
		{"a search", []string{"none 90 0", "none 70 2", "none 50 1", "none 30 1"}, false},
		{"slow starts now and then", []string{"", "none 0 0", "none 1 0", "", ""}, false},
		{"a launch that never trains", []string{"", "none 0 0", ""}, true},
		{"a training that begins again", []string{"a 50 0", "a 48 0", "none 0 0", "a 49 0"}, true},
	} {
		dir := t.TempDir()
		for i, report := range c.reports {
			cmd := exec.Command("bash", "-c", `SCRIPT_PID=$$ exec bash "$0" -- train`, script)
			cmd.Dir, cmd.Env = dir, []string{
				"PATH=" + commands + ":" + os.Getenv("PATH"), "REPORT=" + report,
				"SLURM_JOB_ID=7", "SLURM_JOB_NUM_NODES=2", "SLURMD_NODENAME=n1", "SQUEUE_PARTITION=other", "SCANCEL_PARTITION=other",
			}
			out, _ := cmd.CombinedOutput() // The script fails in any case, because the launch was interrupted.

			requeues, stops := i+1, c.stops && i == len(c.reports)-1
			if stops {
				requeues--
			}
			requests, _ := os.ReadFile(filepath.Join(dir, "requests"))
			if string(requests) != strings.Repeat("requeue 7\n", requeues) {
				t.Fatalf("%s: after start %d the requests are %q, want %d requeues\n%s", c.name, i+1, requests, requeues, out)
			}
			if strings.Contains(string(out), "no progress") != stops {
				t.Errorf("%s: start %d has printed %q", c.name, i+1, out)
			}
		}

		if _, err := os.Stat(filepath.Join(dir, "ignored")); err == nil {
			t.Errorf("%s: scancel has ignored the job", c.name)
		}
		if left, _ := filepath.Glob(filepath.Join(dir, ".lockstep-*")); c.stops && len(left) > 0 {
			t.Errorf("%s: left behind: %q", c.name, left)
		}
	}
}

func TestProgressNamesTheLatestModelAndCountsOtherSteps(t *testing.T) {
	finished := func(n int) *pb.Job {
		return &pb.Job{State: pb.JobState_JOB_STATE_SUCCEEDED, WeightsSha256: fmt.Sprint("hash", n), Cursor: &pb.Cursor{Epoch: 9}, StepsPerEpoch: 10}
	}
	running := &pb.Job{State: pb.JobState_JOB_STATE_RUNNING, Cursor: &pb.Cursor{Epoch: 2, Step: 3}, StepsPerEpoch: 10}
	for want, jobs := range map[string][]*pb.Job{
		"none 0":   nil,
		"none 46":  {running, running, {}},
		"hash2 23": {finished(1), finished(2), running},
	} {
		if got := progressOf(jobs); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
