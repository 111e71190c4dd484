package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// patience limits every wait in these tests. Healthy runs take far less.
const patience = 4 * time.Minute

var bin string // directory of the programs under test

// TestMain builds the programs. The quick tier saves linking two of them: see [daemonCommand].
func TestMain(m *testing.M) {
	os.Exit(run(m, tier.Below(tier.CI, "lockstep", "...")))
}

// run builds the packages of cmd that match a pattern, and runs the tests.
func run(m *testing.M, programs string) int {
	dir, err := os.MkdirTemp("", "lockstep-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	bin = dir
	for variable, folder := range map[string]string{"LOCKSTEP_HOME": "home", "LOCKSTEP_RUNS": "runs", "LOCKSTEP_DATA_CACHE": "images", "LOCKSTEP_CHECKPOINT_DIR": "checkpoints"} {
		if err := os.Setenv(variable, filepath.Join(dir, folder)); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
	if built := os.Getenv("LOCKSTEP_E2E_PROGRAMS"); built != "" { // by .ci/wine, where the tests have no Go
		bin = built
		return m.Run()
	}
	build := exec.Command("go", "build", "-ldflags=-s", "-o", dir+string(filepath.Separator), "../../../cmd/"+programs)
	build.Stderr = os.Stderr
	if err := build.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "building the programs:", err)
		return 1
	}
	return m.Run()
}

func program(name string) string {
	if runtime.GOOS == "windows" {
		name += ".exe"
	}
	return filepath.Join(bin, name)
}

// daemonCommand returns the command that starts a worker or a coordinator: its own program if that was built,
// or else the subcommand of lockstep.
func daemonCommand(name string, args ...string) (string, []string) {
	if _, err := os.Stat(program(name)); err != nil {
		return program("lockstep"), append([]string{name}, args...)
	}
	return program(name), args
}

// cluster is a set of separately started processes, as on several machines.
type cluster struct {
	t         *testing.T
	dir       string
	addresses []string // of the coordinators
	env       []string // further variables of all processes
	procs     map[string]*exec.Cmd
	client    *client.Client
}

// newCluster starts coordinators c1, c2, … and workers w1, w2, …. All are killed when the
// test ends.
func newCluster(t *testing.T, coordinators, workers int, env ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, dir: t.TempDir(), addresses: freeAddresses(t, coordinators), env: env, procs: map[string]*exec.Cmd{}}
	t.Cleanup(c.stop)
	for i := range coordinators {
		c.startCoordinator(i + 1)
	}
	for i := range workers {
		c.startWorker(fmt.Sprintf("w%d", i+1))
	}
	var err error
	if c.client, err = client.New(client.Config{Coordinators: c.addresses, Patience: time.Minute}); err != nil {
		t.Fatal(err)
	}
	c.awaitWorkers(workers)
	return c
}

// awaitWorkers waits until the given number of workers is alive.
func (c *cluster) awaitWorkers(workers int) {
	c.t.Helper()
	c.until(fmt.Sprintf("%d workers alive", workers), func() bool {
		nodes, err := c.client.Nodes(c.context())
		alive := 0
		for _, w := range nodes.GetWorkers() {
			if w.GetAlive() {
				alive++
			}
		}
		return err == nil && alive == workers
	})
}

// freeAddresses returns addresses that are reserved for the test.
func freeAddresses(t *testing.T, n int) []string {
	t.Helper()
	addresses, release, err := machine.ReserveAddresses(n)
	noError(t, err)
	t.Cleanup(release)
	return addresses
}

func (c *cluster) startCoordinator(number int) {
	name, args := daemonCommand("coordinator", c.coordinatorArgs(number)...)
	c.start(fmt.Sprintf("c%d", number), name, nil, args...)
}

func (c *cluster) coordinatorArgs(number int) []string {
	peers := make([]string, len(c.addresses))
	for i, a := range c.addresses {
		peers[i] = fmt.Sprintf("c%d=%s", i+1, a)
	}
	id := fmt.Sprintf("c%d", number)
	return []string{"--id", id, "--listen", c.addresses[number-1],
		"--peers", strings.Join(peers, ","), "--data-dir", filepath.Join(c.dir, id)}
}

// startWorker starts a worker with one thread that writes an audit.
func (c *cluster) startWorker(id string, env ...string) {
	name, args := daemonCommand("worker", c.workerArgs(id)...)
	c.start(id, name, env, args...)
}

func (c *cluster) workerArgs(id string) []string {
	return []string{"--id", id, "--listen", "127.0.0.1:0", "--threads", "1",
		"--coordinators", strings.Join(c.addresses, ","), "--data-dir", filepath.Join(c.dir, id), "--audit", c.auditFile(id)}
}

func (c *cluster) auditFile(id string) string { return filepath.Join(c.dir, id+".audit") }

func (c *cluster) start(id, name string, env []string, args ...string) {
	c.t.Helper()
	log, err := os.OpenFile(filepath.Join(c.dir, id+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		c.t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(name, args...)
	cmd.Env = slices.Concat(os.Environ(), c.env, env)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.procs[id] = cmd
}

// kill kills a process as kill -9 does, and waits until it is gone.
func (c *cluster) kill(id string) {
	c.t.Helper()
	cmd := c.procs[id]
	delete(c.procs, id)
	if err := cmd.Process.Kill(); err != nil {
		c.t.Fatalf("%s had ended before it was killed: %v", id, err)
	}
	_ = cmd.Wait() // its error says that it was killed
}

func (c *cluster) stop() {
	if c.client != nil {
		_ = c.client.Close() // the cluster goes anyway
	}
	for id := range c.procs {
		c.kill(id)
	}
	if !c.t.Failed() {
		return
	}
	logs, _ := filepath.Glob(filepath.Join(c.dir, "*.log")) // the pattern is well formed
	for _, l := range logs {
		text, err := os.ReadFile(l)
		if err == nil {
			c.t.Logf("%s:\n%s", filepath.Base(l), text[max(0, len(text)-3000):])
		}
	}
}

// context returns a context that ends after patience.
func (c *cluster) context() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	c.t.Cleanup(cancel)
	return ctx
}

// until waits for a condition.
func (c *cluster) until(what string, ok func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatalf("waited %s for: %s", patience, what)
		}
	}
}

// request returns the request that queues a job file.
func (c *cluster) request(file string, overrides ...string) *pb.SubmitRequest {
	c.t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		c.t.Fatal(err)
	}
	root, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		c.t.Fatal(err)
	}
	return &pb.SubmitRequest{JobYaml: text, FileName: file, DataRoot: root, Overrides: overrides}
}

// submit queues a job file.
func (c *cluster) submit(file string, overrides ...string) string {
	c.t.Helper()
	answer, err := c.client.Submit(c.context(), c.request(file, overrides...))
	if err != nil {
		c.t.Fatal(err)
	}
	return answer.GetJobId()
}

// finish waits until the job has succeeded.
func (c *cluster) finish(id string) *pb.Job {
	c.t.Helper()
	var job *pb.Job
	err := c.client.Watch(c.context(), id, func(r *pb.WatchResponse) error {
		if r.GetJob() != nil {
			job = r.GetJob()
		}
		return nil
	})
	if err != nil || job.GetState() != pb.JobState_JOB_STATE_SUCCEEDED {
		c.t.Fatalf("job %s: %v %s %s %v", id, job.GetState(), job.GetReason(), job.GetError(), err)
	}
	return job
}

// leader returns the id of the coordinator that leads.
func (c *cluster) leader() string {
	c.t.Helper()
	var id string
	c.until("a leader", func() bool {
		nodes, err := c.client.Nodes(c.context())
		for _, n := range nodes.GetCoordinators() {
			if n.GetLeader() {
				id = n.GetId()
			}
		}
		return err == nil && id != ""
	})
	return id
}
