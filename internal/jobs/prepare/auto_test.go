package prepare

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// customers returns a data root with a table of every type of column, and a folder of images.
func customers(t *testing.T) string {
	t.Helper()
	photo, err := os.ReadFile("../../models/pretrained/testdata/photo.png")
	if err != nil {
		t.Fatal(err)
	}
	table, files := "id,age,town,shop,day,note,photo,tags,paid.sum,churn,left\n", fstest.MapFS{}
	for i := range 400 {
		table += fmt.Sprintf("c%d,%s,town%d,shop%d,2024-%02d-%02d,note number %d of many,%s,%s,%d.5,%s,%s\n", i, []string{"31", "", "47", "20.5", "66"}[i%5], i%3, i*7%150,
			1+i%12, 1+i%28, i, map[bool]string{true: "photos/hat/0.png"}[i%100 == 0]+map[bool]string{true: "photos/dress/1.png"}[i%100 == 1],
			[]string{"a|b", "a", "a", "c|a", "b"}[i%5], i*i%97, []string{"0", "1", "0", "0", "1", "0", "?"}[i%7], []string{"no", "yes", "no", "no", "yes", "no", "no"}[i%7])
	}
	for i := range 10 {
		files[fmt.Sprintf("photos/%s/%d.png", []string{"hat", "dress"}[i%2], i)] = &fstest.MapFile{Data: photo}
	}
	files["t.csv"] = &fstest.MapFile{Data: []byte(table)}
	root := t.TempDir()
	if err := os.CopyFS(root, files); err != nil {
		t.Fatal(err)
	}
	return root
}

func autoJob(t *testing.T, root string, overrides ...string) (*Job, error) {
	t.Helper()
	spec, err := job.Decode("job.yaml", []byte("name: auto\ndata: {train: t.csv, target: churn}\n"), overrides)
	if err != nil {
		return nil, err
	}
	return Resolve(t.Context(), spec, root)
}

func TestAutomaticJobs(t *testing.T) {
	root := customers(t)
	models, err := filepath.Abs("../../models/pretrained/testdata")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ set, want []string }{
		{nil, []string{"id: ignore", "shop: id", "categories: [town, tags, left]", "ids: [shop]", "image: [photo]", `numbers: [age, day, paid.sum]`, "text: [note]",
			"stratify: true", `"?"]`, "piecewise_linear", "ensemble_head", "loss: cross_entropy", "- roc_auc", "early_stop"}},
		{[]string{"model=auto", "data.columns={shop: category, age: ignore}", "data.test={fraction: 0.3, stratify: true}", "data.missing=mean", "optimizer.adamw.lr=0.5", "steps=7", "lanes=2"},
			[]string{"categories: [town, shop, tags, left]", "max_categories: 100", "numbers: [day,", "fraction: 0.3", "missing: mean", "lr: 0.5", "steps: 7", "lanes: 2"}},
		{[]string{"optimizer=sgd", "data.inputs={only: [town]}"}, []string{"optimizer: {sgd: {lr: 0.01}}", "inputs: {only: [town]}"}},
		{[]string{"data.target=tags"}, []string{"loss: binary_cross_entropy", "- micro_f1"}},
		{[]string{"data.target=[paid.sum, left, tags]"}, []string{"{from: paid_sum, loss: mse", "{from: left, loss: cross_entropy", "{from: tags, loss: binary_cross_entropy"}},
		{[]string{"data.target=[paid.sum, age]", "loss={quantile: [0.1, 0.9]}"}, []string{"- coverage"}},
		{[]string{"loss=mse"}, []string{"churn: number", "- rmse"}},
		{[]string{"model.auto.image_encoder=" + filepath.Join(models, "resnet"), "model.auto.text_encoder=" + hubtest.Folder(t, "bert")},
			[]string{"from: image, mode: frozen", "from: text, mode: frozen", "tokenizers:", "std: 0.5"}},
		{[]string{"data={train: photos}"}, []string{"format: images", "size: 32", "conv2d", "{muon:", "lr: 0.012", "hold: 0.6", "epochs: 36"}},
		{[]string{"data={train: photos}", "optimizer.adamw.beta1=0.5"}, []string{"{adamw:", "lr: 0.003", "epochs: 60"}},
		{[]string{"data={train: photos}", "schedule=constant"}, []string{"{adamw:", "lr: 0.003", "epochs: 60"}},
		{[]string{"data={train: photos}", "model.auto.image_encoder=" + filepath.Join(models, "resnet")}, []string{"format: images", "mode: frozen"}},
	} {
		j, err := autoJob(t, root, c.set...)
		if err != nil {
			t.Errorf("%v: %v", c.set, err)
			continue
		}
		text := j.Spec.Canonical()
		for _, want := range c.want {
			if !strings.Contains(string(text), want) {
				t.Errorf("%v: no %q in\n%s", c.set, want, text)
			}
		}
		again, err := job.Decode("job.yaml", j.Spec.Commented(map[string]string{"data": "two\nlines", "data.columns.age": "a\nb"}), nil)
		if err != nil || again.Auto != nil || !bytes.Equal(again.Canonical(), text) {
			t.Errorf("%v: the commented job is another than the resolved one: %v", c.set, err)
		}
	}
}

// Local steps refuse the moving average that a table has by default.
func TestAutomaticJobsTakeLocalSteps(t *testing.T) {
	root := customers(t)
	for set, averaged := range map[string]bool{"lanes=4": true, "local_steps=4": false} {
		j, err := autoJob(t, root, "steps=100", set)
		if err != nil {
			t.Fatalf("%s: %v", set, err)
		}
		if j.Spec.Has("optimizer.adamw.ema") != averaged {
			t.Errorf("%s:\n%s", set, j.Spec.Canonical())
		}
	}
}

func TestAutomaticJobsWarnOfLeaks(t *testing.T) {
	j, err := autoJob(t, customers(t))
	if err != nil {
		t.Fatal(err)
	}
	if notes := strings.Join(j.Notes(), "\n"); !strings.Contains(notes, "warning: data.columns.left: ") || len(j.Train.Manifest.Fit.Classes) != 2 {
		t.Errorf("classes %q, notes:\n%s", j.Train.Manifest.Fit.Classes, notes)
	}
}

// Five rows have 7 labels, 4 of them a and 2 b. F1 is 2*4/(5+7) for a, 2*6/(10+7) with b, and 2*7/(15+7) with c.
func TestBaselineOfLabels(t *testing.T) {
	j, err := autoJob(t, customers(t), "data.target=tags", "data.test=t.csv", "data.validation=t.csv")
	if err != nil {
		t.Fatal(err)
	}
	if b := j.Baselines(); len(b) != 1 || b[0].Answer != "a|b" || math.Abs(b[0].Value-12.0/17) > 1e-12 {
		t.Errorf("baselines %v, want a|b with 12/17", b)
	}
}

func TestAutomaticJobsThatAreRefused(t *testing.T) {
	root := customers(t)
	for set, want := range map[string]string{
		"data.target=chrun":        `did you mean "churn"`,
		"data.target=note":         `"note" cannot be predicted`,
		"data.target=null":         `"target" is missing`,
		"model.auto.text_encodr=x": `did you mean "text_encoder"`,
		"data.columns.note=ignore model.auto.text_encoder=x": "no text column",
		"loss=contrastive":                  "no default model",
		"loss={quantile: [0.9, 0.1]}":       "ascending",
		"data={format: text, train: t.csv}": `"model" is missing`,
	} {
		if _, err := autoJob(t, root, strings.SplitN(set, " ", strings.Count(set, "="))...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", set, err, want)
		}
	}
}

func TestAutomaticJobsReadTimesAndIgnoreRowNumbers(t *testing.T) {
	table := "rownames,start,duration,weight,churn\n"
	for i := range 200 {
		table += fmt.Sprintf("%d,%02d:%02d,%d:%02d:%02d,%d kg,%d.5\n", 1+i+i/4, 8+i*5%14, i*7%60, i%2, i*11%60, i*13%60, i*i%97, i)
	}
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", table)
	for set, want := range map[string]string{
		"epochs=1":                     "[start h:mm duration h:mm weight kg]",
		"data.columns.duration=number": "[start h:mm duration h:mm weight kg]",
		"data.columns.rownames=number": "[rownames  start h:mm duration h:mm weight kg]",
		"data.inputs={x: [rownames]}":  "[rownames ]",
	} {
		j, err := autoJob(t, root, set)
		if err != nil {
			t.Fatalf("%s: %v", set, err)
		}
		var got []string
		for _, c := range j.Train.Manifest.Fit.Columns {
			if got = append(got, c.Name, c.Unit); c.Type != "number" || c.Indicator {
				t.Errorf("%s: %s is a %s, with missing values: %v", set, c.Name, c.Type, c.Indicator)
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: the inputs are %v, want %s", set, got, want)
		}
	}
}

// Each remedy is tried.
func TestRemediesForNamesAndTargets(t *testing.T) {
	table := "Sepal.Length [cm],x,\"per 100,000\",churn\n"
	for i := range 60 {
		table += fmt.Sprintf("%d,%d,%d,2024-01-%02d\n", i*i%17, i*i%13, i*i%29, 1+i%3)
	}
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", table)
	for given, remedy := range map[string][2]string{
		"data.target=churn":              {"use `--set data.columns.churn=category`", "data.columns.churn=category"},
		`data.target=["per 100", "000"]`: {`--set 'data.target="per 100,000"'`, `data.target="per 100,000"`},
	} {
		if _, err := autoJob(t, root, given); err == nil || !strings.Contains(err.Error(), remedy[0]) {
			t.Errorf("%s: %v, want %s", given, err, remedy[0])
		}
		j, err := autoJob(t, root, given, remedy[1], "data.columns.Sepal.Length [cm]=ignore")
		if err != nil || j.Table.Columns[0].Type != "ignore" {
			t.Errorf("%s: %v", remedy[1], err)
		}
	}
}

// A job file of an older version keeps the classes, and so the split, that it had before units were read.
func TestTargetWithAUnit(t *testing.T) {
	table := "x,churn\n"
	for i := range 400 {
		table += fmt.Sprintf("%d,%d kg\n", i*i%17, 100+i*7%120)
	}
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", table)
	for set, classes := range map[string]int{"model.auto.one_line=false": 120, "epochs=1": 0, "data.columns.churn=number": 0, "loss=mae": 0} {
		j, err := autoJob(t, root, set)
		if err != nil {
			t.Fatalf("%s: %v", set, err)
		}
		warned := strings.Contains(strings.Join(j.Notes(), "\n"), "use `--set data.columns.churn=number`")
		if got := len(j.Train.Manifest.Fit.Classes); got != classes || warned != (classes > 0) || j.Spec.Has("data.test.stratify") != (classes > 0) {
			t.Errorf("%s: %d classes, want %d; notes %q", set, got, classes, j.Notes())
		}
	}
	spec, err := job.Decode("job.yaml", []byte("name: auto\ndata: {train: t.csv, target: churn}\n"), nil)
	if err != nil {
		t.Fatal(err)
	}
	spec.Auto.OneLine = true
	if _, table, err := Complete(t.Context(), spec, root); err != nil || table.Column("churn").Type != "number" {
		t.Errorf("the one-line command reads %+v, %v", table, err)
	}
}

func TestTargetOfOneOrBlank(t *testing.T) {
	table := "x,churn\n"
	for i := range 90 {
		table += fmt.Sprintf("%s,%s\n", strings.TrimPrefix(fmt.Sprint(i*i%37), "0"), []string{"1", "", ""}[i%3])
	}
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", table)
	const remedy = "data.missing_words=[]"
	if _, err := autoJob(t, root); err == nil || !strings.Contains(err.Error(), remedy) {
		t.Errorf("error %v, want %s", err, remedy)
	}
	j, err := autoJob(t, root, remedy)
	if err != nil {
		t.Fatal(err)
	}
	if fit := j.Train.Manifest.Fit; !slices.Equal(fit.Classes, []string{"", "1"}) || fit.Columns[0].Type != "number" {
		t.Errorf("classes %q, inputs %+v", fit.Classes, fit.Columns)
	}
}

func TestVectorsAreAnInputOfTheirOwn(t *testing.T) {
	table := ""
	for i := range 50 {
		table += fmt.Sprintf(`{"embedding": [%d.5, %d, 0.25], "age": %d, "churn": %d}`+"\n", i%7, i%3, 20+i*i%31, i%2)
	}
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "t.csv"), []byte(table), 0o644); err != nil {
		t.Fatal(err)
	}
	j, err := autoJob(t, root)
	if err != nil {
		t.Fatal(err)
	}
	if got := j.Train.Manifest.Input.Features; len(got) != 2 || got[1].Name != "vectors" || !slices.Equal(got[1].Shape, []int{3}) {
		t.Errorf("the inputs are %+v", got)
	}
}
