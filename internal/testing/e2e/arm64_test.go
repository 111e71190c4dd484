package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// TestOneHashWithARM64 trains on an emulated arm64 worker, on one of this machine, and on both
// together.
func TestOneHashWithARM64(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	if runtime.GOARCH == "arm64" {
		t.Skip("compares arm64 with another processor")
	}
	emulator := tier.Program(t, "qemu-aarch64", "Debian: qemu-user")
	worker := filepath.Join(t.TempDir(), "worker")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", worker, "github.com/lockstep-ml/lockstep/cmd/worker")
	build.Env = append(os.Environ(), "GOOS=linux", "GOARCH=arm64", "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	hashes := map[string]string{}
	for name, kinds := range map[string][]string{"arm64": {"arm64"}, "native": {"native"}, "both": {"arm64", "native"}} {
		c := newCluster(t, 1, 0)
		for _, kind := range kinds {
			if kind == "native" {
				c.startWorker(kind)
			} else {
				c.start(kind, emulator, nil, append([]string{worker}, c.workerArgs(kind)...)...)
			}
		}
		job := c.finish(c.submit(jobFile, "steps=10", "workers.min="+map[int]string{1: "1", 2: "2"}[len(kinds)]))
		for _, kind := range kinds {
			if n := audittest.Committed(t, c.auditFile(kind)); n != 10 {
				t.Errorf("%s: the %s worker did %d steps, want 10", name, kind, n)
			}
		}
		hashes[name] = job.GetWeightsSha256()
	}
	if hashes["arm64"] != hashes["native"] || hashes["both"] != hashes["native"] {
		t.Errorf("weights differ: %v", hashes)
	}
}
