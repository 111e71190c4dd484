package launch

import (
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
)

func mustCreateState(t *testing.T, c Config) stateDir {
	t.Helper()
	state, err := c.newState()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = state.lease.Close() })
	return state
}

func TestWhichLaunchesRanTheSameScript(t *testing.T) {
	dir := t.TempDir()
	config := func(job, arrayIndex, command string) Config {
		return Config{Dir: dir, Command: []string{command}, Task: launchenv.Task{Job: job, ArrayIndex: arrayIndex}}
	}
	ended := func(c Config) string {
		state := mustCreateState(t, c)
		if err := state.lease.Close(); err != nil {
			t.Fatal(err)
		}
		return state.path
	}
	one, two := ended(config("1", "", "train")), ended(config("2", "", "train"))
	ended(config("3", "", "evaluate"))
	ended(config("4", "7", "train"))
	mustCreateState(t, config("5", "", "train")) // This launch is still running.
	old := filepath.Join(dir, config("", "", "train").commandPrefix()+"-123456")
	if err := os.Mkdir(old, 0o700); err != nil {
		t.Fatal(err)
	}

	for job, want := range map[string][]string{"1": {one}, "2": {two}, "a new job": {old, one, two}} {
		siblings := config(job, "", "train").siblings("")
		if len(siblings) != 6 {
			t.Errorf("job %s has %d siblings, want all 6", job, len(siblings))
		}
		var got []string
		for _, s := range siblings {
			if s.SameScript {
				got = append(got, filepath.Dir(s.DataDir))
			}
		}
		slices.Sort(want)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("job %s (-want +got):\n%s", job, diff)
		}
	}
}

// The jobs of a sweep may differ only in a variable that a callback reads.
func TestOnlyTheSameVariablesRunTheSameScript(t *testing.T) {
	for _, c := range []struct {
		before, now string // before and now are the ids of the two launches' jobs.
		changed     string // changed is the variable that differs between them.
		same        bool
	}{
		{" on laptop", " on laptop", "PATIENCE", false},
		{" on laptop", " on laptop", "SSH_CONNECTION", true},
		{"71", "72", "PATIENCE", false},
		{"71", "72", "CONFIG_PATH", false},
		{"71", "72", "SLURM_STEP_ID", true},
		{"71", "71", "SET_BY_THE_SITE", true},
	} {
		t.Run(c.changed, func(t *testing.T) {
			config := Config{Dir: t.TempDir(), Command: []string{"train"}, Task: launchenv.Task{Job: c.before}}
			t.Setenv("SLURM_CLUSTER_NAME", "") // Without it, nobody asks squeue.
			t.Setenv("LOCAL_SCRATCH", "/local/"+c.before)
			t.Setenv(c.changed, "1")
			if err := mustCreateState(t, config).lease.Close(); err != nil {
				t.Fatal(err)
			}

			config.Task.Job = c.now
			t.Setenv("LOCAL_SCRATCH", "/local/"+c.now)
			t.Setenv(c.changed, "2")
			if same := len(config.earlierRuns()) > 0; same != c.same {
				t.Errorf("job %q repeats job %q: %t, want %t", c.now, c.before, same, c.same)
			}
		})
	}
}

func TestReplacementWaitsForItsPredecessor(t *testing.T) {
	// Only Linux shows whether the holder of a lease is alive. Elsewhere, each check waits for the holder's next heartbeat.
	var heartbeat time.Duration
	if runtime.GOOS != "linux" {
		heartbeat = time.Second
	}

	synctest.Test(t, func(t *testing.T) {
		pod := Config{Dir: t.TempDir(), Command: []string{"train"}, Wait: 10 * time.Second, Log: io.Discard}
		pod.Task = launchenv.Task{Job: "job", Restarts: true}
		predecessor := mustCreateState(t, pod)
		waitOf := func(c Config) time.Duration {
			began := time.Now()
			if err := c.awaitPredecessors(t.Context()); err != nil {
				t.Fatal(err)
			}
			return time.Since(began).Round(time.Second)
		}

		other := pod
		other.Task.Job = "another job"
		if waited := waitOf(other); waited != 0 {
			t.Errorf("another Job with the same command has waited for %s", waited)
		}
		if waited := waitOf(pod); waited < pod.Wait || waited > pod.Wait+heartbeat {
			t.Errorf("the replacement has waited for %s for a predecessor that never ends, want %s", waited, pod.Wait)
		}
		time.AfterFunc(pod.Wait/2, func() { _ = predecessor.lease.Close() })
		if waited := waitOf(pod); waited < pod.Wait/2 || waited > pod.Wait/2+heartbeat {
			t.Errorf("the replacement has waited for %s, but its predecessor has ended after %s", waited, pod.Wait/2)
		}
	})
}
