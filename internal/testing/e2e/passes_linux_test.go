package e2e

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/lockstep-ml/lockstep/internal/history/runlog"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/web"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// user runs commands in a folder, with a data cache of its own.
type user struct {
	*testing.T
	dir string
}

// tableBytes is the size of the table of a user. Nearly all is in a column that jobs ignore, so its shards are small.
// Any job reads about 4 MB besides: its checkpoint, its model, and the beginning of the table.
const tableBytes = 12 << 20

const passesJob = `name: passes
data: {format: csv, train: table.csv, test: {fraction: 0.1}, target: y, columns: {y: category, note: ignore}}
model: [dense: 2]
loss: cross_entropy
optimizer: adam
global_batch: 64
lanes: 1
steps: 2
`

func newUser(t *testing.T) user {
	u := user{t, t.TempDir()}
	var system unix.Statfs_t
	noError(t, unix.Statfs(u.dir, &system))
	if name := map[int64]string{unix.TMPFS_MAGIC: "tmpfs", unix.OVERLAYFS_SUPER_MAGIC: "overlayfs"}[int64(system.Type)]; name != "" {
		t.Skipf("this test expects that unchanged files are not read again, but %s is on %s, where lockstep cannot detect every write "+
			"and therefore always reads them; to run the test, set TMPDIR to a folder on ext4, XFS or Btrfs, such as a volume of the container", u.dir, name)
	}

	rows, random := []byte("a,b,note,y\n"), rand.New(rand.NewPCG(1, 2))
	for len(rows) < tableBytes {
		a, b := random.NormFloat64(), random.NormFloat64()
		rows = fmt.Appendf(rows, "%.5f,%.5f,%s,%t\n", a, b, strings.Repeat("x", 2000), a > b)
	}
	noError(t, os.WriteFile(u.path("table.csv"), rows, 0o600))
	noError(t, os.WriteFile(u.path("job.yaml"), []byte(passesJob), 0o600))
	return u
}

func (u user) path(name string) string { return filepath.Join(u.dir, name) }

// bytesIn returns a counter of a file /proc/PID/io. It includes sockets, and the children that have ended.
func bytesIn(t *testing.T, io []byte, counter string) int {
	t.Helper()
	found := regexp.MustCompile(counter + `: (\d+)`).FindSubmatch(io)
	if found == nil {
		t.Fatalf("no %s in %s", counter, io)
	}
	n, _ := strconv.Atoi(string(found[1]))
	return n
}

// run runs a command that writes out.safetensors. It returns that model, and the bytes that all its processes have read.
func (u user) run(args ...string) (model []byte, read int) {
	u.Helper()
	cmd := exec.CommandContext(u.Context(), "sh", append([]string{"-c", `"$@" && cat /proc/$$/io`, "sh", program("lockstep")}, args...)...)
	cmd.Dir, cmd.Env = u.dir, append(os.Environ(), "LOCKSTEP_DATA_CACHE="+u.path("cache"), "LOCKSTEP_RUNS="+u.path("runs"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		u.Fatalf("%v: %v\n%s", args, err, out)
	}
	model, err = os.ReadFile(u.path("out.safetensors"))
	noError(u.T, err)
	return model, bytesIn(u.T, out, "rchar")
}

func (u user) train(args ...string) (model []byte, read int) {
	u.Helper()
	return u.run(append([]string{"train", "--workers=1", "--threads=1", "--out=out.safetensors"}, args...)...)
}

// flip changes a bit in the files that match a pattern, and keeps their size and modification time.
func flip(t *testing.T, pattern string, at func(content []byte) int) {
	t.Helper()
	paths, _ := filepath.Glob(pattern) // the pattern is well formed
	flipped := 0
	for _, path := range paths {
		content, err := os.ReadFile(path)
		noError(t, err)
		info, err := os.Stat(path)
		noError(t, err)
		if i := at(content); i >= 0 {
			content[i] ^= 1
			noError(t, os.WriteFile(path, content, 0o600))
			noError(t, os.Chtimes(path, info.ModTime(), info.ModTime()))
			flipped++
		}
	}
	if flipped == 0 {
		t.Fatalf("%s has nothing to damage", pattern)
	}
}

func middle(content []byte) int { return len(content) / 2 }

// digit returns the place of a digit of the first number, if content is the table.
func digit(content []byte) int {
	if len(content) < tableBytes {
		return -1
	}
	return bytes.IndexByte(content, '.') + 1
}

func TestSecondJobReadsNoTable(t *testing.T) {
	tier.From(t, tier.CI)
	u := newUser(t)
	automatic := []string{"table.csv", "--target=y", "--set=steps=1", "--runs=none"}
	first, _ := u.train(automatic...)
	if _, read := u.train(append(automatic, "--set=seed=1")...); read > tableBytes/2 {
		t.Errorf("the second job read %d bytes; its table has %d", read, tableBytes)
	}
	if tier.Below(tier.All, false, true) {
		flip(t, u.path("cache/*.shard"), middle)
		if again, _ := u.train(automatic...); !bytes.Equal(again, first) {
			t.Error("damaged shards gave another model")
		}
		if _, read := u.run("verify", "out.safetensors", "--data-only"); read < tableBytes {
			t.Errorf("verify read %d bytes; the table has %d", read, tableBytes)
		}

		flip(t, u.path("table.csv"), digit)
		if edited, _ := u.train(automatic...); bytes.Equal(edited, first) {
			t.Error("an edit that kept the size and the time of the table was not noticed")
		}
	}
}

func TestSecondSubmissionReadsNoTable(t *testing.T) {
	tier.From(t, tier.CI)
	u, c := newUser(t), newCluster(t, 1, 1, "LOCKSTEP_DATA_CACHE=")
	submit := func(settings ...string) ([]byte, int) {
		return u.run(append([]string{"submit", "job.yaml", "-c", c.addresses[0], "--upload=always", "--fresh", "--out=out.safetensors"}, settings...)...)
	}
	leader := func() int {
		io, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", c.procs["c1"].Process.Pid))
		noError(t, err)
		return bytesIn(t, io, "rchar")
	}

	first, _ := submit()
	_, err := c.client.Describe(c.context(), "passes-1")
	noError(t, err)
	c.kill("w1") // so that no examination looks up rows while the bytes are counted
	before := leader()
	_, read := u.run("submit", "job.yaml", "-c", c.addresses[0], "--upload=always", "--set=seed=1")
	if read += leader() - before; read > tableBytes/2 {
		t.Errorf("the command and the leader read %d bytes; the table has %d", read, tableBytes)
	}
	_, err = c.client.Cancel(c.context(), "passes-2")
	noError(t, err)
	c.startWorker("w2")

	store := filepath.Join(c.dir, "c1")
	for _, damage := range []struct {
		name string
		do   func()
	}{
		{"shards that the store shares with the cache", func() { flip(t, store+"/prepared/*.shard", middle) }},
		{"an upload that must be parsed again", func() {
			flip(t, store+"/sent/files/*", digit)
			// The leader may still be examining the last model and adding files, so deleting the folder could fail.
			noError(t, os.Rename(store+"/prepared", filepath.Join(c.dir, "removed")))
		}},
		{"shards that only the cache has", func() {
			submit()
			flip(t, store+"/prepared/*.shard", middle)
			shards, _ := filepath.Glob(store + "/prepared/*.shard") // the pattern is well formed
			for _, shard := range shards {
				_ = os.Remove(store + "/sent/files/" + strings.TrimSuffix(filepath.Base(shard), ".shard")) // it may have been dropped
			}
		}},
	}[:tier.Below(tier.All, 2, 3)] {
		damage.do()
		if again, _ := submit(); !bytes.Equal(again, first) {
			t.Errorf("damage to %s gave another model", damage.name)
		}
	}
}

// The coordinator copies the model and verifies its copy; the command copies it to --out, and that to the run.
func TestLargeModelIsReadFourTimes(t *testing.T) {
	tier.From(t, tier.CI)
	u := newUser(t)
	small := []string{"job.yaml", "--set=data.train={path: table.csv, take: 100}", "--set=precision=float32"}
	u.run(append([]string{"train", "--workers=1", "--runs=none", "--out=out.safetensors"}, small...)...) // fills the cache
	trained, read := u.train(append(small, "--set=model=[dense: 2100, dense: 2100, dense: 2]")...)
	if times := float64(read) / float64(len(trained)); times > 4.5 {
		t.Errorf("the model was read %.1f times", times)
	}

	// The web UI examines the run's copy, which does not change with the user's file.
	flip(t, u.path("out.safetensors"), middle)
	store := runs.Store{Dir: u.path("runs")}
	ids, err := os.ReadDir(store.Dir)
	noError(t, err)
	ui := web.Handler(web.Config{Runs: store, Examine: runlog.Examiner(store, job.Reader{})})
	for i, query := range []string{"", "?examine", ""} {
		var got struct {
			Pending     bool
			Examination model.Examination
		}
		answer := httptest.NewRecorder()
		ui.ServeHTTP(answer, httptest.NewRequest("GET", "http://localhost/api/runs/"+ids[len(ids)-1].Name()+"/model"+query, nil))
		err := json.Unmarshal(answer.Body.Bytes(), &got)
		if err != nil || got.Pending != (i == 0) || (got.Examination.Data == "test" && len(got.Examination.Worst) > 0) != (i > 0) {
			t.Errorf("request %d: %.300s; error %v", i, answer.Body, err)
		}
	}
}

// Nobody else could repair these files later.
func TestTheLeaderVerifiesOnlyCopies(t *testing.T) {
	tier.From(t, tier.CI)
	u, c := newUser(t), newCluster(t, 1, 0, "LOCKSTEP_DATA_CACHE=")
	store := filepath.Join(c.dir, "c1")
	c.startWorker("w1", "LOCKSTEP_DATA_ROOTS="+t.TempDir())
	submit := []string{"submit", "job.yaml", "-c", c.addresses[0], "--upload=never", "--fresh", "--out=out.safetensors"}
	first, _ := u.run(submit...)
	flip(t, store+"/prepared/*.shard", middle)
	if again, _ := u.run(submit...); !bytes.Equal(again, first) {
		t.Error("damaged shards gave another model")
	}

	add := []string{"data", "add", "table", "table.csv", "-c", c.addresses[0]}
	u.run(add...)
	table := readFile(t, u.path("table.csv"))
	stored := fmt.Sprintf("%s/sent/files/%x", store, sha256.Sum256([]byte(table)))
	flip(t, stored, digit)
	u.run(add...)
	if readFile(t, stored) != table {
		t.Error("data add has left the damaged copy")
	}

	noError(t, os.WriteFile(u.path("search.yaml"), []byte("search: {trials: 2, halving: false, fields: {seed: [1, 2]}}\n"), 0o600))
	u.run("submit", "job.yaml", "-c", c.addresses[0], "--upload=always", "--out=out.safetensors") // prepares the dataset
	flip(t, stored, digit)
	u.run("tune", "job.yaml", "--search=search.yaml", "-c", c.addresses[0], "--upload=always")
	if readFile(t, stored) != table {
		t.Error("a search has left the damaged copy, which its trials may need")
	}

	flip(t, stored, digit)
	named := exec.CommandContext(t.Context(), program("lockstep"), "submit", u.path("job.yaml"), "-c", c.addresses[0], "--set=data.name=table", "--set=data.test.fraction=0.2")
	noError(t, os.RemoveAll(store+"/prepared"))
	if out, err := named.CombinedOutput(); err == nil || !bytes.Contains(out, []byte("lockstep data add table")) {
		t.Errorf("a job on a damaged dataset: %v\n%s", err, out)
	}
}
