package e2e

import (
	"crypto/sha256"
	"encoding/hex"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A backup with models is all that a new cluster needs to deliver them.
func TestBackupWithModels(t *testing.T) {
	old, fresh := newCluster(t, 1, 1), newCluster(t, 1, 0)
	job := old.finish(old.submit(jobFile, "steps=2", "data.test.take=64"))
	old.kill("w1")
	file := filepath.Join(t.TempDir(), "backup")
	for _, args := range [][]string{
		{"backup", file, "--models", "-c", old.addresses[0]},
		{"restore", file, "-c", fresh.addresses[0]},
		{"restore", file, "-c", fresh.addresses[0]}, // as after an interruption
	} {
		out, err := exec.CommandContext(old.context(), program("lockstep"), append([]string{"cluster"}, args...)...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "1 model") {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	h := sha256.New()
	if err := fresh.client.Download(fresh.context(), job.GetId(), h); err != nil || hex.EncodeToString(h.Sum(nil)) != job.GetWeightsSha256() {
		t.Errorf("downloaded %x, want %s: %v", h.Sum(nil), job.GetWeightsSha256(), err)
	}
}
