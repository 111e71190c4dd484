package inventory

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestCandidatesFollowLinks(t *testing.T) {
	dir := t.TempDir()
	files := fstest.MapFS{"disk/train.csv": {}, "root/a.csv": {}, "root/slurm-1.out": {}, "root/.git/train.csv": {}}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	root := filepath.Join(dir, "root")
	for link, target := range map[string]string{"root/data": "disk", "disk/loop": "disk", "root/broken": "nothing"} {
		tier.Symlink(t, filepath.Join(dir, target), filepath.Join(dir, link))
	}
	got, err := Candidates(t.Context(), root, "csv", Train)
	want := []string{"data/train.csv", "data/loop/train.csv", "a.csv", ".", "data", "slurm-1.out", "data/loop", "data/loop/loop"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if _, err := Candidates(t.Context(), root+"2", "csv", Train); err == nil || !strings.Contains(err.Error(), root+"2") {
		t.Errorf("got %v; want an error that names the folder", err)
	}
}

func TestTablesAreTriedBeforePrograms(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{"lockstep": {}, "data/a.csv": {}}); err != nil {
		t.Fatal(err)
	}

	got, err := Candidates(t.Context(), dir, "csv", Train)
	if err != nil || got[0] != "data/a.csv" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestSplitsInPartsAreTriedFirst(t *testing.T) {
	for _, c := range []struct{ format, ext string }{{"images", ".parquet"}, {"images", ".tar"}, {"csv", ".parquet"}} {
		dir, files := t.TempDir(), fstest.MapFS{}
		for _, stem := range []string{"train-00000", "train-00001", "test-00000", "test-00001"} {
			files["hub/data/"+stem+"-of-00002"+c.ext] = &fstest.MapFile{}
		}
		if err := os.CopyFS(dir, files); err != nil {
			t.Fatal(err)
		}

		for _, split := range []string{Train, Test} {
			got, err := Candidates(t.Context(), dir, c.format, split)
			if err != nil || !strings.HasPrefix(got[0], "hub/data/"+split+"-[0-9]*") {
				t.Errorf("%v, %s: got %q, %v", c, split, got, err)
			}
		}
	}
}
