package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// searchedJob writes a job whose search has trials that are stopped, that diverge, and that are invalid.
func searchedJob(t *testing.T) (file string) {
	t.Helper()
	var rows strings.Builder
	rows.WriteString("a,b,y\n")
	for i := range 64 {
		fmt.Fprintf(&rows, "%d,%d,%d\n", i%11, i*i%13, i%11*2-i*i%13+i%3)
	}
	const job = `{name: tiny, data: {format: csv, train: t.csv, validation: {fraction: 0.25}, target: y}, model: [dense: 4, relu, dense: 1],
  loss: mse, optimizer: {sgd: {lr: 0.001}}, epochs: 9, global_batch: 24, lanes: 2,
  search: {trials: 20, seed: 1, fields: {optimizer.sgd.lr: {from: 0.001, to: 30, scale: log}, 'model[0].dense': [0, 4, 8, 16]}}}`
	dir := t.TempDir()
	file = filepath.Join(dir, "job.yaml")
	if err := errors.Join(os.WriteFile(file, []byte(job), 0o600), os.WriteFile(filepath.Join(dir, "t.csv"), []byte(rows.String()), 0o600)); err != nil {
		t.Fatal(err)
	}
	return file
}

// tuned runs lockstep tune, and returns its winner and everything about its trials that must be reproducible.
func tuned(t *testing.T, args ...string) (best search.Trial, trials []string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program("lockstep"), append([]string{"tune", "--json"}, args...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	var found struct {
		Best, Baseline search.Trial
		Trials         []search.Trial
	}
	if err := errors.Join(err, json.Unmarshal(out, &found)); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, &stderr)
	}
	for _, trial := range append(found.Trials, found.Baseline, found.Best) {
		trials = append(trials, fmt.Sprint(trial.Number, trial.Settings, trial.Results, trial.Result, trial.WeightsSHA256, " stopped=", trial.Stopped > 0, " failed=", trial.Error != ""))
	}
	return found.Best, trials
}

// A search of 20 trials is the same on one local worker, and on a cluster of three whose client and leader are killed.
func TestSearchSurvivesClientAndLeader(t *testing.T) {
	tier.From(t, tier.All)
	file := searchedJob(t)
	_, want := tuned(t, file, "--workers", "1", "--threads", "1", "--runs", "none")
	if all := strings.Join(want, "\n"); len(want) != 22 || !strings.Contains(all, "stopped=true") || !strings.Contains(all, "failed=true") {
		t.Fatalf("want 20 trials, some stopped and some failed:\n%s", all)
	}

	c := newCluster(t, 3, 3)
	at := "--coordinators=" + strings.Join(c.addresses, ",")
	c.start("client", program("lockstep"), nil, "tune", file, at, "--upload", "always")
	var s *pb.Search
	c.until("five trials are done", func() bool {
		all, _ := c.client.Searches(c.context()) // until asks again
		if len(all) > 0 {
			s = all[0]
		}
		return s.GetDone() >= 5
	})
	leader := c.leader()
	c.kill("client")
	c.kill(leader)
	if err := os.RemoveAll(filepath.Dir(file)); err != nil { // the laptop is gone with its data
		t.Fatal(err)
	}
	dir := t.TempDir()
	best, got := tuned(t, "--attach", s.Id, at, "--out", filepath.Join(dir, "best.yaml"))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the trials differ (-local +cluster):\n%s", diff)
	}
	lockstep(t, "download", s.Id, at, "--out", filepath.Join(dir, "model"))
	if model, err := os.ReadFile(filepath.Join(dir, "model")); err != nil || fmt.Sprintf("%x", sha256.Sum256(model)) != best.WeightsSHA256 {
		t.Errorf("the download is not the winner's model: %v", err)
	}
	c.checkTrialJobs(s.Id, leader)
}

// checkTrialJobs checks that no trial of a search got a second job, and that a coordinator's web UI gets its results.
func (c *cluster) checkTrialJobs(id, dead string) {
	s, err := c.client.Search(c.context(), id)
	jobs, other := c.client.Jobs(c.context())
	if err := errors.Join(err, other); err != nil {
		c.t.Fatal(err)
	}
	trials := map[string]*pb.SearchTrial{}
	for _, trial := range s.Trials {
		trials[trial.JobId] = trial
	}
	if delete(trials, ""); len(jobs) != len(trials) {
		c.t.Errorf("%d jobs for %d valid trials", len(jobs), len(trials))
	}
	address := c.addresses[0]
	if dead == "c1" {
		address = c.addresses[1]
	}
	var list struct{ Runs []runs.Summary }
	c.until("the web UI has all trials", func() bool {
		answer, err := http.Get("http://" + address + "/api/runs")
		if err != nil {
			return false
		}
		defer answer.Body.Close()
		list.Runs = nil
		return json.NewDecoder(answer.Body).Decode(&list) == nil && len(list.Runs) == len(trials) && !slices.ContainsFunc(list.Runs, func(r runs.Summary) bool {
			want := trials[r.ID]
			return r.Trial == nil || !r.Trial.Done || r.Trial.Number != int(want.Number) || r.Trial.Best != (r.ID == s.Best.JobId) || want.Stopped > 0 && r.Epoch != want.Stopped
		})
	})

	var printed struct{ Importance []runs.Importance }
	out, err := exec.CommandContext(c.context(), program("lockstep"), "tune", "--attach", id, "-c", address, "--json", "--out", filepath.Join(c.t.TempDir(), "best.yaml")).Output()
	noError(c.t, errors.Join(err, json.Unmarshal(out, &printed)))
	shown := list.Runs[slices.IndexFunc(list.Runs, func(r runs.Summary) bool { return r.Trial.Best })].Trial.Importance
	if len(shown) != 2 || !slices.EqualFunc(shown, printed.Importance, func(a, b runs.Importance) bool { return a.Share == b.Share }) {
		c.t.Errorf("the web UI has the importances %v, but the command prints %v", shown, printed.Importance)
	}
}

// A search without workers can be listed, cancelled and deleted, with its jobs.
func TestSearchCommands(t *testing.T) {
	tier.From(t, tier.CI)
	c := newCluster(t, 1, 0)
	t.Setenv("LOCKSTEP_COORDINATORS", c.addresses[0])
	if out := lockstep(t, "tune", searchedJob(t), "--detach"); !strings.Contains(out, "tiny-search-1\n") {
		t.Fatalf("tune --detach prints %q", out)
	}
	c.until("the baseline is a job", func() bool { return strings.Contains(lockstep(t, "searches", "tiny-search-1"), "tiny-2") })
	for _, step := range [][2]string{
		{"searches", "0/20"}, {"cancel tiny-search-1", "tiny-search-1 is cancelled"}, {"jobs", "its search was cancelled by the user"},
		{"delete tiny-search-1", "is deleted"}, {"jobs", "no jobs yet"}, {"searches --json", "[]"},
	} {
		if out := lockstep(t, strings.Fields(step[0])...); !strings.Contains(out, step[1]) {
			t.Errorf("lockstep %s prints\n%s\nwithout %q", step[0], out, step[1])
		}
	}
}

// The winner's job file trains the winner's model, also if the job's defaults follow from its data and
// a pretrained model that the cluster cannot download.
func TestSearchOfIncompleteJobs(t *testing.T) {
	tier.From(t, tier.All)
	t.Setenv("LOCKSTEP_DATA_ROOTS", t.TempDir())
	t.Setenv("HF_HUB_OFFLINE", "1")
	at := "--coordinators=" + newCluster(t, 1, 1).addresses[0]
	file := fineTuningJob(t)
	dir := filepath.Dir(file)
	hubtest.Write(t, dir, "search.yaml", "search: {method: grid, fields: {global_batch: [8, 24]}}")
	if err := os.CopyFS(filepath.Join(dir, "bert"), os.DirFS(hubtest.Folder(t, "bert"))); err != nil {
		t.Fatal(err)
	}
	lockstep(t, "data", "add", "texts", filepath.Join(dir, "texts.csv"), at)
	jobs := [][2]string{{"hf://tiny/bert", "null"}, {"bert", "texts"}, {"auto", "null"}, {"{auto: {text_encoder: hf://tiny/bert}}", "null"}}
	for _, j := range jobs {
		model, out := j[0], filepath.Join(dir, "best.yaml")
		best, trials := tuned(t, file, at, "--search", filepath.Join(dir, "search.yaml"), "--set", "model="+model, "--set", "data.name="+j[1], "--out", out)
		if all := strings.Join(trials, "\n"); strings.Contains(all, "failed=true") {
			t.Errorf("%s: trials failed:\n%s", model, all)
		}
		if got := trainFile(t, out, nil, "--workers", "1", "--set", "data.name=null").WeightsSHA256; got != best.WeightsSHA256 {
			t.Errorf("%s: the job file trains %s, the winner is %s", model, got, best.WeightsSHA256)
		}
	}
}
