package cli

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// Training does not start without a worker, or if the model cannot be written.
func TestTrainChecksFirst(t *testing.T) {
	dir, job, _ := untrained(t)
	for out, want := range map[string]string{dir: "it is a folder", filepath.Join(dir, "new") + "/": "it is a folder", filepath.Join(job, "m"): syscall.ENOTDIR.Error()} {
		_, err := typed(t, "train", job, "--out", out)
		if !usererr.IsUsage(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("--out %s: %v, want a usage error with %q", out, err, want)
		}
	}
	for _, workers := range []string{"0", "-1"} {
		if _, err := typed(t, "train", job, "--workers", workers); err == nil || !strings.Contains(err.Error(), "at least one") {
			t.Errorf("%s workers: %v", workers, err)
		}
	}
	before, _ := os.ReadDir(dir)
	if err := outfile.Check(filepath.Join(dir, "new")); err != nil {
		t.Error(err)
	}
	if after, _ := os.ReadDir(dir); len(after) != len(before) {
		t.Errorf("checkOut left %v", after)
	}
}

// If the output is a link, its target is replaced. The link must stay: /dev/stdout is one too.
func TestOutIsALink(t *testing.T) {
	_, job, model := untrained(t)
	file, link := filepath.Join(t.TempDir(), "net.onnx"), filepath.Join(t.TempDir(), "link")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	tier.Symlink(t, file, link)
	if _, err := typed(t, "export", model, "--job", job, "--onnx", link); err != nil {
		t.Fatal(err)
	}
	if to, err := os.Readlink(link); err != nil || to != file {
		t.Errorf("the link points to %q, %v", to, err)
	}
	if info, err := os.Stat(file); err != nil || info.Size() == 0 {
		t.Errorf("the file is unchanged, %v", err)
	}
}

func TestImportToAFolder(t *testing.T) {
	_, job, model := untrained(t)
	file := filepath.Join(t.TempDir(), "net.onnx")
	if _, err := typed(t, "export", model, "--job", job, "--onnx", file); err != nil {
		t.Fatal(err)
	}
	if _, err := typed(t, "import", file, "--out", t.TempDir()+"/"); !usererr.IsUsage(err) || !strings.Contains(err.Error(), "is a folder") {
		t.Errorf("error %v", err)
	}
}
