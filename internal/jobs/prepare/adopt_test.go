package prepare_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// A job may repeat the type of one column, and its data may lack a column that the model ignored.
func TestModelFileAddsColumnTypes(t *testing.T) {
	root, full, short := t.TempDir(), "remark,size,town,kind\n", "size,town,kind\n"
	for i := range 20 {
		row := fmt.Sprintf("%d,%d,%c\n", i*i%7, i%3, 'a'+i%2)
		full, short = full+"r,"+row, short+row
	}
	hubtest.Write(t, root, "full.csv", full)
	hubtest.Write(t, root, "short.csv", short)
	_, first := submit(t, root, "name: job\ndata: {train: full.csv, target: kind, columns: {remark: ignore, town: category}}\nmodel: auto\n")
	trainTo(t, first, 1, "first.safetensors")
	for _, data := range []string{"short.csv", "{train: full.csv, columns: {kind: category}}", "{train: short.csv, target: kind, columns: {size: number}}"} {
		_, next := submit(t, root, "name: job\nmodel: first.safetensors\ndata: "+data+"\n")
		if diff := cmp.Diff(first.Train.Manifest.Fit.Columns, next.Train.Manifest.Fit.Columns); diff != "" {
			t.Errorf("%s: %s", data, diff)
		}
	}
}

// An automatic job continues with the types of its start model, whatever would be inferred now.
func TestStartModelKeepsReviewedTypes(t *testing.T) {
	root, table := t.TempDir(), "note,ticks,kind\n"
	for i := range 24 {
		ticks := map[bool]string{true: "1,3,25", false: fmt.Sprint(1+i%6, ",", 2+i%6+i/12)}[i == 9]
		table += fmt.Sprintf("shop %d,%q,%c\n", 5000+i*i, ticks, 'a'+i*i%5%2)
	}
	hubtest.Write(t, root, "t.csv", table)
	const text = "name: job\ndata: {train: t.csv, target: kind}\nmodel: auto\n"
	for _, settings := range [][]string{{"data.rules=4"}, {"data.columns={note: text, ticks: number}"}} {
		_, first := submit(t, root, text, settings...)
		trainTo(t, first, 1, "first.safetensors")
		_, next := submit(t, root, text, fromFirst)
		if diff := cmp.Diff(first.Train.Manifest.Fit.Columns, next.Train.Manifest.Fit.Columns); diff != "" {
			t.Errorf("%v: %s", settings, diff)
		}
	}
}

// The new rows need not show again that a column has lists.
func TestStartModelKeepsListsOfNumbers(t *testing.T) {
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", "ticks,kind\n"+strings.Repeat("1,a\n2,b\n\"1,2\",a\n3,b\n", 6))
	const text = "name: job\ndata: {train: t.csv, target: kind}\nmodel: auto\n"
	_, first := submit(t, root, text, "data.columns.ticks=list")
	trainTo(t, first, 1, "first.safetensors")
	if _, next := submit(t, root, text, fromFirst); next.Spec.Value("data.columns.ticks") != "list" {
		t.Errorf("the job is\n%s", next.Spec.Canonical())
	}
}

// A low learning rate also holds for a head that has been trained, but not for a new one.
func TestTrainedHeadFollowsTheLearningRate(t *testing.T) {
	const text = "name: job\ndata: {format: csv, train: texts.csv, test: {fraction: 0.25}, target: score, columns: {text: text}}\nmodel: base\nepochs: 1\n"
	const low = "optimizer={adamw: {lr: 1e-9}}"
	root := t.TempDir()
	writeRecords(t, root)
	addBase(t, root, "bert")
	_, first := submit(t, root, text)
	trainTo(t, first, 1, "first.safetensors")
	byDefault := fmt.Sprint(first.Spec.Value("groups"))
	for overrides, keepsFactor := range map[string]bool{fromFirst: true, "model=first.safetensors": true, "seed=1": false} {
		_, next := submit(t, root, text, overrides, low)
		if got := fmt.Sprint(next.Spec.Value("groups")); (got == byDefault) != keepsFactor || !strings.Contains(got, "lr_factor") {
			t.Errorf("%s: groups %s; those of the default rate are %s", overrides, got, byDefault)
		}
	}
}

func TestAModelFileTakesDataWithOnlyNewLabels(t *testing.T) {
	root := t.TempDir()
	writeRecords(t, root)
	addBase(t, root, "bert")
	_, first := submit(t, root, "name: job\ndata: {format: csv, train: texts.csv, test: {fraction: 0.25}, target: yes, columns: {text: text}}\nmodel: {pretrained: base, output: labels}\n")
	trainTo(t, first, 1, "first.safetensors")
	hubtest.Write(t, root, "other.csv", "text,yes\nw4,maybe\nw5,never\n")
	spec, err := job.Decode("job.yaml", []byte("name: job\ndata: {train: other.csv, test: other.csv}\nmodel: first.safetensors\n"), nil)
	noError(t, err)
	next, err := prepare.New(t.Context(), spec, root)
	noError(t, err)
	if diff := cmp.Diff(slices.Concat(first.Train.Manifest.ClassNames(), []string{"maybe", "never"}), next.Train.Manifest.ClassNames()); diff != "" {
		t.Error(diff)
	}
}

// What a job takes from its model counts as named for the field scale, whether it is pinned or completed first.
func TestContinuedJobHasOnePlan(t *testing.T) {
	root, table := t.TempDir(), "size,kind\n"
	for i := range 20 {
		table += fmt.Sprintf("%d,%c\n", i*i%7, 'a'+i%2)
	}
	hubtest.Write(t, root, "rows.csv", table)
	_, first := submit(t, root, "name: job\ndata: {train: rows.csv, target: kind}\nmodel: auto\n")
	trainTo(t, first, 1, "first.safetensors")
	spec, err := job.Decode("job.yaml", []byte("name: job\nmodel: first.safetensors\ndata: rows.csv\nscale: {machines: 8}\n"), nil)
	if err == nil {
		spec, _, err = prepare.Complete(t.Context(), spec, root)
	}
	if err == nil {
		spec, err = prepare.Pin(t.Context(), spec, root, prepare.Downloads{})
	}
	if err != nil {
		t.Fatal(err)
	}
	if len(spec.Scale.Adjust) > 0 {
		t.Errorf("the plan may change %v", spec.Scale.Adjust)
	}
}

func TestContinuedModelKeepsBatchNormOverEachLane(t *testing.T) {
	root := t.TempDir()
	writeRecords(t, root)
	const text = "name: job\ndata: {format: images, train: images, test: {fraction: 0.25}, size: 8}\nmodel: [flatten, batch_norm, dense]\n" +
		"loss: cross_entropy\noptimizer: sgd\nglobal_batch: 4\nlanes: 2\nepochs: 1\n"
	_, first := submit(t, root, text, "workers.records=2")
	trainTo(t, first, 1, "first.safetensors")
	for set, want := range map[string]int{"seed=1": 2, "global_batch=6": 3, "lanes=1": 4, "workers.records=8": 8} {
		_, j := submit(t, root, "name: job\ndata: {train: images}\nmodel: first.safetensors\n", set)
		if got := j.Spec.Workers.Records; got != want || j.Plan.WholeBatch() != "" {
			t.Errorf("%s: workers.records is %d, want %d; over the whole batch: %q", set, got, want, j.Plan.WholeBatch())
		}
	}
}

func TestContinuedModelKeepsItsSampler(t *testing.T) {
	root := t.TempDir()
	hubtest.Write(t, root, "old.csv", "x,y\n"+strings.Repeat("1.5,2.5\n2.5,0.5\n", 10))
	hubtest.Write(t, root, "new.csv", "x,y\n"+strings.Repeat("3.5,2.5\n2.5,0.5\n", 10))
	const table = "schedule: {table: {factors: [1, 0.5], momentum: [0.8, 0.9]}}"
	const text = "name: job\ndata: {format: csv, train: old.csv, test: new.csv, target: y}\nmodel: [dense]\nloss: mse\noptimizer: adam\nglobal_batch: 8\nepochs: 2\n" +
		"shuffle: none\ndrop_last: true\n" + table + "\ngroups: [{match: 0.bias, beta1: 0.5, " + table + "}]\n"
	for _, c := range []struct{ first, next, want string }{
		{"draws=1", "data.train=new.csv", "2 steps, in order true, map[beta1:0.5]"},
		{"draws=2", "data.train=new.csv", "2 steps, in order false, map[beta1:0.5]"},
		{"draws=2", "optimizer=sgd", "1 steps, in order true, map[]"},
	} {
		_, first := submit(t, root, text, c.first)
		trainTo(t, first, 1, "first.safetensors")
		_, j := submit(t, root, "name: job\ndata: {train: old.csv}\nmodel: first.safetensors\n", c.next)
		if got := fmt.Sprintf("%d steps, in order %v, %v", j.StepsPerEpoch(), j.Spec.InOrder, j.Spec.Net.Groups[0].Optimizer); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
