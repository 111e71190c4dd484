package prepare

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// continued is a job on t.csv whose inputs and target are CONTENT.
const continued = `name: continued
data: {format: csv, train: t.csv, target: kind, columns: {kind: category, CONTENT}, length: 3}
model: MODEL
loss: cross_entropy
optimizer: sgd
epochs: 1
global_batch: 2
lanes: 1
`

func continuedJob(t *testing.T, columns, model string, overrides ...string) *job.Spec {
	t.Helper()
	text := strings.NewReplacer("CONTENT", columns, "MODEL", model).Replace(continued)
	spec, err := job.Decode("job.yaml", []byte(text), overrides)
	if err != nil {
		t.Fatal(err)
	}
	return spec
}

// firstWeights returns the tensors that a job begins with.
func firstWeights(t *testing.T, j *Job) map[string]nn.Tensor {
	t.Helper()
	engine, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	tr, err := nn.NewTrainer(engine, j.Plan, 2, 1)
	if err != nil {
		t.Fatal(err)
	}
	tr.Init()
	all := map[string]nn.Tensor{}
	for _, p := range tr.ParamTensors() {
		p.F32 = slices.Clone(p.F32)
		all[p.Name] = p
	}
	return all
}

// save writes the model that a job begins with to old.safetensors.
func save(t *testing.T, root string, j *Job) map[string]nn.Tensor {
	t.Helper()
	input, err := json.Marshal(j.Train.Manifest.Input)
	if err != nil {
		t.Fatal(err)
	}
	fit, err := json.Marshal(j.Train.Manifest.Fit)
	if err != nil {
		t.Fatal(err)
	}
	weights := firstWeights(t, j)
	var tensors []safetensors.Tensor
	for _, w := range j.Plan.Tensors() {
		tensors = append(tensors, safetensors.Tensor{Name: w.Name, Shape: w.Shape, F32: weights[w.Name].F32})
	}
	f, err := os.Create(filepath.Join(root, "old.safetensors"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := safetensors.Write(f, tensors, map[string]string{shard.MetaInput: string(input), shard.MetaFit: string(fit)}); err != nil {
		t.Fatal(err)
	}
	return weights
}

func writeTable(t *testing.T, root, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(root, "t.csv"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func row(x nn.Tensor, i int) []float32 {
	n := len(x.F32) / x.Shape[0]
	return x.F32[i*n:][:n]
}

// New texts number words by other frequencies, and have other words and classes. The old
// ones keep their numbers, and new ones begin where the network is least surprised.
func TestContinueTexts(t *testing.T) {
	root := t.TempDir()
	writeTable(t, root, "text,kind\ngood good film,yes\nbad film,no\n")
	made, err := New(t.Context(), continuedJob(t, "text: text", "[{embedding: 2}, flatten, {dense: 2}]"), root)
	if err != nil {
		t.Fatal(err)
	}
	old := save(t, root, made)
	writeTable(t, root, "text,kind\nbad bad plot,no\ngood plot plot,yes\nfilm,perhaps\n")
	j, err := New(t.Context(), continuedJob(t, "text: text", "[{embedding: 2}, flatten, {dense: 3}]", "start.weights=old.safetensors"), root)
	if err != nil {
		t.Fatal(err)
	}
	fit := j.Train.Manifest.Fit
	if diff := cmp.Diff(append(slices.Clone(made.Train.Manifest.Fit.Vocabulary), "plot"), fit.Vocabulary); diff != "" {
		t.Errorf("vocabulary (-want +got)\n%s", diff)
	}
	if diff := cmp.Diff([]string{"no", "yes", "perhaps"}, fit.Classes); diff != "" {
		t.Errorf("classes (-want +got)\n%s", diff)
	}
	now := firstWeights(t, j)
	table := append(slices.Clone(old["0.weight"].F32), row(old["0.weight"], 1)...) // "plot" is unknown at first
	if !slices.Equal(now["0.weight"].F32, table) {
		t.Errorf("the embedding begins with %v, want %v", now["0.weight"].F32, table)
	}
	for i := range 2 {
		if !slices.Equal(row(now["2.weight"], i), row(old["2.weight"], i)) {
			t.Errorf("class %d begins with %v, want %v", i, row(now["2.weight"], i), row(old["2.weight"], i))
		}
	}
	if lines := strings.Join(j.Start.Lines(), "\n"); j.Start.NewInputs != 1 || !strings.Contains(lines, "mean of the others: perhaps") {
		t.Errorf("the report says %s", lines)
	}
	again, err := Fit(continuedJob(t, "text: text", "[{embedding: 2}, flatten, {dense: 3}]", "start.weights=old.safetensors"), root, dataset.Manifests{Train: j.Train.Manifest})
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(now, firstWeights(t, again)); diff != "" {
		t.Errorf("a worker begins with other weights (-coordinator +worker)\n%s", diff)
	}
}

// Numbers keep their scale, columns their order, and a new category has no effect at first.
func TestContinueTables(t *testing.T) {
	root := t.TempDir()
	columns, model := "town: category", "[{dense: 4}, relu, {dense: 2}]"
	writeTable(t, root, "size,town,kind\n10,Ulm,a\n20,Bonn,b\n30,Ulm,b\n")
	made, err := New(t.Context(), continuedJob(t, columns, model), root)
	if err != nil {
		t.Fatal(err)
	}
	old := save(t, root, made)
	writeTable(t, root, "kind,town,size\nb,Aachen,1000\na,Ulm,2000\n")
	j, err := New(t.Context(), continuedJob(t, columns, model, "start.weights=old.safetensors"), root)
	if err != nil {
		t.Fatal(err)
	}
	size, before := j.Train.Manifest.Fit.Columns[0], made.Train.Manifest.Fit.Columns[0]
	if size.Name != "size" || size.Shift != before.Shift || size.Scale != before.Scale {
		t.Errorf("the first input is %+v, want the scale of %+v", size, before)
	}
	now := firstWeights(t, j)["0.weight"]
	for i := range 4 { // size, Bonn, Ulm, Aachen
		if want := append(slices.Clone(row(old["0.weight"], i)), 0); !slices.Equal(row(now, i), want) {
			t.Errorf("row %d begins with %v, want %v", i, row(now, i), want)
		}
	}
}

// Programs spell booleans and whole numbers differently, which makes no new category or class.
func TestContinueWithOtherSpellings(t *testing.T) {
	root := t.TempDir()
	columns, model := "town: category", "[{dense: 4}, relu, dense]"
	writeTable(t, root, "town,kind\n-1,false\nUlm,true\nBonn,true\n")
	made, err := New(t.Context(), continuedJob(t, columns, model), root)
	if err != nil {
		t.Fatal(err)
	}
	save(t, root, made)
	writeTable(t, root, "town,kind\n-1.0,False\nUlm,True\nUlm.,True\n")
	j, err := New(t.Context(), continuedJob(t, columns, model, "start.weights=old.safetensors"), root)
	if err != nil {
		t.Fatal(err)
	}
	fit := j.Train.Manifest.Fit
	if want := []string{"false", "true"}; !slices.Equal(fit.Classes, want) {
		t.Errorf("classes %q, want %q", fit.Classes, want)
	}
	if got, want := fit.Columns[0].Categories, []string{"-1", "Bonn", "Ulm", "Ulm."}; !slices.Equal(got, want) {
		t.Errorf("categories %q, want %q", got, want)
	}
}

// What cannot go on is refused with a remedy; a new head goes by the new data alone.
func TestContinueRefuses(t *testing.T) {
	for _, c := range []struct{ name, table, columns, override, want string }{
		{"another column", "height,town,kind\n1,Ulm,a\n2,Ulm,b\n", "town: category", "", "the start weights were trained on the input columns size (number), town (category), but the data has height (number)"},
		{"too few outputs", "size,town,kind\n1,Ulm,b\n2,Ulm,c\n", "town: category", "", "old.safetensors has 2 classes, which the new model keeps; the data add c; give the last layer 3 outputs"},
		{"the outputs of the old model", "size,town,kind\n1,Ulm,b\n2,Ulm,c\n3,Ulm,d\n", "town: category", "", "the data add c, d; give the last layer 4 outputs"},
		{"another head", "size,town,kind\n1,Ulm,b\n2,Ulm,c\n", "town: category", `start.skip=2\..*`, ""},
		{"another positive class", "size,town,kind\n1,Ulm,a\n2,Ulm,b\n", "town: category", "data.positive=a", `the start weights were trained with "b" as the positive class`},
	} {
		root := t.TempDir()
		writeTable(t, root, "size,town,kind\n10,Ulm,a\n20,Bonn,b\n")
		made, err := New(t.Context(), continuedJob(t, c.columns, "[{dense: 4}, relu, {dense: 2}]"), root)
		if err != nil {
			t.Fatal(err)
		}
		save(t, root, made)
		writeTable(t, root, c.table)
		overrides := []string{"start.weights=old.safetensors"}
		if c.override != "" {
			overrides = append(overrides, c.override)
		}
		j, err := New(t.Context(), continuedJob(t, c.columns, "[{dense: 4}, relu, {dense: 2}]", overrides...), root)
		switch {
		case c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%s: error %v, want %q", c.name, err, c.want)
		case c.want == "" && err != nil:
			t.Errorf("%s: %v", c.name, err)
		case c.want == "" && !slices.Equal(j.Train.Manifest.Fit.Classes, []string{"b", "c"}):
			t.Errorf("%s: classes %v", c.name, j.Train.Manifest.Fit.Classes)
		}
	}
}

// A file whose metadata are damaged or made up is refused or ignored, and quickly.
func TestContinueDamaged(t *testing.T) {
	numbers := `{"name":"size","type":"number","scale":2}`
	for _, c := range []struct{ input, fit, want string }{
		{`{`, `{}`, "old.safetensors: the model file is damaged"},
		{`{}`, `{}`, ""},
		{`{"shape":[]}`, `{"classes":["a"]}`, ""},
		{`{"shape":[0]}`, `{"classes":["a","a","b"]}`, "old.safetensors has 3 classes, which the new model keeps; give the last layer 3 outputs"},
		{`{"shape":[-5],"tokens":-1,"target":{"kind":"class","classes":-3}}`, `{"vocabulary":["x"]}`, ""},
		{`{"shape":[3]}`, `{"columns":[{"name":"size","type":"number"}]}`, `column "size" the invalid scale 0`},
		{`{"shape":[1000000000000,1000000000],"target":{"classes":1000000000000}}`, `{"columns":[` + numbers + `]}`, "the start weights were trained on the input columns size (number), but"},
		{`{"shape":[3],"tokens":5,"target":{"shape":[7]}}`, `{"columns":[` + numbers + `,{"name":"town","type":"category","categories":["Ulm","Ulm",""]}],"vocabulary":[]}`, ""},
	} {
		root := t.TempDir()
		writeTable(t, root, "size,town,kind\n10,Ulm,a\n20,Bonn,b\n")
		f, err := os.Create(filepath.Join(root, "old.safetensors"))
		if err != nil {
			t.Fatal(err)
		}
		tensors := []safetensors.Tensor{{Name: "0.weight", Shape: []int{4, 3}, F32: make([]float32, 12)}, {Name: "2.bias", Shape: []int{2}, F32: make([]float32, 2)}}
		if err := errors.Join(safetensors.Write(f, tensors, map[string]string{shard.MetaInput: c.input, shard.MetaFit: c.fit}), f.Close()); err != nil {
			t.Fatal(err)
		}
		j, err := New(t.Context(), continuedJob(t, "town: category", "[{dense: 4}, relu, {dense: 2}]", "start.weights=old.safetensors"), root)
		if j == nil && err == nil || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s %s: error %v, want %q", c.input, c.fit, err, c.want)
		}
	}
}
