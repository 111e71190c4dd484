package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// startUnreachable starts a worker that advertises a closed port.
func (c *cluster) startUnreachable(id, closed string) {
	c.start(id, program("worker"), nil, append(c.workerArgs(id), "--advertise", closed)...)
}

// One of three workers accepts no connections. The first ring trains the job.
func TestUnreachableWorkerTrains(t *testing.T) {
	tier.From(t, tier.CI)
	const length = "steps=4"
	want := train(t, nil, "--workers", "1", "--set", length).WeightsSHA256
	c := newCluster(t, 1, 2)
	c.startUnreachable("w3", freeAddresses(t, 1)[0])
	c.awaitWorkers(3)
	if job := c.finish(c.submit(jobFile, length, "workers.min=3")); job.GetWeightsSha256() != want || job.GetGeneration() != 1 {
		t.Errorf("weights %s in generation %d, want %s in the first", job.GetWeightsSha256(), job.GetGeneration(), want)
	}
	for _, shown := range []struct{ text, want string }{
		{lockstep(t, "nodes", "-c", c.addresses[0]), "alive, unreachable"},
		{lockstep(t, "nodes", "-c", c.addresses[0], "--json"), `"unreachable":"dial tcp`},
		{readFile(t, filepath.Join(c.dir, "w3.log")), "this worker is unreachable"},
	} {
		if strings.Count(shown.text, shown.want) != 1 {
			t.Errorf("want %q once in:\n%s", shown.want, shown.text)
		}
	}
}

// All links of the ring are relayed, with TLS. A worker is killed, and then the coordinator that relays.
func TestOneHashThroughTheRelay(t *testing.T) {
	tier.From(t, tier.All)
	const length = "steps=60"
	want := train(t, nil, "--workers", "1", "--set", length).WeightsSHA256
	at := freeAddresses(t, 4)
	c := tlsCluster{cluster: &cluster{t: t, dir: t.TempDir(), addresses: at[:3], procs: map[string]*exec.Cmd{}}, certs: t.TempDir()}
	t.Cleanup(c.stop)
	lockstep(t, "certs", "--dir", c.certs, "c1", "c2", "c3", "w1", "w2", "w3")
	for i := range 3 {
		c.use(c.certs, fmt.Sprint("c", i+1))
		c.startCoordinator(i + 1)
		c.use(c.certs, fmt.Sprint("w", i+1))
		c.startUnreachable(fmt.Sprint("w", i+1), at[3])
	}
	var err error
	c.client, err = client.New(client.Config{Coordinators: c.addresses, Security: secure.Files(c.certs, "c1"), Patience: patience})
	noError(t, err)
	c.awaitWorkers(3)
	id := c.submit(jobFile, length, "workers.min=2")
	leader := c.leader()
	c.reach("w1", 10)
	c.kill("w1")
	c.reach("w2", 25)
	c.kill(leader)
	if job := c.finish(id); job.GetWeightsSha256() != want || job.GetGeneration() < 2 {
		t.Errorf("weights %s in generation %d, want %s after the losses", job.GetWeightsSha256(), job.GetGeneration(), want)
	}
}
