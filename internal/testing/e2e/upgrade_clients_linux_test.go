package e2e

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// At every stage of an upgrade, a resolved job of the previous release keeps its hash, whichever client submits it. A new
// job needs upgraded machines, and then gives the model that the new client trains alone.
func TestRollingUpgradeServesBothClients(t *testing.T) {
	tier.From(t, tier.All)
	previous, current := previousProgram(t), program("lockstep")
	oldClient, newClient := newTableClient(t, previous, oneLineJob), newTableClient(t, current, oneLineJob)
	u := newUpgrade(t, previous)
	at := "--coordinators=" + strings.Join(u.addresses, ",")

	submitOldJob := func(t *testing.T) {
		for _, c := range []*tableClient{newClient, oldClient} {
			c.wantHash(t, filepath.Join(oldClient.dir, "resolved.yaml"), at, oldClient.hash)
		}
	}
	t.Run("old cluster", func(t *testing.T) {
		submitOldJob(t)
		if out, err := newClient.command(t, "submit "+oneLineJob, at).CombinedOutput(); err == nil || !strings.Contains(string(out), "pgrade") {
			t.Errorf("a new job is not refused with the advice to upgrade: %v\n%s", err, out)
		}
	})

	u.restart(current, "c1", "c2", "c3")
	t.Run("old workers", submitOldJob)

	u.restart(current, "w1", "w2", "w3")
	t.Run("new cluster", func(t *testing.T) {
		submitOldJob(t)
		newClient.wantHash(t, oneLineJob, at, newClient.hash)
		newClient.wantHash(t, "resolved.yaml", at, newClient.hash)
		oldClient.modelHash(t, "submit "+oneLineJob, at) // The cluster gives this job today's defaults.
		for _, command := range []string{"nodes", "jobs", "jobs t-1", "logs t-1", "cluster backup backup", "download t-1 --out new.safetensors"} {
			oldClient.run(t, command, at)
		}
		oldClient.run(t, "predict new.safetensors --records t.csv") // the new client submitted that job
	})
}

const oneLineJob = "t.csv --target y"

// tableClient runs a program in a folder with the table of oneLineJob, and with that job resolved.
type tableClient struct {
	program, dir string
	job          string // the arguments that describe the job
	hash         string // of its local training
}

func newTableClient(t *testing.T, program, job string) *tableClient {
	c := &tableClient{program: program, dir: t.TempDir(), job: job}
	table := "x,shop,y\n"
	for i := range 60 {
		table += fmt.Sprintf("%d,%c,%d\n", i*7%23, 'a'+i%3, i*7%23*2+i%3*10+i%5)
	}
	noError(t, os.WriteFile(filepath.Join(c.dir, "t.csv"), []byte(table), 0o644))
	noError(t, os.WriteFile(filepath.Join(c.dir, "resolved.yaml"), c.run(t, "validate "+job, "--resolved"), 0o644))

	c.hash = c.modelHash(t, "train "+job, "--workers=1", "--threads=1")
	return c
}

func (c *tableClient) wantHash(t *testing.T, job, at, want string) {
	t.Helper()
	if got := c.modelHash(t, "submit "+job, at); got != want {
		t.Errorf("%s submit %s gives %s, but train gives %s", c.program, job, got, want)
	}
}

func (c *tableClient) modelHash(t *testing.T, command string, args ...string) string {
	t.Helper()
	model := filepath.Join(t.TempDir(), "model.safetensors")
	c.run(t, command, append(args, "--out", model)...)
	return fmt.Sprintf("%x", sha256.Sum256([]byte(readFile(t, model))))
}

func (c *tableClient) command(t *testing.T, command string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext((&cluster{t: t}).context(), c.program, append(strings.Fields(command), args...)...)
	cmd.Dir = c.dir
	return cmd
}

func (c *tableClient) run(t *testing.T, command string, args ...string) []byte {
	t.Helper()
	cmd := c.command(t, command, args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr

	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd, err, out, &stderr)
	}
	return out
}
