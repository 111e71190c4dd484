package e2e

import (
	"archive/zip"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// These tests check how a launch finds the work of other launches in its folder. .ci/slurm has a sweep on real Slurm.

const (
	trains    = `epoch +\d+/`
	continues = `the job continues from step [1-9]`
)

// sweepPoint starts the Slurm job with the given id. Its command line is the same for every seed.
func (s *site) sweepPoint(id, seed int, more ...string) command {
	env := append([]string{fmt.Sprint("SLURM_JOB_ID=", id), fmt.Sprint("SEED=", seed)}, more...)
	return s.startRank(env, "run", "sh", "-c", "exec lockstep train job.yaml --set epochs=100000 --set seed=$SEED $FLAGS")
}

func (s *site) wantStates(n int) {
	s.t.Helper()
	if states := s.glob(".lockstep-run-*"); len(states) != n {
		s.t.Fatalf("want %d state folders, got %q", n, states)
	}
}

func TestEachPointOfASweepContinues(t *testing.T) {
	tier.From(t, tier.CI)
	s := newSite(t)
	s.sweepPoint(1, 1).prints(trains).signal(syscall.SIGTERM).ends(130, "keeps the state")

	// The next job starts before the first is requeued, and is still running then.
	next := s.sweepPoint(2, 2).prints(trains)
	s.sweepPoint(1, 1, "SLURM_RESTART_COUNT=1").prints(continues).signal(syscall.SIGTERM).ends(130)
	next.signal(syscall.SIGTERM).ends(130, "!continues from step")
	s.wantStates(2)

	// Reading a checkpoint does not use it up.
	s.sweepPoint(3, 2, "FLAGS=--unfinished").ends(0, `unfinished: [1-9]\d* of 15000000 steps`)
	s.sweepPoint(4, 3, "FLAGS=--unfinished").ends(2, "in this folder has left a checkpoint of this job")
	s.sweepPoint(5, 2).prints(continues).signal(syscall.SIGTERM).ends(130)
	s.wantStates(2)
}

func TestLaunchesOfTheSameJobRunSideBySide(t *testing.T) {
	tier.From(t, tier.All)
	s := newSite(t)
	s.start("train", "job.yaml", "--out", "want").ends(0)

	// The first launch is frozen while the second takes its checkpoint, finishes, and deletes what it can.
	slow := s.startRank(nil, "run", "lockstep", "train", "job.yaml", "--out", "slow").prints(`epoch +4/`).awaitCheckpoint().signal(syscall.SIGSTOP)
	s.startRank(nil, "run", "lockstep", "train", "job.yaml", "--out", "fast").ends(0, continues)
	s.wantStates(1)
	slow.signal(syscall.SIGCONT).ends(0)

	s.same("want", "slow")
	s.same("want", "fast")
	s.awaitClean()
}

// awaitCheckpoint waits until a launch has published a checkpoint.
func (c command) awaitCheckpoint() command {
	c.t.Helper()
	(&cluster{t: c.t}).until("a published checkpoint", func() bool {
		files := c.glob(".lockstep-run-*/coordinator/jobs.json")
		return len(files) == 1 && strings.Contains(readFile(c.t, files[0]), `"stored":true`)
	})
	return c
}

func TestRelaunchKeepsFinishedModels(t *testing.T) {
	tier.From(t, tier.All)
	s := newSite(t)
	s.write("script.sh", `set -e
lockstep submit job.yaml --set epochs=1 --out first$1
lockstep train rows.csv --target y --set epochs=2 --machines all --out second$1
exit $1
`)
	allEnd(s.launch(2, "run", "sh", "script.sh", "1"), 1, "keeps the state")

	// One machine would get another plan, and so another job.
	allEnd(s.launch(1, "run", "sh", "script.sh", "0"), 0, `(?s)(another launch has finished this job.*){2}`, "!running", "!keeps (the state|a checkpoint)")
	s.same("first0", "first1")
	s.same("second0", "second1")
	s.awaitClean()
}

func TestRelaunchWithMoreEpochs(t *testing.T) {
	tier.From(t, tier.All)
	s := newSite(t)
	train := func(out string, flags ...string) []string {
		return slices.Concat([]string{"run", "--", "lockstep", "train", "job.yaml", "--out", out}, flags)
	}
	s.startRank(nil, train("short", "--epochs", "20")...).awaitCheckpoint().signal(syscall.SIGTERM).ends(130)

	// A cosine schedule would have given the finished steps other learning rates.
	cosine := train("cosine", "--epochs", "1000", "--set", "schedule=cosine")
	s.startRank(nil, cosine...).prints(trains).signal(syscall.SIGTERM).ends(130, "starting from the beginning", "different learning rate")

	s.startRank(nil, train("got", "--epochs", "21")...).ends(0, continues, `epoch +21/21`, "settings have changed", "!same settings")
	s.start("train", "job.yaml", "--epochs", "21", "--out", "want").ends(0)
	s.same("want", "got")
	s.wantStates(2) // Both earlier jobs could be points of a sweep.
}

func TestVerificationInsideALaunchLeavesNothing(t *testing.T) {
	tier.From(t, tier.All)
	s := newSite(t)
	s.start("train", "job.yaml", "--epochs", "1", "--out", "model.safetensors").ends(0)
	s.startRank(nil, "run", "--", "lockstep", "verify", "model.safetensors").ends(0, "verified")
	if models := s.glob("*.safetensors"); len(models) != 1 {
		t.Errorf("the folder has the models %q", models)
	}
	s.awaitClean()
}

func TestRelaunchContinuesATrial(t *testing.T) {
	tier.From(t, tier.All)
	s := newSite(t)
	s.write("search.yaml", "search: {trials: 1, method: random, fields: {optimizer.adam.lr: [0.003, 0.01]}}\n")
	tune := []string{"tune", "job.yaml", "--search", "search.yaml"}
	s.start(append(tune, "--workers", "1", "--study", "calm.json", "--out", "want")...).ends(0)

	line := slices.Concat([]string{"run", "lockstep"}, tune, []string{"--out", "got"})
	s.startRank(nil, line...).awaitCheckpoint().signal(syscall.SIGTERM).ends(130, "keeps the state")
	s.startRank(nil, line...).ends(0, "attached to rows-1", "!keeps (the state|a checkpoint)")
	s.same("want", "got")
	s.awaitClean()
}

func TestLaunchOfReleasedProgramContinues(t *testing.T) {
	tier.From(t, tier.CI)
	for release, commit := range map[string]string{"0.11": "14712e2", "0.12": "7d40e9a"} {
		t.Run(release, func(t *testing.T) { continueLaunch(t, commit) })
	}
}

func continueLaunch(t *testing.T, commit string) {
	archive, err := zip.OpenReader("testdata/launches/" + commit + ".zip")
	noError(t, err)
	s := newSite(t)
	noError(t, errors.Join(os.Remove(s.path("job.yaml")), os.Remove(s.path("rows.csv")), os.CopyFS(s.dir, archive), archive.Close()))

	line := append([]string{"run", "--"}, strings.Fields(readFile(t, s.path("command")))...)
	s.startRank(nil, line...).ends(0, continues)
	if got := fmt.Sprintf("%x\n", sha256.Sum256([]byte(readFile(t, s.path("got.safetensors"))))); got != readFile(t, s.path("want")) {
		t.Errorf("the model has the hash %s, which is not that of an uninterrupted training", got)
	}
	s.awaitClean()
}

func TestLaunchCanBeWatchedAsItSays(t *testing.T) {
	tier.From(t, tier.CI)
	s := newSite(t)
	launch := s.sweepPoint(1, 1).prints("running")
	advice := regexp.MustCompile(`web UI is at (\S+), and its token is in (\S+)\n.*--config (\S+config\.yaml)`).FindStringSubmatch(readFile(t, launch.log))
	if advice == nil {
		t.Fatalf("no advice in\n%s", readFile(t, launch.log))
	}
	s.start("jobs", "--config", advice[3]).ends(0, "rows-1")

	browser := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"http/1.1"}}}}
	defer browser.CloseIdleConnections()
	for token, want := range map[string]int{strings.TrimSpace(readFile(t, advice[2])): http.StatusOK, "a guess": http.StatusUnauthorized} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, advice[1], nil)
		noError(t, err)
		request.Header.Set("Authorization", "Bearer "+token)
		response, err := browser.Do(request)
		noError(t, err)
		noError(t, response.Body.Close())
		if response.StatusCode != want {
			t.Errorf("with the token %q, the web UI answers %s", token, response.Status)
		}
	}

	launch.signal(syscall.SIGTERM).ends(130)
	if left := s.glob(".lockstep-run-*/access"); len(left) > 0 {
		t.Errorf("the credentials have outlasted the launch: %q", left)
	}
}
