package provenance

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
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
	got, err := candidates(root, "csv", shard.Train)
	want := []string{"data/train.csv", "data/loop/train.csv", "a.csv", ".", "data", "slurm-1.out", "data/loop", "data/loop/loop"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if _, err := candidates(root+"2", "csv", shard.Train); err == nil || !strings.Contains(err.Error(), root+"2") {
		t.Errorf("got %v; want an error that names the folder", err)
	}
}

func TestTablesAreTriedBeforePrograms(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{"lockstep": {}, "data/a.csv": {}}); err != nil {
		t.Fatal(err)
	}

	got, err := candidates(dir, "csv", shard.Train)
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

		for _, split := range []shard.Split{shard.Train, shard.Test} {
			got, err := candidates(dir, c.format, split)
			if err != nil || !strings.HasPrefix(got[0], "hub/data/"+string(split)+"-[0-9]*") {
				t.Errorf("%v, %s: got %q, %v", c, split, got, err)
			}
		}
	}
}

// A continued job encodes its records as its start model does, so the search must too.
func TestDataOfContinuedModelAreFound(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	root := t.TempDir()
	for classes, name := range map[int]string{2: "a.csv", 3: "b.csv"} {
		text := "x,kind\n"
		for i := range 40 {
			text += fmt.Sprintf("%d,%s\n", i*classes, []string{"no", "yes", "maybe"}[i%classes])
		}
		hubtest.Write(t, root, name, text)
	}
	prepared := func(overrides ...string) (*prepare.Job, *model.Provenance) {
		spec, err := job.Decode("job.yaml", []byte("name: tiny\ndata: {format: table, train: a.csv, target: kind, columns: {kind: category}}\n"+
			"model: [{dense: 4}, relu, dense]\nloss: cross_entropy\noptimizer: sgd\nepochs: 1\nglobal_batch: 8"), overrides)
		must(err)
		j, err := prepare.New(t.Context(), spec, root)
		must(err)
		p, err := model.ProvenanceOf(j)
		must(err)
		return j, p
	}
	j, p := prepared()
	engine, err := tensor.New(tensor.Config{Threads: 1})
	must(err)
	defer engine.Close()
	trainer, err := nn.NewTrainer(engine, j.Plan, j.Rows(j.Spec.Lanes), j.Spec.Lanes)
	must(err)
	trainer.Init()
	m, err := model.New(model.Parts{Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference, Weights: trainer.ParamTensors(), Provenance: p}, model.Options{Threads: 1})
	must(err)
	defer m.Close()
	var file bytes.Buffer
	must(m.WriteSafetensors(&file))
	hubtest.Write(t, root, "base.safetensors", file.String())

	_, p = prepared("data.train=b.csv", "start.weights=base.safetensors")
	spec, err := Job(job.Reader{}, p, Sources{Root: root, Base: filepath.Join(root, "base.safetensors")})
	must(err)
	j, err = Locate(t.Context(), spec, root, p)
	must(err)
	if got, differences := j.Spec.Data.Train.Path, Compare(j, p, nil); got != "b.csv" || len(differences) > 0 {
		t.Errorf("found %s, with the differences %q; want b.csv", got, differences)
	}
}
