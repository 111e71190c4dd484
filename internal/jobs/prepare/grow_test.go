package prepare_test

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// writeShops writes a table whose columns have more values with each stage, from 1 on.
func writeShops(t *testing.T, root, name string, stage int) {
	r, lines := rand.New(rand.NewPCG(1, 2)), []string{"area,shop,store,owner,day,tags,note,y"}
	for i := range 200 {
		area, shop := 100*float64(stage)*r.Float64(), r.IntN(3*stage)
		day := time.Date(2020, 1, 1+r.IntN(200*stage), r.IntN(stage), 0, 0, 0, time.UTC)
		gap := fmt.Sprintf("%.1f", area)
		if stage > 1 && i%9 == 0 {
			gap = ""
		}
		lines = append(lines, fmt.Sprintf("%s,s%d,%d,%d,%s,a|t%d,about w%c,%.1f", gap, shop, 4000017+r.IntN(3*stage), r.IntN(2*stage),
			day.Format(time.DateTime), r.IntN(2*stage), 'a'+r.IntN(3*stage), area+float64(60*(shop%2))))
	}
	hubtest.Write(t, root, name, strings.Join(lines, "\n"))
}

const (
	shopTypes = "columns: {store: id, owner: id, shop: category, day: date, tags: list, note: text}"
	autoShops = "name: shops\ndata: {train: 1.csv, target: y, " + shopTypes + "}\n"
)

func valuesFor(t *testing.T, root, name string, records ...any) (values []float64) {
	t.Helper()
	m, err := model.Open(filepath.Join(root, name), model.Options{Threads: 1})
	noError(t, err)
	defer m.Close()

	all, err := m.Predict(records...)
	noError(t, err)
	for _, p := range all {
		values = append(values, p.Values...)
	}
	return values
}

func shopWith(column string, value any) map[string]any {
	row := map[string]any{"area": 50, "shop": "s0", "store": 4000017, "owner": 0, "day": "2020-03-03 09:00", "tags": "a", "note": "about wa"}
	row[column] = value
	return row
}

func TestGrownModelStartsAsTheOldOneAndLearnsNewValues(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	writeShops(t, root, "1.csv", 1)
	_, first := submit(t, root, autoShops)
	trainTo(t, first, 10, "1.safetensors")

	for stage := 2; stage <= 3; stage++ {
		old, next := fmt.Sprint(stage-1, ".safetensors"), fmt.Sprint(stage, ".safetensors")
		writeShops(t, root, "new.csv", stage)
		resolved, j := submit(t, root, "name: next\ndata: {train: new.csv}\nmodel: "+old)
		if !j.Spec.Start.Grow || withoutEdition(t, j.Spec).Edition != 12 || warningsOf(resolved, "new to the start model") != nil {
			t.Fatalf("the job has the warnings %v:\n%s", resolved.Warnings(), j.Spec.Canonical())
		}

		trainTo(t, j, 0, "start.safetensors")
		if diff := alike(observe(t, j, old, "").Numbers, observe(t, j, "start.safetensors", "").Numbers); diff != "" {
			t.Errorf("before its first step, stage %d differs from the old model:\n%s", stage, diff)
		}

		trainTo(t, j, 10, next)
		last := 3*stage - 1
		for column, pair := range map[string][2]any{"area": {100*stage - 60, 100*stage - 20}, "shop": {fmt.Sprint("s", last), "s99"}, "store": {4000017 + last, 1},
			"owner": {2*stage - 1, 99}, "tags": {fmt.Sprint("t", 2*stage-1), "t99"}, "note": {fmt.Sprintf("w%c", 'a'+last), "wz"}} {
			records := []any{shopWith(column, pair[0]), shopWith(column, pair[1])}
			if before, after := valuesFor(t, root, old, records...), valuesFor(t, root, next, records...); before[0] != before[1] || after[0] == after[1] {
				t.Errorf("stage %d: %s of %v gives %v before and %v after training", stage, column, pair, before, after)
			}
		}
	}
}

func TestJobsThatDoNotGrowNameTheirNewValues(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	writeShops(t, root, "1.csv", 1)
	writeShops(t, root, "2.csv", 2)
	_, first := submit(t, root, autoShops)
	trainTo(t, first, 0, "auto.safetensors")
	_, first = submit(t, root, "name: own\ndata: {format: csv, train: 1.csv, target: y, inputs: {x: [shop]}, unknown: zero, columns: {shop: category}, test: {fraction: 0.2}}\n"+
		"model: [layer_norm, dense]\nloss: mse\noptimizer: adam\nepochs: 1\nglobal_batch: 50\n")
	trainTo(t, first, 0, "own.safetensors")

	unchanged, _ := submit(t, root, "name: next\ndata: {train: 1.csv}\nmodel: auto.safetensors")
	resolved := strings.ReplaceAll(string(unchanged.Spec.File()), "1.csv", "2.csv")
	for text, want := range map[string]string{
		"name: next\ndata: {train: 1.csv}\nmodel: auto.safetensors": "",
		"name: next\ndata: {train: 2.csv}\nmodel: own.safetensors":  "train a new model",
		resolved: "start.grow",
	} {
		j, _ := submit(t, root, text)
		warned := warningsOf(j, "new to the start model") != nil
		if j.Spec.Start.Grow || warned != (want != "") || warned && warningsOf(j, want) == nil {
			t.Errorf("%s\ngrows: %v; warnings: %v", text, j.Spec.Start.Grow, j.Warnings())
		}
	}
}

// days returns a table of the days of 2020 and later, in which a store is written with an exponent.
func days(first, last int, zone string) string {
	lines := []string{"day,store,y"}
	for i := first; i <= last; i++ {
		day := time.Date(2020, 1, 1+i, i%24, 0, 0, 0, time.UTC)
		lines = append(lines, fmt.Sprintf("%s%s,%de+06,%d.5", day.Format(time.DateTime), zone, 1+i%3, i%3+i%7))
	}
	return strings.Join(lines, "\n")
}

func TestModelThatContinuesEveryMonth(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", days(0, 365, ""))
	_, j := submit(t, root, "name: days\ndata: {train: t.csv, target: y, columns: {store: category}}\n")
	trainTo(t, j, 2, "0.safetensors")
	if v := valuesFor(t, root, "0.safetensors", shopWith("store", "2e+06"), shopWith("store", 2e6), shopWith("store", 7)); v[0] != v[1] || v[0] == v[2] {
		t.Errorf("the stores 2e+06 as a text and as a float, and an unknown one, give %v", v)
	}

	hubtest.Write(t, root, "t.csv", days(0, 365, "Z"))
	if resolved, _ := submit(t, root, "name: next\ndata: {train: t.csv}\nmodel: 0.safetensors"); warningsOf(resolved, "was trained on local times") == nil {
		t.Errorf("times in UTC have the warnings %v", resolved.Warnings())
	}

	for i, last := range []int{425, 485, 545, 600} { // each within the margin of the range before it
		hubtest.Write(t, root, "t.csv", days(0, last, ""))
		_, j = submit(t, root, fmt.Sprintf("name: next\ndata: {train: t.csv}\nmodel: %d.safetensors", i))
		trainTo(t, j, 0, fmt.Sprint(i+1, ".safetensors"))
		extensions := 0
		for _, c := range j.Train.Manifest.Fit.Columns {
			extensions += len(c.Extensions)
		}
		if want := last / 545; extensions != want || j.Spec.Start.Grow != (want > 0) {
			t.Errorf("up to day %d, the model has %d extensions; start.grow is %v", last, extensions, j.Spec.Start.Grow)
		}
	}
}

func TestGoValuesMeanWhatFilesDo(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	writeShops(t, root, "1.csv", 2)
	pacific := time.Date(2020, 3, 3, 9, 0, 0, 0, time.FixedZone("", -8*3600))

	for zones, meaning := range map[string]string{"": "2020-03-03 09:00", "data.zones.day=utc": "2020-03-03T17:00Z"} {
		_, j := submit(t, root, autoShops, strings.Fields(zones)...)
		trainTo(t, j, 3, "m.safetensors")
		for _, c := range []struct {
			column       string
			text, others any
		}{
			{"day", meaning, pacific}, {"day", meaning, "2020-03-03T09:00:00-08:00"}, {"store", "4000018", 4000018.0}, {"store", "4000018", float32(4000018)},
			{"area", "12.5", 12.5}, {"area", "", nil}, {"tags", "a|t1", []string{"t1", "a"}}, {"owner", "1", 1},
		} {
			if v := valuesFor(t, root, "m.safetensors", shopWith(c.column, c.text), shopWith(c.column, c.others)); v[0] != v[1] {
				t.Errorf("%s %s: %v gives %v, but %#v gives %v", zones, c.column, c.text, v[0], c.others, v[1])
			}
		}
	}
}

func TestCompactCategoriesAreTheSameFeatures(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", "a,b,y\n"+strings.Repeat("x,p,1\ny,,2\n,q,3\nz,q,4\nx,r,5\n", 20))
	const text = "name: c\ndata: {format: csv, train: t.csv, target: y, inputs: {x: [a, b]}, columns: {a: category, b: category}, missing: zero, " +
		"missing_indicator: true, max_categories: 2, test: {fraction: 0.2}}\nmodel: [dense]\nloss: mse\noptimizer: adam\nepochs: 1\nglobal_batch: 100\nlanes: 1\n"

	var sizes []int64
	var results []behavior
	for _, compact := range []string{"false", "true"} {
		_, j := submit(t, root, text, "data.compact="+compact)
		trainTo(t, j, 2, "m.safetensors")
		sizes, results = append(sizes, j.Train.Manifest.RecordBytes()), append(results, observe(t, j, "m.safetensors", ""))
	}
	if diff := alike(results[0], results[1]); diff != "" || !slices.Equal(sizes, []int64{6*4 + 4, 2*2 + 4}) {
		t.Errorf("records of %v bytes:\n%s", sizes, diff)
	}
}

func TestRepeatedPhrasesAreTextsAndSpacedVectorsAreNamed(t *testing.T) {
	t.Parallel()
	root, r := t.TempDir(), rand.New(rand.NewPCG(5, 6))
	lines := []string{"name,price,shape,phone,y"}
	for range 400 {
		price := r.Float64()
		name := fmt.Sprintf("%s %s model %c", []string{"red", "blue"}[r.IntN(2)], []string{"lamp", "desk", "chair"}[r.IntN(3)], 'k'+r.IntN(12))
		lines = append(lines, fmt.Sprintf("%s,%.3f,0.5 %.2f %.2f,030 %d 11,%.2f", name, price, r.Float64(), r.Float64(), 100+r.IntN(3), 3*price+r.NormFloat64()))
	}
	hubtest.Write(t, root, "t.csv", strings.Join(lines, "\n"))

	spec, err := job.Decode("job.yaml", []byte("name: t\ndata: {train: t.csv, target: y}\n"), nil)
	noError(t, err)
	_, table, err := prepare.Complete(t.Context(), spec, root)
	noError(t, err)

	warnings := fmt.Sprint(table.Warnings)
	if got := table.Column("name").Type; got != "text" || strings.Count(warnings, "space-separated numbers") != 1 {
		t.Errorf("name is a %s; warnings: %s", got, warnings)
	}
}
