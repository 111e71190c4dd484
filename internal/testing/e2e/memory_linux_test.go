package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// wideJob has a state of 190 MB, and hardly any activations.
const wideJob = `name: wide
data: {format: csv, train: train.csv, target: y}
model: [{dense: 4000}, relu, {dense: 4000}, relu, {dense: 1}]
loss: mse
optimizer: adam
epochs: 1
lanes: 2
global_batch: 8
`

// A worker in a control group whose limit is just above the estimate trains two jobs in a row. In the
// second, another worker joins and is lost, so it also sends its state and changes its lanes twice.
func TestWorkerStaysWithinItsLimit(t *testing.T) {
	tier.From(t, tier.All)
	dir := t.TempDir()
	file := filepath.Join(dir, "job.yaml")
	noError(t, os.WriteFile(file, []byte(wideJob), 0o600))
	noError(t, os.WriteFile(filepath.Join(dir, "train.csv"), []byte("x,y\n"+strings.Repeat("1,2\n3,5\n", 8)), 0o600))
	spec, err := job.Decode(file, []byte(wideJob), nil)
	noError(t, err)
	j, err := prepare.Outline(t.Context(), spec, dir)
	noError(t, err)
	limit := int64(j.Memory(spec.Lanes)) + 1<<20
	groups := map[string]string{"w1": memoryGroup(t, limit), "w2": memoryGroup(t, limit)}

	c := newCluster(t, 1, 0)
	start := func(id string) {
		c.start(id, "sh", nil, append([]string{"-c", `echo $$ >"$0"/cgroup.procs && exec "$@"`, groups[id], program("worker")}, c.workerArgs(id)...)...)
	}
	start("w1")
	c.awaitWorkers(1)
	c.finish(c.submit(file))
	second := c.submit(file, "epochs=100000", "checkpoint.every=8")
	c.awaitStep(second, 1, 0)
	start("w2")
	at := c.awaitStep(second, 2, 0)
	at = c.awaitStep(second, 2, at+2)
	peaks := map[string]int64{"w2": c.peak("w2")}
	c.kill("w2")
	c.awaitStep(second, 1, at+9)
	peaks["w1"] = c.peak("w1")
	t.Logf("limit %d MB; peaks: w1 %d MB, w2 %d MB, coordinator %d MB", limit/1e6, peaks["w1"]/1e6, peaks["w2"]/1e6, c.peak("c1")/1e6)
	for id, peak := range peaks {
		if peak > limit {
			t.Errorf("%s had %d bytes resident, with a limit of %d", id, peak, limit)
		}
	}
}

// awaitStep waits until a job has a number of members and is past a step, and returns its step.
func (c *cluster) awaitStep(id string, members int, after int64) (step int64) {
	c.t.Helper()
	c.until(fmt.Sprintf("%d members past step %d", members, after), func() bool {
		j, err := c.client.Job(c.context(), id)
		step = int64(j.GetCursor().GetEpoch())*j.GetStepsPerEpoch() + j.GetCursor().GetStep()
		return err == nil && len(j.GetMembers()) == members && step > after
	})
	return step
}

// peak returns the most bytes that a running process has had resident.
func (c *cluster) peak(id string) int64 {
	c.t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.procs[id].Process.Pid))
	noError(c.t, err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kibibytes int64
	if _, err := fmt.Sscan(rest, &kibibytes); err != nil {
		c.t.Fatalf("%s has ended: %v", id, err)
	}
	return kibibytes << 10
}

// memoryGroup returns the directory of a new control group with a memory limit, below that of this
// process. In version 2 it is beside that one, because a group with processes cannot limit its children.
func memoryGroup(t *testing.T, limit int64) string {
	t.Helper()
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		tier.Missing(t, "no control groups: %v", err)
	}
	var parent, file string
	for line := range strings.Lines(string(groups)) {
		switch f := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case f[1] == "memory": // version 1
			parent, file = filepath.Join("/sys/fs/cgroup/memory", f[2]), "memory.limit_in_bytes"
		case f[1] == "" && parent == "":
			parent, file = filepath.Join("/sys/fs/cgroup", filepath.Dir(f[2])), "memory.max"
		}
	}
	if _, err := os.Stat(filepath.Join(parent, "cgroup.procs")); err != nil {
		tier.Missing(t, "the control group of this process is not mounted: %v", err)
	}
	group, err := os.MkdirTemp(parent, "lockstep-test-")
	if err != nil {
		tier.Missing(t, "may not create a control group: %v", err)
	}
	t.Cleanup(func() { _ = os.Remove(group) })
	if err := os.WriteFile(filepath.Join(group, file), []byte(strconv.FormatInt(limit, 10)), 0o600); err != nil {
		tier.Missing(t, "the memory controller is not delegated to this process: %v", err)
	}
	return group
}

// Under ulimit -v, the address space that Go reserves when it starts, over 1 GB, is not available to jobs.
func TestAddressSpaceLimit(t *testing.T) {
	tier.From(t, tier.All)
	dir := t.TempDir()
	file := filepath.Join(dir, "job.yaml")
	noError(t, os.WriteFile(file, []byte(strings.ReplaceAll(wideJob, "4000", "10000")), 0o600)) // 2 GB
	noError(t, os.WriteFile(filepath.Join(dir, "train.csv"), []byte("x,y\n"+strings.Repeat("1,2\n3,5\n", 8)), 0o600))
	c := newCluster(t, 1, 0)
	c.start("w1", "sh", nil, append([]string{"-c", `ulimit -v 2800000 && exec "$0" "$@"`, program("worker")}, c.workerArgs("w1")...)...)
	c.awaitWorkers(1)
	_, err := c.client.Submit(c.context(), &pb.SubmitRequest{JobYaml: []byte(readFile(t, file)), DataRoot: dir})
	if err == nil || !strings.Contains(err.Error(), "GB of memory") {
		t.Errorf("want a refusal for lack of memory, got %v", err)
	}
}
