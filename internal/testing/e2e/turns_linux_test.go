package e2e

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// Users take turns on one worker. A job that is suspended three times, for a priority, a quota and a drained worker,
// ends with the hash of train.
func TestSuspendedJob(t *testing.T) {
	tier.From(t, tier.All)
	h := newHomes(t, 1)
	h.serve("admin", "Ctrl-C", "up", "--listen", h.addresses[0], "--workers", "0")
	const worker = "w1"
	h.serve(worker, "session opened", "worker", "--id", worker, "--threads", "1", "--label", "private", "--coordinators", h.addresses[0], "--data-dir", filepath.Join(h.dir, worker),
		"--token", h.run("admin", "", "token", "create"))
	for _, user := range []string{"anna", "ben"} {
		h.run(user, "", "join", h.addresses[0], "--token", h.run("admin", "", "token", "create", "--user", user))
	}
	h.run("admin", "", "cluster", "limit", "--max-priority", "0")
	h.run("ben", "may use at most 0", "submit", jobFile, "--set", "priority=1")
	if out := h.says("admin", "cluster", "limit", "bne", "--max-jobs", "1"); !strings.Contains(out, `no user "bne"`) {
		t.Errorf("a misspelt user:\n%s", out)
	}
	h.run("ben", "needs the role admin", "cluster", "drain", "w1")
	h.run("admin", "", "cluster", "limit", "ben", "--max-priority", "1")
	const length = "steps=1200"
	long := h.run("anna", "", "submit", jobFile, "--set", length)
	shows := func(pattern string) {
		h.until(long+" shows "+pattern, func() bool { return regexp.MustCompile(pattern).MatchString(h.run("anna", "", "jobs", long)) })
	}
	h.slowly(worker, func() {
		shows(`state +running`)
		h.run("ben", "", "submit", jobFile, "--set", "priority=1", "--set", "steps=1", "--watch")
		shows(`state +running`)
		h.run("admin", "", "cluster", "limit", "anna", "--max-workers", "0")
		shows(`suspended, waiting for a higher limit`)
		h.run("admin", "", "cluster", "limit", "anna", "--remove")
		shows(`state +running`)
		h.run("admin", "", "cluster", "drain", worker)
		shows(`drained: ` + worker)
	})
	h.run("admin", "", "cluster", "undrain", worker)
	model := filepath.Join(h.dir, "model.safetensors")
	h.run("anna", "", "watch", long)
	h.run("anna", "", "download", long, "--out", model)
	if got, want := fmt.Sprintf("%x", sha256.Sum256([]byte(readFile(t, model)))), train(t, nil, "--set", length).WeightsSHA256; got != want {
		t.Errorf("the cluster gives %s, train gives %s", got, want)
	}
	h.run("anna", "add --require private", "verify", model, "-c", "joined", "--data-root", "../../../examples/digits/data")
	if log := h.run("anna", "", "logs", long); strings.Count(log, "its workers are free") != 3 {
		t.Errorf("not suspended three times:\n%s", log)
	}
}

// slowly lets a process run for only a twentieth of the time while do runs.
func (h homes) slowly(id string, do func()) {
	var pausing sync.WaitGroup
	defer pausing.Wait()
	process, done := h.procs[id].Process, make(chan struct{})
	defer close(done)
	pausing.Go(func() {
		for {
			_ = process.Signal(syscall.SIGSTOP) // if it has ended, do fails
			time.Sleep(190 * time.Millisecond)
			_ = process.Signal(syscall.SIGCONT)
			select {
			case <-done:
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	})
	do()
}
