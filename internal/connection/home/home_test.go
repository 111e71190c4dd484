package home

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

func claim(t *testing.T, dir, machine, kind string) string {
	t.Helper()
	got, err := Home{Dir: dir, Machine: machine}.Claim(kind)
	if err != nil {
		t.Error(err)
	}
	return got
}

func TestEachMachineHasItsOwnFolder(t *testing.T) {
	dir := t.TempDir()
	machines := []string{"lab1", "lab2", "LAB2", "lab2.example.org", "büro-pc", "bäro-pc", "a/../b", "Anna's PC", ".."}
	got := make([]string, len(machines))
	var all sync.WaitGroup
	for i, m := range machines {
		all.Go(func() { got[i] = claim(t, dir, m, Worker) })
	}
	all.Wait()
	seen := map[string]bool{}
	for i, m := range machines {
		if again := claim(t, dir, m, Worker); again != got[i] || seen[again] || filepath.Dir(again) != dir {
			t.Errorf("%s has %s, then %s", m, got[i], again)
		}
		seen[got[i]] = true
	}
	if !seen[filepath.Join(dir, Worker)] {
		t.Errorf("no machine has the usual folder: %q", got)
	}
}

// released writes an identity as release 0.4 did, which named no machine.
func released(t *testing.T, dataDir string, s secure.Subject) {
	t.Helper()
	if runtime.GOOS == "darwin" {
		t.Skip("host names do not last there, so such folders count as this machine's")
	}
	authority := filepath.Join(t.TempDir(), "authority")
	if err := secure.GenerateCA(authority, time.Now()); err != nil {
		t.Fatal(err)
	}
	if _, err := join.Issue(join.NodeDir(dataDir), authority, s, []string{"127.0.0.1:7400"}, time.Now()); err != nil {
		t.Fatal(err)
	}
}

func TestReleasedFoldersStayWithTheirMachines(t *testing.T) {
	dir := t.TempDir()
	released(t, filepath.Join(dir, Worker), secure.Subject{Name: "lab1-2", Role: secure.Worker})
	released(t, filepath.Join(dir, Cluster, "c1"), secure.Subject{Name: "c1", Role: secure.Machine, Hosts: []string{"127.0.0.1", "lab1"}})
	for _, kind := range []string{Worker, Cluster} {
		if (Home{Dir: dir, Machine: "lab2"}).Foreign(kind) == "" {
			t.Errorf("lab2 is not told that %s is another's", kind)
		}
		if other, own := claim(t, dir, "lab2", kind), claim(t, dir, "lab1", kind); other != filepath.Join(dir, kind+"@lab2") || own != filepath.Join(dir, kind) {
			t.Errorf("lab1 has %s, lab2 %s", own, other)
		}
	}
	if got := (Home{Dir: dir, Machine: "lab3"}).Joined(); got != filepath.Join(dir, "worker@lab3") {
		t.Errorf("lab3 runs the worker in %s", got)
	}
}

func TestReleasedWorkerWithANameOfItsOwn(t *testing.T) {
	dir := t.TempDir()
	want := filepath.Join(dir, Worker)
	released(t, want, secure.Subject{Name: "gpu", Role: secure.Worker})
	if alone, named := (Home{Dir: dir, Machine: "lab1"}).Joined(), (Home{Dir: dir, Machine: "lab1", WorkerName: "gpu"}).Find(Worker); alone != want || named != want {
		t.Errorf("join alone uses %s, with --id %s", alone, named)
	}
}

func TestRenamedMachineTakesItsFolderBack(t *testing.T) {
	dir := t.TempDir()
	first := claim(t, dir, "old", Cluster)
	if err := os.WriteFile(filepath.Join(first, ownerFile), fmt.Appendln(nil, "new"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := claim(t, dir, "new", Cluster); got != first {
		t.Error(got)
	}
}

func TestLinkToAnotherMachinesDisk(t *testing.T) {
	dir := t.TempDir()
	tier.Symlink(t, filepath.Join(dir, "absent"), filepath.Join(dir, Worker))
	if got := claim(t, dir, "lab2", Worker); got != filepath.Join(dir, "worker@lab2") {
		t.Error(got)
	}
}

func TestContainersKeepTheirVolume(t *testing.T) {
	if a, b := stableName("3f2a9c0d11be"), stableName("77c1e0aa4b02"); a != b || stableName("lab1") != "lab1" {
		t.Error(a, b)
	}
}
