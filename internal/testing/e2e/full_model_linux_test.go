package e2e

import (
	"crypto/sha256"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// SmolLM2-135M is fully fine-tuned on links of 1 Gbit/s, with default timeouts. Its gradient has 540 MB, and its state 1.6 GB.
func TestFullFineTuningOfSmolLM2(t *testing.T) {
	tier.From(t, tier.All)
	fineTuneThroughFaults(t, "hf://HuggingFaceTB/SmolLM2-135M-Instruct", 6)
}

func TestFullFineTuningOfATinyModel(t *testing.T) {
	needsNamespaces(t)
	dir := filepath.Join(t.TempDir(), "tiny")
	fineTuning{model: "llama3"}.writeModel(t, dir)
	hubtest.Serve(t, map[string]string{"test/tiny": dir}) // train fills the cache, which submit reads
	fineTuneThroughFaults(t, "hf://test/tiny", 900)
}

// fineTuneThroughFaults trains a model on two workers. After a third of the steps one is killed, and a new one joins with
// an empty disk. The job needs two workers, because the scheduler would leave out one that does not make it faster.
func fineTuneThroughFaults(t *testing.T, model string, steps int) {
	const batch = 4
	dir := t.TempDir()
	var chats strings.Builder
	for i := range steps * batch {
		fmt.Fprintf(&chats, `{"messages": [{"role": "user", "content": "say %s"}, {"role": "assistant", "content": "%[1]s"}]}`+"\n", strings.Repeat("yes ", 1+i%5))
	}
	hubtest.Write(t, dir, "chats.jsonl", chats.String())
	hubtest.Write(t, dir, "job.yaml", fmt.Sprintf("name: full\ndata: {format: language, train: chats.jsonl, length: 64}\nmodel: {pretrained: %q, mode: full}\n"+
		"epochs: 1\nglobal_batch: %d\nlanes: 2\n", model, batch))
	file := filepath.Join(dir, "job.yaml")
	want := trainFile(t, file, nil, "--workers", "1").WeightsSHA256

	t.Setenv("HF_HUB_OFFLINE", "1") // the namespaces reach no hub
	c := newLab(t)
	c.launch("w1")
	c.launch("w2")
	said := strings.Fields(c.lockstep("submit", file, "--upload", "always", "--set", "workers.min=2", "--set", "workers.max=2"))
	id := said[len(said)-1]
	defer func() { t.Log(c.lockstep("logs", id)) }()
	c.await(id, func() bool { return audittest.Committed(t, c.auditFile("w1")) >= steps/3 })
	c.launch("w3")
	c.kill("w1")
	c.await(id, func() bool { return c.is(id, "succeeded") })

	if audittest.Committed(t, c.auditFile("w3")) == 0 {
		t.Error("the job ended before w3 joined")
	}
	if n := audittest.Repeated(t, audits(t, c.dir), ""); n > 1 {
		t.Errorf("%d steps were repeated, want at most 1", n)
	}
	audittest.ExactlyOnce(t, audits(t, c.dir), "", 1, steps*batch, batch, 2)
	c.kill("w2")
	c.kill("w3")
	out := filepath.Join(dir, "model.safetensors")
	c.lockstep("download", id, "--out", out)
	if got := fmt.Sprintf("%x", sha256.Sum256([]byte(readFile(t, out)))); got != want {
		t.Errorf("downloaded %s, want %s as from train", got, want)
	}
}

// lab is a coordinator and three workers, each in a network namespace with a link of 1 Gbit/s.
type lab struct {
	*cluster
	network *netns.Network
}

// newLab starts the coordinator.
func newLab(t *testing.T) *lab {
	network, err := netns.New(4)
	noError(t, err)
	t.Cleanup(func() { noError(t, network.Close()) })
	c := &lab{&cluster{t: t, dir: t.TempDir(), procs: map[string]*exec.Cmd{}, addresses: []string{network.Hosts[0].Address + ":7400"}}, network}
	t.Cleanup(c.stop)
	limit := func(on netns.Host, device string) {
		if out, err := on.Command(t.Context(), "tc", "qdisc", "add", "dev", device, "root", "tbf", "rate", "1gbit", "burst", "1mb", "latency", "20ms").CombinedOutput(); err != nil {
			t.Fatalf("tc: %v: %s", err, out)
		}
	}
	for _, h := range network.Hosts {
		limit(h, netns.Interface)
		limit(network.Switch, h.Port)
	}
	c.start("c1", "ip", nil, "netns", "exec", network.Hosts[0].Namespace, program("coordinator"),
		"--insecure", "--id", "c1", "--listen", c.addresses[0], "--data-dir", filepath.Join(c.dir, "c1"))
	return c
}

// launch starts w1, w2 or w3.
func (c *lab) launch(id string) {
	h := c.network.Hosts[id[1]-'0']
	args := append([]string{"netns", "exec", h.Namespace, program("worker")}, c.workerArgs(id)...)
	c.start(id, "ip", nil, append(args, "--insecure", "--listen", h.Address+":7400")...)
}

// lockstep runs the command as a user whose machine is on the bridge, and returns its output.
func (c *lab) lockstep(args ...string) string {
	c.t.Helper()
	cmd := c.network.Switch.Command(c.t.Context(), program("lockstep"), append(args, "-c", c.addresses[0])...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("lockstep %s: %v: %s", args[0], err, &stderr)
	}
	return string(out)
}

func (c *lab) is(id, state string) bool {
	return strings.Contains(c.lockstep("jobs", id, "--json"), fmt.Sprintf(`"state":%q`, state))
}

// await waits for a condition while the job has not failed. Only the timeout of the test limits that.
func (c *lab) await(id string, holds func() bool) {
	c.t.Helper()
	for ; !holds(); time.Sleep(200 * time.Millisecond) {
		if c.is(id, "failed") {
			c.t.Fatal("the job has failed")
		}
	}
}
