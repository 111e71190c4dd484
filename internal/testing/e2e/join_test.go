package e2e

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// homes is a cluster whose machines and users each have their own LOCKSTEP_HOME.
type homes struct{ *cluster }

func newHomes(t *testing.T, coordinators int) homes {
	h := homes{&cluster{t: t, dir: t.TempDir(), addresses: freeAddresses(t, coordinators), procs: map[string]*exec.Cmd{}}}
	t.Cleanup(func() {
		for id := range h.procs {
			h.interrupt(id)
		}
		h.stop()
	})
	return h
}

func (h homes) home(who string) string { return "LOCKSTEP_HOME=" + filepath.Join(h.dir, who) }

// serve starts a command that keeps running, and returns its output once that has the text.
func (h homes) serve(who, text string, args ...string) (out string) {
	h.t.Helper()
	log := filepath.Join(h.dir, who+".log")
	before, _ := os.ReadFile(log) // there is none at first
	h.start(who, program("lockstep"), []string{h.home(who)}, args...)
	h.until(who+" says "+text, func() bool {
		if out = readFile(h.t, log)[len(before):]; strings.Contains(out, "\nlockstep: ") && !strings.Contains(out, "lockstep: warning") {
			h.t.Fatal(out)
		}
		return strings.Contains(out, text)
	})
	return out
}

// interrupt presses Ctrl-C.
func (h homes) interrupt(who string) {
	cmd := h.procs[who]
	delete(h.procs, who)
	_ = cmd.Process.Signal(os.Interrupt) // Wait says if it had ended
	if err := cmd.Wait(); err != nil {
		h.t.Errorf("%s: %v", who, err)
	}
}

// run runs a command, which must fail with the given text or, if that is empty, succeed. It returns the standard output.
func (h homes) run(who, failure string, args ...string) string {
	h.t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(h.context(), program("lockstep"), args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), h.home(who)), &stderr
	out, err := cmd.Output()
	if (err != nil) != (failure != "") || !strings.Contains(stderr.String(), failure) || tokenText.MatchString(stderr.String()) {
		h.t.Fatalf("%s ran %v: %v, want the failure %q\n%s", who, args, err, failure, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// says runs a command that must succeed, and returns both of its outputs.
func (h homes) says(who string, args ...string) string {
	h.t.Helper()
	cmd := exec.CommandContext(h.context(), program("lockstep"), args...)
	cmd.Env = append(os.Environ(), h.home(who))
	out, err := cmd.CombinedOutput()
	if err != nil {
		h.t.Fatalf("%s ran %v: %v\n%s", who, args, err, out)
	}
	return string(out)
}

var tokenText = regexp.MustCompile(`lks_\w{20,}`)

// From `up` to three coordinators, and on without the first.
func TestJoin(t *testing.T) {
	tier.From(t, tier.CI)
	h := newHomes(t, 3)
	at := h.addresses
	line := regexp.MustCompile(`lockstep (join .*)`).FindStringSubmatch(h.serve("first", "Ctrl-C", "up", "--listen", at[0], "--threads", "1"))[1]
	workers := tokenText.FindString(line)
	h.serve("worker", "session opened", append(strings.Fields(line), "--id", "gpu", "--threads", "1")...)
	anna := h.run("first", "", "token", "create", "--user", "anna")
	h.run("anna", "is for a worker, not for a user", "join", at[0], "--token", workers, "--as", "user")
	h.run("anna", "is for a worker, not for a user", "join", at[0], "--token", strings.Replace(workers, "worker", "user", 1))
	h.run("anna", "--token TOKEN", "join", at[0], anna)
	h.run("anna", "", "join", at[0], "--token", anna)
	h.run("anna", "needs the role admin", "token", "create")
	h.run("worker", "a worker is running", "leave")
	h.run("first", "already running in", "up", "--listen", at[1])

	authority := filepath.Join(h.dir, "first", "cluster", "authority")
	h.run("second", "certificate authority is missing", "up", "--listen", at[1], "--join", at[0])
	for i, who := range []string{"second", "third"} {
		h.serve(who, "Ctrl-C", "up", "--listen", at[i+1], "--join", at[0], "--authority", authority, "--workers", "0")
	}
	h.until("the user and the worker know all coordinators", func() bool {
		h.run("anna", "", "jobs")
		return strings.Contains(h.run("anna", "", "whoami"), at[2]) && strings.Contains(h.run("worker", "", "whoami"), at[2])
	})
	h.interrupt("first")
	if out := h.says("third", "token", "create"); !strings.Contains(out, "lockstep join "+strings.Join(at, ",")+" --token") {
		t.Errorf("the line for newcomers lacks a coordinator that is up:\n%s", out)
	}
	if out := h.says("third", "cluster", "limit", "anna", "--max-jobs", "5"); strings.Contains(out, "warning") {
		t.Error(out)
	}
	h.serve("late", "session opened", "join", at[0]+","+at[2], "--token", workers, "--id", "gpu", "--threads", "1")
	h.run("third", "", "token", "revoke", workers)
	h.run("too-late", "was revoked", "join", at[1], "--token", workers)
	h.kill("worker")
	h.serve("worker", "session opened", "join", "--threads", "1")

	model := filepath.Join(h.dir, "model.safetensors")
	h.run("anna", "", "submit", jobFile, "--set", "steps=20", "--set", "workers.min=2", "--out", model)
	if got, want := fmt.Sprintf("%x", sha256.Sum256([]byte(readFile(t, model)))), train(t, nil, "--set", "steps=20").WeightsSHA256; got != want {
		t.Errorf("the cluster gives %s, train gives %s", got, want)
	}

	// All coordinators return, one after the other, with --listen alone.
	h.interrupt("second")
	h.interrupt("third")
	h.start("first", program("lockstep"), []string{h.home("first")}, "up", "--listen", at[0], "--workers", "0")
	h.serve("third", "Ctrl-C", "up", "--listen", at[2], "--workers", "0")
	h.until("the workers are back", func() bool {
		return len(regexp.MustCompile(`(?m)^gpu(-2)? .* alive`).FindAllString(h.run("anna", "", "nodes"), -1)) == 2
	})
	h.run("anna", "", "leave")
	h.run("anna", "does the cluster use TLS?", "jobs", "-c", at[0])

	logs, _ := filepath.Glob(filepath.Join(h.dir, "*", "cluster", "logs", "*")) // the pattern is well formed
	for _, log := range append(logs, filepath.Join(h.dir, "worker.log"), filepath.Join(h.dir, "late.log")) {
		if tokenText.MatchString(readFile(t, log)) || len(logs) != 4 {
			t.Errorf("%s, one of %d logs, has a token", log, len(logs))
		}
	}
}

// A cluster without TLS gets it, and then a new address. Its jobs stay, and nobody needs a new token.
func TestClusterMoves(t *testing.T) {
	tier.From(t, tier.All)
	h := newHomes(t, 2)
	at, dir := h.addresses, filepath.Join(h.dir, "kept")
	plain := regexp.MustCompile(`http://(\S+)`).FindStringSubmatch(h.serve("first", "Ctrl-C", "up", "--dir", dir, "--port", "0", "--workers", "0"))[1]
	id := h.run("anna", "", "submit", jobFile, "--set", "workers.min=2", "-c", plain)
	h.run("first", "already running in", "up", "--dir", dir, "--listen", at[0])
	h.interrupt("first")

	workers := tokenText.FindString(h.serve("first", "Ctrl-C", "up", "--dir", dir, "--listen", at[0], "--workers", "0"))
	h.serve("worker", "session opened", "join", at[0], "--token", workers, "--id", "gpu", "--threads", "1")
	h.run("anna", "", "join", at[0], "--token", h.run("first", "", "token", "create", "--user", "anna"))
	h.interrupt("first")
	h.run("first", "uses TLS", "up", "--dir", dir, "--port", "0")

	h.serve("first", "Ctrl-C", "up", "--dir", dir, "--listen", at[1], "--workers", "0")
	h.run("anna", "lockstep join NEW:PORT --as user", "jobs")
	h.until("the worker names the remedy", func() bool {
		return strings.Contains(readFile(t, filepath.Join(h.dir, "worker.log")), "lockstep join NEW:PORT")
	})
	h.interrupt("worker")
	h.serve("worker", "session opened", "join", at[1], "--threads", "1")
	h.run("anna", "", "join", at[1], "--as", "user")
	for _, who := range []string{"worker", "anna"} {
		if out := h.run(who, "", "whoami"); !strings.Contains(out, at[1]) || strings.Contains(out, at[0]) {
			t.Errorf("%s remembers\n%s", who, out)
		}
	}
	if out := h.run("anna", "", "jobs"); !strings.Contains(out, id) {
		t.Errorf("job %s is gone:\n%s", id, out)
	}

	// A restored cluster takes the tokens of the backup, and its own.
	backup := filepath.Join(h.dir, "backup")
	h.run("first", "", "cluster", "backup", backup)
	fresh := tokenText.FindString(h.serve("second", "Ctrl-C", "up", "--listen", at[0], "--authority", filepath.Join(dir, "authority"), "--workers", "0"))
	h.run("second", "", "cluster", "restore", backup)
	for i, token := range []string{workers, fresh} {
		h.serve(fmt.Sprint("new", i), "joined the cluster", "join", at[0], "--token", token, "--threads", "1")
	}

	h.run("first", "", "cluster", "revoke", "gpu")
	h.until("the worker says that it was revoked", func() bool {
		return strings.Contains(readFile(t, filepath.Join(h.dir, "worker.log")), "may have been revoked")
	})
}

// An operator makes the authority and a token first, and gives them to the daemons, which start in any order.
func TestTokenAheadOfTime(t *testing.T) {
	tier.From(t, tier.All)
	h := newHomes(t, 1)
	authority, file, config := filepath.Join(h.dir, "certs"), filepath.Join(h.dir, "token"), filepath.Join(h.dir, "worker.yaml")
	token := h.run("operator", "", "token", "create", "--authority", authority)
	noError(t, os.WriteFile(file, []byte(token+"\n"), 0o600))
	noError(t, os.WriteFile(config, []byte("token: "+token+"\n"), 0o600))
	for i, how := range []string{"LOCKSTEP_TOKEN=" + token, "LOCKSTEP_TOKEN=" + file, "LOCKSTEP_CONFIG=" + config} {
		id := fmt.Sprint("pod", i)
		h.start(id, program("worker"), []string{how}, "--id", "pod", "--coordinators", h.addresses[0], "--threads", "1", "--data-dir", filepath.Join(h.dir, id))
	}
	h.start("c1", program("coordinator"), nil, "--listen", h.addresses[0], "--data-dir", filepath.Join(h.dir, "c1"), "--authority", authority, "--token", file)
	h.run("operator", "", "certs", "--dir", authority, "--role", "admin", "ada")
	h.run("operator", "", "cluster", "ready", "--workers", "3", "-c", h.addresses[0],
		"--tls-ca", filepath.Join(authority, "ca.pem"), "--tls-cert", filepath.Join(authority, "ada.pem"), "--tls-key", filepath.Join(authority, "ada-key.pem"))
}

// The first machine cannot reach its own advertised address, as behind many routers that forward a port.
func TestUpBehindAPortForward(t *testing.T) {
	tier.From(t, tier.All)
	h := newHomes(t, 2)
	if out := h.serve("first", "Ctrl-C", "up", "--listen", h.addresses[0], "--advertise", h.addresses[1], "--threads", "1"); !strings.Contains(out, "join "+h.addresses[1]) {
		t.Error(out)
	}
	h.run("first", "", "submit", jobFile, "--set", "steps=20", "--out", filepath.Join(h.dir, "model.safetensors"))
	if out := h.run("first", "", "nodes"); strings.Contains(out, "lost") || strings.Count(out, "alive") != 2 {
		t.Error(out)
	}
	h.until("the coordinator has called itself to record the run", func() bool {
		runs, _ := filepath.Glob(filepath.Join(h.dir, "first", "cluster", "c1", "runs", "*", "run.json")) // the pattern is well formed
		return len(runs) == 1 && strings.Contains(readFile(t, runs[0]), `"succeeded"`)
	})
}
