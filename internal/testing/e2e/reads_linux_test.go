package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// sniffed bounds what a command reads besides: each process that opens a parsed table looks at its first
// 256 KiB for the dialect, and at a few bytes for the format. It is about half of the table, so another parse does not go unnoticed.
const sniffed = 5*256<<10 + 1<<10

// readCounter counts with strace how much of a table the parsers of all processes read. Parsers read
// at offsets (pread64); hashing reads sequentially.
type readCounter struct {
	t       *testing.T
	dir     string
	lines   []string
	size    int
	counted int
}

func newReadCounter(t *testing.T) *readCounter {
	if out, err := exec.Command("strace", "-o", os.DevNull, "true").CombinedOutput(); err != nil {
		tier.Missing(t, "needs strace: %v %s", err, out)
	}
	rows, random := []byte("a,b,y\n"), rand.New(rand.NewPCG(1, 2))
	for range 100_000 {
		a, b := random.NormFloat64(), random.NormFloat64()
		rows = fmt.Appendf(rows, "%.5f,%.5f,%t\n", a, b, a > b)
	}
	r := &readCounter{t: t, dir: t.TempDir(), lines: strings.Split(string(rows), "\n"), size: len(rows)}
	noError(t, os.WriteFile(r.path("table.csv"), rows, 0o600))
	return r
}

func (r *readCounter) path(name string) string { return filepath.Join(r.dir, name) }

// traced returns the arguments of strace for a program. With -D, the program is the child of the test.
func (r *readCounter) traced(name string, args ...string) []string {
	return append([]string{"-D", "-ff", "--seccomp-bpf", "-A", "-s0", "-y", "-e", "trace=pread64", "-o", r.path("trace"), program(name)}, args...)
}

// expect runs a command, and checks how many times the table was parsed since the last one.
func (r *readCounter) expect(parses int, args ...string) {
	r.t.Helper()
	cmd := exec.CommandContext(r.t.Context(), "strace", r.traced("lockstep", args...)...)
	cmd.Dir, cmd.Env = r.dir, append(os.Environ(), "LOCKSTEP_DATA_CACHE="+r.path("user"))
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("%v: %v\n%s", args, err, out)
	}
	traces, _ := filepath.Glob(r.path("trace.*")) // the pattern is well formed
	total := 0
	for _, trace := range traces {
		text, err := os.ReadFile(trace)
		noError(r.t, err)
		for _, call := range regexp.MustCompile(`(?m)table\.csv>.* = (\d+)$`).FindAllSubmatch(text, -1) {
			n, _ := strconv.Atoi(string(call[1]))
			total += n
		}
	}
	got := float64(total-r.counted) / float64(r.size)
	if r.counted = total; got < float64(parses) || got > float64(parses)+float64(sniffed)/float64(r.size) {
		r.t.Errorf("%s: the table was read %.3f times, want %d", strings.Join(args, " "), got, parses)
	}
}

const readsJob = `name: reads
data: {format: csv, train: table.csv, validation: {fraction: 0.1}, target: y, columns: {y: category}}
model: [dense: 2]
loss: cross_entropy
optimizer: adam
global_batch: 512
steps: 5
`

func TestLocalCommandsParseOnce(t *testing.T) {
	tier.From(t, tier.All)
	r := newReadCounter(t)
	noError(t, os.WriteFile(r.path("job.yaml"), []byte(readsJob+"search: {trials: 2, fields: {optimizer.adam.lr: {from: 0.01, to: 0.1}}}\n"), 0o600))
	r.expect(1, "train", "table.csv", "--target", "y", "--set", "steps=5", "--workers", "2")
	noError(t, os.RemoveAll(r.path("user")))
	r.expect(1, "validate", "job.yaml")
	r.expect(0, "train", "job.yaml", "--workers", "2")
	r.expect(0, "tune", "job.yaml", "--workers", "1")
	r.expect(0, "cv", "job.yaml", "--folds", "2", "--workers", "1")
}

// The user, the coordinator and the workers share no cache, as on different machines.
func TestClusterParsesOnce(t *testing.T) {
	tier.From(t, tier.All)
	r := newReadCounter(t)
	c := &cluster{t: t, dir: t.TempDir(), addresses: freeAddresses(t, 1), procs: map[string]*exec.Cmd{}}
	t.Cleanup(c.stop)
	none := []string{"LOCKSTEP_DATA_CACHE="}
	c.start("c1", "strace", none, r.traced("coordinator", "--id", "c1", "--listen", c.addresses[0], "--data-dir", filepath.Join(c.dir, "c1"))...)
	for _, id := range []string{"w1", "w2"} {
		c.start(id, "strace", none, r.traced("worker", c.workerArgs(id)...)...)
	}
	var err error
	c.client, err = client.New(client.Config{Coordinators: c.addresses, Patience: patience})
	noError(t, err)
	c.awaitWorkers(2)
	submit := func(parses int, args ...string) {
		t.Helper()
		r.expect(parses, append([]string{"submit", "-c", c.addresses[0], "--watch", "--upload", "always", "--set", "workers.min=2"}, args...)...)
	}
	noError(t, os.WriteFile(r.path("job.yaml"), []byte(readsJob), 0o600))
	submit(1, "job.yaml") // the coordinator
	submit(0, "job.yaml", "--set", "optimizer.adam.lr=0.1")
	r.checkWorst(c)
	noError(t, os.RemoveAll(filepath.Join(c.dir, "c1", "prepared")))
	submit(2, "table.csv", "--target", "y", "--set", "steps=5") // also the command, which infers the types
	submit(0, "table.csv", "--target", "y", "--set", "steps=6")
	r.checkWorst(c)
	r.expect(0, "jobs", "-c", c.addresses[0])
}

// checkWorst checks that the worst predictions of the last job, which a worker found in shards, show their rows.
func (r *readCounter) checkWorst(c *cluster) {
	jobs, err := c.client.Jobs(c.context())
	noError(r.t, err)
	d, err := c.client.Describe(c.context(), jobs[len(jobs)-1].GetId())
	noError(r.t, err)
	var found model.Examination
	if err := json.Unmarshal(d.GetExamination(), &found); err != nil || len(found.Worst) == 0 {
		r.t.Fatalf("examination %s, problem %q, error %v", d.GetExamination(), d.GetProblem(), err)
	}
	for _, w := range found.Worst {
		if len(w.Fields) != 2 || w.Line != int(w.Record)+2 || r.lines[w.Line-1] != w.Fields[0].Value+","+w.Fields[1].Value+","+w.Target {
			r.t.Errorf("%+v is not a row of the table", w)
		}
	}
}
