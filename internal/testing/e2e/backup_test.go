package e2e

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// A backup with models is all that a new cluster needs to deliver them.
func TestBackupWithModels(t *testing.T) {
	tier.From(t, tier.CI)
	old, fresh := newCluster(t, 1, 1), newCluster(t, 1, 0)
	job := old.finish(old.submit(jobFile, "steps=2", "data.test.take=64"))
	old.kill("w1")
	file := filepath.Join(t.TempDir(), "backup")
	for _, args := range [][]string{
		{"backup", file, "--models", "-c", old.addresses[0]},
		{"restore", file, "-c", fresh.addresses[0]},
		{"restore", file, "-c", fresh.addresses[0]}, // as after an interruption
	} {
		out, err := exec.CommandContext(old.context(), program("lockstep"), append([]string{"cluster"}, args...)...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "1 model") {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	h := sha256.New()
	if err := fresh.client.Download(fresh.context(), job.GetId(), h); err != nil || hex.EncodeToString(h.Sum(nil)) != job.GetWeightsSha256() {
		t.Errorf("downloaded %x, want %s: %v", h.Sum(nil), job.GetWeightsSha256(), err)
	}
}

// An administrator of a lost cluster may restore only once the new one knows the revocations. The same job was tried there before.
func TestRestoreFromALaptop(t *testing.T) {
	tier.From(t, tier.CI)
	h := newHomes(t, 2)
	at, file := h.addresses[0], filepath.Join(h.dir, "backup")
	train := func(who string) (job string) {
		h.serve(who, "Ctrl-C", "up", "--listen", at, "--authority", filepath.Join(h.dir, "authority"), "--threads", "1")
		job = h.run(who, "", "submit", jobFile, "--set", "steps=2", "--set", "data.test.take=64")
		h.run(who, "", "watch", job)
		return job
	}
	job := train("lost")
	h.run("ada", "", "join", at, "--token", h.run("lost", "", "token", "create", "--user", "ada", "--role", "admin"))
	h.run("anna", "", "join", at, "--token", h.run("lost", "", "token", "create", "--user", "anna"))
	h.run("ada", "", "cluster", "backup", file, "--models")
	h.interrupt("lost")

	trial := train("next")
	h.run("next", "lockstep delete", "cluster", "restore", file)
	h.run("next", "", "delete", trial)
	h.run("ada", "restore on the machine of the new coordinator", "cluster", "restore", file, "-c", h.addresses[1]+","+at)
	h.run("next", "", "cluster", "restore", file)
	h.run("anna", "needs the role admin", "cluster", "restore", file)
	h.run("ada", "", "cluster", "restore", file, "-c", h.addresses[1]+","+at) // the first is down
	h.run("anna", "only its owner", "download", job, "--out", filepath.Join(h.dir, "model.safetensors"))
	h.run("ada", "", "download", job, "--out", filepath.Join(h.dir, "model.safetensors"))

	noError(t, os.Truncate(file, 2000))
	h.run("ada", "is truncated", "cluster", "restore", file)
}

func TestBackupNamesTheDatasetsThatItLacks(t *testing.T) {
	old, fresh := newCluster(t, 1, 0), newCluster(t, 1, 0)
	from, to, file := "--coordinators="+old.addresses[0], "--coordinators="+fresh.addresses[0], filepath.Join(t.TempDir(), "backup")
	lockstep(t, "data", "add", "notes", jobFile, from)
	out := lockstep(t, "cluster", "backup", file, from) + lockstep(t, "cluster", "restore", file, to)
	if !strings.Contains(out, "(notes): keep their files") || !strings.Contains(out, "(notes): add their files again") {
		t.Error(out)
	}
}

// pointsJob writes a tiny job and its table into a new folder, and returns the job file.
func pointsJob(t *testing.T, rows int) string {
	const job = "{name: net, data: {format: csv, train: table.csv, target: price}, model: [dense: 1], loss: mse, optimizer: sgd, epochs: 1, global_batch: 2, lanes: 2}"
	table := []byte("area,price\n")
	for i := range rows {
		table = fmt.Appendf(table, "%d.5,%d\n", i%5, i*i)
	}

	dir := t.TempDir()
	noError(t, os.WriteFile(filepath.Join(dir, "table.csv"), table, 0o600))
	noError(t, os.WriteFile(filepath.Join(dir, "job.yaml"), []byte(job), 0o600))
	return filepath.Join(dir, "job.yaml")
}

func TestRestoreNamesLostDataAndReusesNoVersion(t *testing.T) {
	tier.From(t, tier.CI)
	old, fresh := newCluster(t, 1, 0), newCluster(t, 1, 0)
	from, to := "--coordinators="+old.addresses[0], "--coordinators="+fresh.addresses[0]
	job, backup := pointsJob(t, 8), filepath.Join(t.TempDir(), "backup")
	says := func(want string, args ...string) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), program("lockstep"), append(args, to)...).CombinedOutput()
		if !strings.Contains(string(out), want) {
			t.Errorf("%s: %v, want %q:\n%s", args, err, want, out)
		}
	}

	lockstep(t, "data", "add", "points", filepath.Dir(job), from)
	lockstep(t, "submit", job, "--upload", "always", from)
	lockstep(t, "submit", job, "--set", "data.name=points", from)
	lockstep(t, "cluster", "backup", backup, from)
	pin := strings.TrimSpace(lockstep(t, "data", "add", "points", filepath.Dir(pointsJob(t, 9)), from))

	says("the data of net-1, net-2,", "cluster", "restore", backup)
	fresh.until("the jobs say what they lack", func() bool {
		jobs := lockstep(t, "jobs", "--json", to)
		return strings.Contains(jobs, "uploaded files are missing") && strings.Contains(jobs, "its dataset points@1 are missing")
	})
	says("uploaded the files of points@1 again", "data", "add", "points", filepath.Dir(job))
	fresh.until("the warning ends", func() bool { return !strings.Contains(lockstep(t, "jobs", "net-2", to), "are missing") })
	says("nothing changed", "data", "add", "points", filepath.Dir(job))
	says("the data of net-1, unless", "cluster", "report")

	lockstep(t, "data", "add", "points", filepath.Dir(pointsJob(t, 10)), to)
	says("has no version 2", "submit", job, "--set", "data.name="+pin)
	says("so points@2 may be lost", "submit", job, "--set", "data.name="+pin)
}

// A restored search continues once its data are uploaded again, and has the trials of a local search.
func TestSearchSurvivesRestore(t *testing.T) {
	tier.From(t, tier.CI)
	file := searchedJob(t)
	_, want := tuned(t, file, "--trials", "6", "--workers", "1", "--threads", "1", "--runs", "none")

	old, fresh := newCluster(t, 1, 1), newCluster(t, 1, 1)
	from, to := "--coordinators="+old.addresses[0], "--coordinators="+fresh.addresses[0]
	const id = "tiny-search-1"
	lockstep(t, "tune", file, from, "--trials", "6", "--upload", "always", "--detach")
	old.until("two trials are done", func() bool {
		s, _ := old.client.Search(old.context(), id) // until asks again
		return s.GetDone() >= 2
	})
	old.kill("w1")
	dir := t.TempDir()
	lockstep(t, "cluster", "backup", filepath.Join(dir, "backup"), "--models", from)
	old.kill("c1")
	if report := lockstep(t, "cluster", "restore", filepath.Join(dir, "backup"), to); !strings.Contains(report, "the data of "+id) {
		t.Error(report)
	}
	lockstep(t, "cancel", strings.TrimSpace(lockstep(t, "submit", file, to, "--upload", "always", "--set", "workers.min=2")), to)
	best, got := tuned(t, "--attach", id, to, "--out", filepath.Join(dir, "best.yaml"))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the trials differ (-local +restored):\n%s", diff)
	}
	h := sha256.New()
	if err := fresh.client.Download(fresh.context(), id, h); err != nil || hex.EncodeToString(h.Sum(nil)) != best.WeightsSHA256 {
		t.Errorf("downloaded %x, want %s: %v", h.Sum(nil), best.WeightsSHA256, err)
	}
}
