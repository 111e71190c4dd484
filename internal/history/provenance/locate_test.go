package provenance

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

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
