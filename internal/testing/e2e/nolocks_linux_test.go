package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// withoutLocks returns the arguments with which strace runs lockstep, as the child of the test, so that flock(2)
// fails with errno in all of its processes.
func withoutLocks(t *testing.T, errno string, args ...string) []string {
	if out, err := exec.Command("strace", "-o", os.DevNull, "true").CombinedOutput(); err != nil {
		tier.Missing(t, "needs strace: %v %s", err, out)
	}
	return append([]string{"-D", "-f", "--seccomp-bpf", "-o", os.DevNull, "-e", "trace=flock", "-e", "inject=flock:error=" + errno, program("lockstep")}, args...)
}

func runWithoutLocks(t *testing.T, errno string, args ...string) (string, error) {
	out, err := exec.CommandContext(t.Context(), "strace", withoutLocks(t, errno, args...)...).CombinedOutput()
	return string(out), err
}

func TestCommandsWithoutLocks(t *testing.T) {
	tier.From(t, tier.All)
	dir := t.TempDir()
	t.Setenv("LOCKSTEP_RUNS", filepath.Join(dir, "runs"))
	hubtest.Serve(t, map[string]string{"org/tiny": hubtest.Folder(t, "bert")})
	hubtest.Write(t, dir, "texts.csv", "text\nhello\n")
	for _, c := range []struct {
		errno, want string
		args        []string
	}{
		{"ENOSYS", "", []string{"predict", "hf://org/tiny", "--records", filepath.Join(dir, "texts.csv")}},
		{"ENOLCK", "", []string{"train", jobFile, "--set", "steps=5", "--workers", "1", "--checkpoint-dir", filepath.Join(dir, "checkpoints"), "--out", filepath.Join(dir, "model.safetensors")}},
		{"EOPNOTSUPP", "succeeded", []string{"runs"}},
	} {
		if out, err := runWithoutLocks(t, c.errno, c.args...); err != nil || !strings.Contains(out, c.want) || strings.Contains(out, "warning") {
			t.Errorf("%v with %s: %v\n%s", c.args, c.errno, err, out)
		}
	}
}

func TestClusterWithoutLocks(t *testing.T) {
	tier.From(t, tier.All)
	h := newHomes(t, 2)
	host, _ := os.Hostname()
	at := h.addresses[0]
	daemons := map[string][]string{
		"c1": {"coordinator", "--data-dir", filepath.Join(h.dir, "c1"), "--listen", at},
		"w1": {"worker", "--data-dir", filepath.Join(h.dir, "w1"), "--id", "w1", "--coordinators", at, "--listen", "127.0.0.1:0", "--threads", "1"},
	}
	for id, args := range daemons {
		h.start(id, "strace", nil, withoutLocks(t, "ENOLCK", args...)...)
	}
	h.run("user", "", "cluster", "ready", "--workers", "1", "-c", at)
	h.run("user", "", "submit", jobFile, "--set", "steps=5", "--watch", "-c", at)
	for id, args := range daemons {
		out, err := runWithoutLocks(t, "ENOLCK", append(args, "--listen", h.addresses[1])...)
		if want := fmt.Sprintf("process %d on %s", h.procs[id].Process.Pid, host); err == nil || !strings.Contains(out, want) || !strings.Contains(out, "--data-dir") {
			t.Errorf("a second %s: %v; want %q in\n%s", id, err, want, out)
		}
	}
	h.run("user", "another coordinator is using", append(daemons["c1"], "--listen", h.addresses[1])...) // on a machine with locks

	h.kill("c1")
	h.start("c1", "strace", nil, withoutLocks(t, "ENOSYS", daemons["c1"]...)...)
	h.run("user", "", "cluster", "ready", "-c", at)
	if out := h.run("user", "", "jobs", "-c", at); !strings.Contains(out, "succeeded") {
		t.Errorf("after a crash:\n%s", out)
	}
}
