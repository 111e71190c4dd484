package provenance

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func TestCandidatesFollowLinks(t *testing.T) {
	dir := t.TempDir()
	files := fstest.MapFS{"disk/train.csv": {}, "root/a.csv": {}, "root/slurm-1.out": {}, "root/.git/train.csv": {}}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	root := filepath.Join(dir, "root")
	for link, target := range map[string]string{"root/data": "disk", "disk/loop": "disk", "root/broken": "nothing"} {
		if err := os.Symlink(filepath.Join(dir, target), filepath.Join(dir, link)); err != nil {
			t.Skip(err)
		}
	}
	got, err := candidates(root, "csv", shard.Train)
	want := []string{"data/train.csv", "data/loop/train.csv", "a.csv", ".", "data", "slurm-1.out", "data/loop", "data/loop/loop"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if _, err := candidates(root+"2", "csv", shard.Train); err == nil || !strings.Contains(err.Error(), root+"2") {
		t.Errorf("got %v; want an error that names the folder", err)
	}
}
