package e2e

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// The first of three coordinators gets a new disk. Then all get new addresses.
func TestCoordinatorsChangeMachines(t *testing.T) {
	tier.From(t, tier.CI)
	h := newHomes(t, 6)
	at := h.addresses
	up := func(i int, more ...string) []string {
		return append([]string{"up", "--listen", at[i], "--authority", filepath.Join(h.dir, "authority"), "--workers", "0"}, more...)
	}
	h.serve("lost", "Ctrl-C", up(0)...)
	h.serve("b", "Ctrl-C", up(1, "--join", at[0])...)
	h.serve("c", "Ctrl-C", up(2, "--join", at[0])...)
	h.run("anna", "", "join", at[0], "--token", h.run("b", "", "token", "create", "--user", "anna"))
	job := h.run("anna", "", "submit", jobFile)
	h.interrupt("lost")
	h.run("a", "--join", up(0)...)
	h.run("b", "", "cluster", "remove", "c1")
	h.serve("a", "Ctrl-C", up(0, "--join", at[1])...)

	for _, who := range []string{"a", "b", "c"} {
		h.interrupt(who)
	}
	h.start("a", program("lockstep"), []string{h.home("a")}, up(3)...)
	h.until("a listens", func() bool {
		conn, err := net.Dial("tcp", at[3])
		return err == nil && conn.Close() == nil
	})
	h.serve("b", "Ctrl-C", up(4, "--join", at[3])...)
	h.serve("c", "Ctrl-C", up(5, "--join", at[3])...)
	h.run("anna", "", "join", at[5], "--as", "user")
	h.until("all are back", func() bool { return strings.Count(h.run("anna", "", "nodes"), "alive") == 3 })
	if out := h.run("anna", "", "jobs"); !strings.Contains(out, job) {
		t.Errorf("job %s is gone:\n%s", job, out)
	}
}

// A cluster is lost without a backup, and the next has its authority and its token for workers.
func TestMembersJoinTheNextCluster(t *testing.T) {
	tier.From(t, tier.CI)
	h := newHomes(t, 1)
	at, authority := h.addresses[0], filepath.Join(h.dir, "authority")
	token := h.run("operator", "", "token", "create", "--authority", authority)
	for _, who := range []string{"first", "next"} {
		h.serve(who, "Ctrl-C", "up", "--listen", at, "--authority", authority, "--token", token, "--workers", "0")
		if who == "next" {
			h.run("anna", "another cluster answers", "jobs")
			h.run("first", "another cluster answers", "jobs")
		}
		h.serve("worker", "session opened", "join", at, "--token", token, "--threads", "1")
		h.run("anna", "", "join", at, "--token", h.run(who, "", "token", "create", "--user", "anna"))
		h.run("anna", "", "jobs")
		h.interrupt("worker")
		h.interrupt(who)
	}
}

// Only the coordinator's folder is lost, so the worker of up still has a certificate of the former cluster.
func TestUpStartsAfterLosingItsCoordinator(t *testing.T) {
	tier.From(t, tier.CI)
	h := newHomes(t, 1)
	dir := filepath.Join(h.dir, "data")
	for _, who := range []string{"first", "next"} {
		h.serve(who, "Ctrl-C", "up", "--listen", h.addresses[0], "--dir", dir, "--threads", "1")
		if out := h.run(who, "", "nodes"); strings.Count(out, "alive") != 2 {
			t.Errorf("the nodes of the %s cluster:\n%s", who, out)
		}
		h.interrupt(who)
		if err := os.RemoveAll(filepath.Join(dir, "c1")); err != nil {
			t.Fatal(err)
		}
	}
}

// Two machines join at once, and both ask for the name c2. Then one is removed, and returns.
func TestCoordinatorsJoinAtOnce(t *testing.T) {
	tier.From(t, tier.CI)
	h := newHomes(t, 3)
	at := h.addresses
	up := func(i int, more ...string) []string {
		return append([]string{"up", "--listen", at[i], "--authority", filepath.Join(h.dir, "authority"), "--workers", "0"}, more...)
	}
	h.serve("a", "Ctrl-C", up(0)...)
	for i, who := range []string{"b", "c"} {
		h.start(who, program("lockstep"), []string{h.home(who)}, up(i+1, "--join", at[0])...)
	}
	h.until("both are ready", func() bool {
		return strings.Count(readFile(t, filepath.Join(h.dir, "b.log"))+readFile(t, filepath.Join(h.dir, "c.log")), "Ctrl-C") == 2
	})
	if out := h.run("a", "", "nodes"); strings.Count(out, " coordinator") != 3 {
		t.Fatalf("want three coordinators:\n%s", out)
	}
	data, _ := filepath.Glob(filepath.Join(h.dir, "b", "cluster", "c[0-9]")) // the pattern is valid
	if len(data) != 1 {
		t.Fatalf("b has the data directories %v", data)
	}
	h.run("a", "", "cluster", "remove", filepath.Base(data[0]))
	h.interrupt("b")
	if err := os.RemoveAll(data[0]); err != nil {
		t.Fatal(err)
	}
	h.serve("b", "Ctrl-C", up(1, "--join", at[0])...)
}
