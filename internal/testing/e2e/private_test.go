package e2e

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// With --private-token, a cluster keeps other users out as it does on macOS and Windows. Its coordinators, its workers
// and the commands of its user all find the tokens by themselves.
func TestClusterThatNeedsTokens(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	h := newHomes(t, 0)
	output := h.serve("anna", "Ctrl-C", "up", "--port", "0", "--coordinators", "3", "--workers", "2", "--threads", "1", "--private-token",
		"--page-token", filepath.Join(h.dir, "page-token"))
	cluster := regexp.MustCompile(`--coordinators (\S+)`).FindStringSubmatch(output)[1]

	hubtest.Write(t, h.dir, "table.csv", "x,y\n"+strings.Repeat("1,2\n2,4\n3,6\n", 20))
	hubtest.Write(t, h.dir, "job.yaml", "name: line\ndata: {format: csv, train: table.csv, target: y}\n"+
		"model: [dense: 1]\nloss: mse\noptimizer: {sgd: 0.01}\nglobal_batch: 8\nlanes: 2\nepochs: 2\nworkers: {min: 2}\n")
	h.run("anna", "", "submit", filepath.Join(h.dir, "job.yaml"), "--out", filepath.Join(h.dir, "model.safetensors"), "-c", cluster)
	if nodes := h.run("anna", "", "nodes", "-c", cluster); strings.Contains(nodes, "unreachable") {
		t.Errorf("the nodes do not reach each other directly:\n%s", nodes)
	}

	h.run("ben", "serves only the user who started it", "jobs", "-c", cluster)
}

// A worker that joins with a token opens its port early, and must go on to serve on that same listener. Without garbage
// collection, a listener that it had dropped would keep the port.
func TestJoinedWorkerKeepsItsListener(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	h := newHomes(t, 2)
	output := h.serve("admin", "Ctrl-C", "up", "--listen", h.addresses[0], "--workers", "0")
	join := strings.Fields(regexp.MustCompile(`lockstep (join .*)`).FindStringSubmatch(output)[1])

	h.env = []string{"GOGC=off"}
	h.serve("worker", "this worker is reachable", append(join, "--listen", h.addresses[1], "--threads", "1")...)
}
