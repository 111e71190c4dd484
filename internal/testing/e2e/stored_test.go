package e2e

import (
	"archive/zip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// stored is the data that the binary of a release wrote; testdata/released/make.sh lists it.
type stored struct {
	dir string // an unpacked copy, at the path that its jobs have recorded
}

// newestRelease is the commit whose data the tier ci checks in full. Of earlier ones it takes a sample.
const newestRelease = "7d40e9a"

// inTier leaves the snapshots and backups of earlier releases to the last tier. Their logs have the same jobs.
func inTier(commit string, sources map[string]string) map[string]string {
	if commit == newestRelease {
		return sources
	}
	logs := maps.Clone(sources)
	maps.DeleteFunc(logs, func(_, source string) bool { return source != "c1" })
	return tier.Pick(logs, sources)
}

func TestReleasedDataOpens(t *testing.T) {
	tier.From(t, tier.CI)
	for _, archive := range glob(t, "testdata/released/*.zip") {
		commit := strings.TrimSuffix(filepath.Base(archive), ".zip")
		t.Run(commit, func(t *testing.T) {
			s := unpackRelease(t, commit)
			t.Run("job files", s.jobFiles)
			t.Run("models", s.models)
			if commit == "c049d14" { // it stored nothing else; pkg/coordinator has its snapshot
				t.Run("log", func(t *testing.T) { s.jobs(s.cluster(t, "c1")) })
				return
			}
			t.Run("runs", s.runs)
			t.Run("search", s.search)
			for name, source := range inTier(commit, map[string]string{"log": "c1", "snapshot": "snapshot", "backup": "backup"}) {
				t.Run(name, func(t *testing.T) {
					c := s.cluster(t, source)
					s.jobs(c)
					// From 0.4 on workers hold no uploads, so a dataset must be added again after a restore.
					s.datasetsAndLimits(c, source != "c1" && commit != "d163333" && commit != "0ec33f1")
				})
			}
			if commit == "d163333" {
				return
			}
			t.Run("models without job files", s.modelsAlone)
			for name, source := range inTier(commit, map[string]string{"search in the log": "c1", "search in the backup": "backup"}) {
				t.Run(name, func(t *testing.T) { s.clusterSearch(t, source) })
			}
			if slices.Contains([]string{"0ec33f1", "3f1003a", "609a4b5", "a4b5eab"}, commit) {
				return
			}
			t.Run("interrupted train", s.interruptedTrain)
			for name, source := range inTier(commit, map[string]string{"large job in the log": "c1", "large job in the backup": "backup"}) {
				t.Run(name, func(t *testing.T) { s.largeJob(t, source) })
			}
			if commit == "798c5c7" {
				return
			}
			t.Run("one-line train", s.oneLineTrain)
			t.Run("one-line jobs", s.oneLineJobs)
			for name, source := range inTier(commit, map[string]string{"automatic search in the log": "c1", "automatic search in the backup": "backup"}) {
				t.Run(name, func(t *testing.T) { s.automaticClusterSearch(t, source, commit != "1c41e24") })
			}
			t.Run("fed train", s.fedTrain)
			t.Run("fed job", s.fedClusterJob)
			if commit == "1c41e24" {
				return
			}
			t.Run("calls", s.calls)
			if commit == "adcd27d" {
				return
			}
			t.Run("pending job", s.pendingJob)
		})
	}
}

func unpackRelease(t *testing.T, commit string) stored {
	archive, err := zip.OpenReader("testdata/released/" + commit + ".zip")
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	s := stored{"/tmp/lockstep-released-" + commit}
	var lock io.Closer // against tests in other clones
	(&cluster{t: t}).until("the lock of "+s.dir, func() bool {
		lock, err = filelock.TryLock(s.dir + ".lock")
		return err == nil
	})
	t.Cleanup(func() { _, _ = os.RemoveAll(s.dir), lock.Close() })
	if err := errors.Join(os.RemoveAll(s.dir), os.CopyFS(s.dir, archive)); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s stored) path(name string) string { return filepath.Join(s.dir, name) }

func glob(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	return files
}

func (s stored) jobFiles(t *testing.T) {
	for _, file := range glob(t, s.path("examples/*/*.yaml")) {
		if filepath.Base(filepath.Dir(file)) == "custom-layer" { // needs its own program
			continue
		}
		if _, err := job.Decode(file, []byte(readFile(t, file)), nil); err != nil {
			t.Error(err)
		}
	}
}

func (s stored) models(t *testing.T) {
	for _, model := range glob(t, s.path("models/*.safetensors")) {
		name := strings.TrimSuffix(filepath.Base(model), ".safetensors")
		s.compare(t, "models/"+name+".json", lockstep(t, "predict", model, "--job", s.path("data/"+name+".yaml"), "--limit", "4", "--json"))
	}
}

// modelsAlone uses an automatic model of a table, a forecaster and a LoRA model.
func (s stored) modelsAlone(t *testing.T) {
	for _, name := range []string{"alone/table", "alone/sales", "alone/words"} {
		s.compare(t, name+".json", lockstep(t, "predict", s.path(name+".safetensors"), "--records", s.path(name+".csv"), "--json"))
	}
}

// clusterSearch finishes the interrupted search, with the results of an uninterrupted one. It keeps the
// trials that the release has finished.
func (s stored) clusterSearch(t *testing.T, source string) {
	c := stored{s.path("search")}.cluster(t, source)
	at := "--coordinators=" + c.addresses[0]
	if source == "backup" { // which has no data
		lockstep(t, "submit", s.path("data/cluster-search.yaml"), "--upload", "always", at)
	}
	s.compare(t, "want/cluster-search.json", lockstep(t, "tune", "--attach", "ids-search-1", "--out", filepath.Join(t.TempDir(), "best.yaml"), "--json", at))
	var trials string
	for _, trial := range jsonValues(t, readFile(t, s.path("want/trials.json"))) {
		trials += lockstep(t, "jobs", trial.(map[string]any)["id"].(string), "--json", at)
	}
	s.compare(t, "want/trials.json", trials)
	lockstep(t, "download", "ids-search-1", "--out", filepath.Join(t.TempDir(), "model.safetensors"), at)
}

// interruptedTrain continues from the release's checkpoint, to the hash of its uninterrupted training.
func (s stored) interruptedTrain(t *testing.T) {
	var progress strings.Builder
	cmd := exec.CommandContext(t.Context(), program("lockstep"), "train", s.path("data/long.yaml"), "--workers", "1", "--json",
		"--checkpoint-dir", s.path("trainings"), "--out", s.path("long.safetensors"))
	cmd.Stderr = &progress

	out, err := cmd.Output()
	if err != nil || !strings.Contains(progress.String(), "continuing") {
		t.Fatalf("the training did not continue: %v\n%s", err, &progress)
	}
	s.compare(t, "want/long.json", string(out))
}

// largeJob finishes a job whose file the release has put in its blob store.
func (s stored) largeJob(t *testing.T, source string) {
	c := stored{s.path("large")}.cluster(t, source)
	c.finish("table-1")
	s.compare(t, "want/large.json", lockstep(t, "jobs", "table-1", "--json", "-c", c.addresses[0]))
}

func (s stored) runs(t *testing.T) {
	list := lockstep(t, "runs", "--runs", s.path("runs"))
	for _, run := range glob(t, s.path("runs/*-*")) {
		id := filepath.Base(run)
		if !strings.Contains(list, id) {
			t.Errorf("%s is not listed:\n%s", id, list)
		}
		s.compare(t, "want/"+id+".json", lockstep(t, "runs", "show", id, "--runs", s.path("runs"), "--json"))
	}
	lockstep(t, "runs", "export", "--runs", s.path("runs"), "--mlflow", t.TempDir()) // reads every step

	// The filters of the web UI find these runs by their settings too.
	found, err := runs.NewIndex(runs.Store{Dir: s.path("runs")}).List()
	noError(t, err)
	for _, row := range found.Rows {
		if settings := row.Summary().Settings; settings["lr"] == "" || settings["batch_size"] == "" {
			t.Errorf("%s lacks a learning rate or a batch size: %v", row.ID, settings)
		}
	}
}

// search repeats a search of which the release ran two trials, but kept no runs. Its resolved job is therefore lost, so
// the trials must be kept and reported, and a new study must begin.
func (s stored) search(t *testing.T) {
	study := glob(t, s.path("data/search*.json"))[0]
	stored := readFile(t, study)

	cmd := exec.CommandContext(t.Context(), program("lockstep"), "tune", s.path("data/search.yaml"), "--workers", "1", "--trials", "1", "--runs", "none")
	out, err := cmd.CombinedOutput()
	noError(t, err)
	for _, want := range []string{`a new study begins`, `\n  trial 2: \d\S+  optimizer\.adam\.lr=`, `trial 1/1`} {
		if !regexp.MustCompile(want).Match(out) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	if readFile(t, glob(t, s.path("data/search*.earlier-1.json"))[0]) != stored {
		t.Error("the release's study was changed")
	}
}

// cluster starts the release's worker, and a coordinator from a data directory or from the backup.
func (s stored) cluster(t *testing.T, source string) *cluster {
	c := newCluster(t, 1, 0)
	install := func(id, from string) {
		dir := filepath.Join(c.dir, id)
		if err := errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(s.path(from)))); err != nil {
			t.Fatal(err)
		}
	}
	if source == "backup" {
		lockstep(t, "cluster", "restore", s.path(source), "-c", c.addresses[0])
	} else {
		c.kill("c1")
		install("c1", source)
		c.startCoordinator(1)
	}
	install("w1", "w1")
	c.startWorker("w1")
	return c
}

// jobs finishes the interrupted, queued and cancelled jobs, and downloads the finished model without
// the worker on which the release left it.
func (s stored) jobs(c *cluster) {
	t, at := c.t, "--coordinators="+c.addresses[0]
	finished := c.finish("interrupted-2")
	history := finished.GetHistory()
	s.compare(t, "want/interrupted-2.json", fmt.Sprintf(`{"train_loss": %g, "weights_sha256": %q}`, history[len(history)-1].GetTrainLoss(), finished.GetWeightsSha256()))
	for _, line := range audittest.Read(t, c.auditFile("w1")) {
		if e := line.Committed; e != nil && strings.HasPrefix(e.Job, "interrupted-2") && e.Epoch == 0 {
			t.Fatal("the interrupted job started over instead of continuing from its checkpoint")
		}
	}
	lockstep(t, "resume", "ids-3", at)
	for _, id := range []string{"ids-3", "idx-4", "images-5", "series-6", "table-7", "text-8", "words-9"} {
		c.finish(id)
	}
	s.compare(t, "want/succeeded-1.json", lockstep(t, "jobs", "succeeded-1", "--json", at))
	model := filepath.Join(t.TempDir(), "model.safetensors")
	want := readFile(t, s.path("want/succeeded-1.safetensors"))
	c.until("the adoption of the model", func() bool {
		j, err := c.client.Job(c.context(), "succeeded-1")
		// A new leader has no warning yet for a file that it has not missed.
		return err == nil && len(j.GetWarnings()) == 0 && hasFileOf(filepath.Join(c.dir, "c1"), want)
	})
	c.kill("w1")
	lockstep(t, "download", "succeeded-1", "--out", model, at)
	c.startWorker("w1")
	if readFile(t, model) != want {
		t.Error("the downloaded model differs from the one that the release delivered")
	}
}

// hasFileOf reports whether a blob store below dir has a file with this content.
func hasFileOf(dir, content string) (found bool) {
	name := fmt.Sprintf("%x", sha256.Sum256([]byte(content)))
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { // files come and go meanwhile
		if filepath.Base(path) == name { // its pin has that name too
			text, _ := os.ReadFile(path)
			found = found || string(text) == content
		}
		return nil
	})
	return found
}

func (s stored) datasetsAndLimits(c *cluster, addAgain bool) {
	t, at := c.t, "--coordinators="+c.addresses[0]
	s.compare(t, "want/limits.json", lockstep(t, "cluster", "limit", "--json", at))
	s.compare(t, "want/datasets.json", lockstep(t, "data", "list", "--json", at))
	if addAgain {
		lockstep(t, "data", "add", "flats", s.path("data/table.csv"), at)
	}
	c.finish(c.submit(s.path("data/table.yaml"), "data.name=flats"))
}

// compare checks that JSON output has everything that the release printed to the named file.
func (s stored) compare(t *testing.T, name, got string) {
	t.Helper()
	includes(t, name, jsonValues(t, readFile(t, s.path(name))), jsonValues(t, got))
}

func jsonValues(t *testing.T, text string) (values []any) {
	t.Helper()
	for decoder := json.NewDecoder(strings.NewReader(text)); decoder.More(); {
		var value any
		if err := decoder.Decode(&value); err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		values = append(values, value)
	}
	return values
}

// includes compares JSON values. got may have more names, and the rounding of another edition.
func includes(t *testing.T, place string, want, got any) {
	t.Helper()
	same := false
	switch want := want.(type) {
	case map[string]any:
		got, _ := got.(map[string]any)
		for name := range want {
			includes(t, place+" "+name, want[name], got[name])
		}
		return
	case []any:
		got, _ := got.([]any)
		if same = len(got) == len(want); same {
			for i := range want {
				includes(t, fmt.Sprint(place, " ", i), want[i], got[i])
			}
		}
	case float64:
		got, ok := got.(float64)
		same = ok && math.Abs(got-want) <= 1e-6+1e-4*math.Abs(want)
	default:
		same = want == got
	}
	if !same {
		t.Errorf("%s: got %v, the release printed %v", place, got, want)
	}
}
