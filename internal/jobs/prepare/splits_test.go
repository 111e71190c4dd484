package prepare_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const automaticTable = "name: job\ndata: {format: table, train: t.csv, target: y}\nmodel: auto\n"

// measurements returns n rows for the header "a,b,y", with two random numbers and a label that they do not predict. A
// quarter of the labels are "yes".
func measurements(seed uint64, n int) (rows []string) {
	random := rand.New(rand.NewPCG(seed, 0))
	for _, i := range random.Perm(n) {
		rows = append(rows, fmt.Sprintf("%.5f,%.5f,%s", random.Float64(), random.Float64(), []string{"yes", "no", "no", "no"}[i%4]))
	}
	return rows
}

// generate returns n rows. The function receives the row's number and a seeded source of random numbers.
func generate(n int, row func(i int, random *rand.Rand) string) (rows []string) {
	random := rand.New(rand.NewPCG(1, 2))
	for i := range n {
		rows = append(rows, row(i, random))
	}
	return rows
}

// resolveTable writes t.csv below root, and resolves a job for it.
func resolveTable(t *testing.T, root, text, header string, rows []string, overrides ...string) (*prepare.Job, error) {
	t.Helper()
	hubtest.Write(t, root, "t.csv", header+"\n"+strings.Join(rows, "\n")+"\n")
	spec, err := job.Decode("job.yaml", []byte(text), overrides)
	noError(t, err)
	return prepare.New(t.Context(), spec, root)
}

// valuesBySplit returns the values that a column has in each split of a job.
func valuesBySplit(t *testing.T, j *prepare.Job, column string) map[shard.Split][]string {
	t.Helper()
	values := map[shard.Split][]string{}
	for name, split := range j.Splits() {
		stream, err := dataset.StreamSplit(j.Spec.Data, j.Root, split.Manifest)
		noError(t, err)
		stream.Keep = []string{column}
		noError(t, stream.Each(t.Context(), func(r *dataset.Record) error {
			values[name] = append(values[name], strings.Clone(r.Kept[0]))
			return nil
		}))
	}
	return values
}

func countShared(a, b []string) (n int) {
	for _, value := range a {
		if slices.Contains(b, value) {
			n++
		}
	}
	return n
}

// wantDisjoint checks that the job has three splits, and that no value of the column occurs in two of them. Every
// such job in these tests uses a setting that release 0.11 lacks.
func wantDisjoint(t *testing.T, j *prepare.Job, column string) {
	t.Helper()
	if level := levelOfFields(t, j.Spec); level < 14 {
		t.Errorf("the job has the feature level %d, but older workers cannot split it", level)
	}
	values := valuesBySplit(t, j, column)
	if len(values) != 3 {
		t.Fatalf("%d splits have rows, want 3", len(values))
	}
	for _, pair := range [][2]shard.Split{{shard.Test, shard.Train}, {shard.Validation, shard.Train}, {shard.Test, shard.Validation}} {
		if n := countShared(values[pair[0]], values[pair[1]]); n > 0 {
			t.Errorf("%d %s rows share their %q with %s rows", n, pair[0], column, pair[1])
		}
	}
}

// wantStratified checks that exactly a quarter of the test rows have the label "yes", as in measurements.
func wantStratified(t *testing.T, j *prepare.Job) {
	t.Helper()
	labels := valuesBySplit(t, j, "y")[shard.Test]
	if yes := countShared(labels, []string{"yes"}); 4*yes != len(labels) {
		t.Errorf("%d of %d test rows are positive, want a quarter", yes, len(labels))
	}
}

func TestCopiesStayInOneSplit(t *testing.T) {
	rows := slices.Repeat(measurements(1, 200), 3)
	for _, overrides := range [][]string{nil, {"data.test={folds: 5, fold: 2, stratify: true}"}} {
		j, err := resolveTable(t, t.TempDir(), automaticTable, "a,b,y", rows, overrides...)
		noError(t, err)
		wantDisjoint(t, j, "a")
		wantStratified(t, j)
		if warned := warningsOf(j, "too good"); warned != nil {
			t.Errorf("with %v: warnings about %v", overrides, warned)
		}
	}

	texts := generate(600, func(i int, _ *rand.Rand) string { return fmt.Sprintf("this is review number %d,c%d", i%200, i%7%2) })
	j, err := resolveTable(t, t.TempDir(), automaticTable, "text,y", texts)
	noError(t, err)
	wantDisjoint(t, j, "text")

	for _, override := range []string{"data.test.copies=apart", "data.splitter=1"} {
		j, err := resolveTable(t, t.TempDir(), automaticTable, "a,b,y", rows, override)
		noError(t, err)
		if values := valuesBySplit(t, j, "a"); countShared(values[shard.Test], values[shard.Train]) == 0 {
			t.Errorf("with %s, the copies are kept together", override)
		}
	}
}

// These tables keep the random split, in which repeated rows are drawn separately.
func TestOrdinaryTablesKeepTheRandomSplit(t *testing.T) {
	for _, c := range []struct {
		name, header, warning string
		row                   func(i int, r *rand.Rand) string
	}{
		{"few distinct rows", "a,b,c,y", "", func(_ int, r *rand.Rand) string {
			return fmt.Sprintf("%d,%d,%d,c%d", r.IntN(2), r.IntN(4), r.IntN(5), r.IntN(2))
		}},
		{"repeats by chance with equal targets", "a,b,c,y", "", func(_ int, r *rand.Rand) string {
			a, b := r.IntN(12), r.IntN(12)
			return fmt.Sprintf("%d,%d,%d,c%d", a, b, r.IntN(12), (a+b)%2)
		}},
		{"redundant columns", "city,state,zone,y", "", func(_ int, r *rand.Rand) string {
			city := r.IntN(40)
			return fmt.Sprintf("c%d,s%d,z%d,c%d", city, city/2, city/3, r.IntN(2))
		}},
		{"the id of a product", "product_id,a,y", "determines the target", func(_ int, r *rand.Rand) string {
			product := r.IntN(60)
			return fmt.Sprintf("p%d,%.5f,c%d", product, r.Float64(), product%2)
		}},
		{"a product that determines the target", "product,a,y", "determines the target", func(_ int, r *rand.Rand) string {
			product := r.IntN(60)
			return fmt.Sprintf("p%d,%.5f,c%d", product, r.Float64(), product%2)
		}},
		{"an id with few large groups", "region_id,a,y", "determines the target", func(_ int, r *rand.Rand) string {
			region := r.IntN(8)
			return fmt.Sprintf("r%d,%.5f,c%d", region, r.Float64(), region%2)
		}},
		{"an id that does not determine the target", "customer_id,a,y", "", func(i int, r *rand.Rand) string {
			return fmt.Sprintf("%d,%.5f,c%d", i/5, r.Float64(), r.IntN(2))
		}},
		{"an id beside a rare class", "customer_id,a,y", "", func(i int, r *rand.Rand) string {
			return fmt.Sprintf("%d,%.5f,%t", i/5, r.Float64(), r.IntN(40) == 0)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			j, err := resolveTable(t, t.TempDir(), automaticTable, c.header, generate(600, c.row))
			noError(t, err)
			if note := j.SplitNote(); note != "" {
				t.Errorf("the job has the note %q", note)
			}
			if got := j.Test.Manifest.Records; got != 120 {
				t.Errorf("the test set has %d rows, want exactly a fifth", got)
			}
			if c.warning != "" && warningsOf(j, c.warning) == nil {
				t.Errorf("no warning %q in %v", c.warning, j.Warnings())
			}
		})
	}
}

func TestSplitColumnIsObeyed(t *testing.T) {
	rows := measurements(1, 300)
	for _, c := range []struct {
		column    string
		marks     []string
		overrides []string
		want      string // the marks of the training, validation and test rows, with their counts
	}{
		{"split", []string{"train", "train", "train", "val", "test"}, nil, "180 train, 60 val, 60 test"},
		{"is_train", []string{"1", "1", "0"}, nil, "180 1, 20 1, 100 0"},
		{"train", []string{"1", "1", "0"}, []string{"data.test={column: train}"}, "180 1, 20 1, 100 0"},
		{"test", []string{"no", "no", "yes"}, []string{"data.test={column: test}"}, "180 no, 20 no, 100 yes"},
		{"part", []string{"train", "train", "dev"}, nil, "160 train, 100 dev, 40 train"},
		{"split", []string{"train", "train", "test"}, []string{"data.test={column: split, folds: 4, fold: 1}"}, "135 train, 15 train, 50 train"},
	} {
		marked := generate(len(rows), func(i int, _ *rand.Rand) string { return c.marks[i%len(c.marks)] + "," + rows[i] })
		j, err := resolveTable(t, t.TempDir(), automaticTable, c.column+",a,b,y", marked, c.overrides...)
		noError(t, err)

		var got []string
		values := valuesBySplit(t, j, c.column)
		for _, split := range []shard.Split{shard.Train, shard.Validation, shard.Test} {
			got = append(got, fmt.Sprint(len(values[split]), " ", strings.Join(slices.Compact(slices.Clone(values[split])), "+")))
		}
		if got := strings.Join(got, ", "); got != c.want {
			t.Errorf("%s with %v: the splits have %s, want %s", c.column, c.overrides, got, c.want)
		}
	}

	marked := generate(len(rows), func(i int, _ *rand.Rand) string { return []string{"train,", "val,", "test,"}[i%3] + rows[i] })
	j, err := resolveTable(t, t.TempDir(), automaticTable, "split,a,b,y", marked, "data.test.fraction=0.2")
	noError(t, err)
	if note := j.SplitNote(); note != "" {
		t.Errorf("a job with its own test fraction has the note %q", note)
	}

	_, err = resolveTable(t, t.TempDir(), automaticTable, "s,a,b,y", []string{"train,1,2,no", "tset,2,3,yes"}, "data.test={column: s}")
	if err == nil || !strings.Contains(err.Error(), `"tset", which is not the name of a split`) {
		t.Errorf("a misspelled mark gives %v", err)
	}
}

func TestSplitColumnWithAnotherValue(t *testing.T) {
	rows := measurements(1, 120)
	markedAs := func(marks ...string) []string {
		return generate(len(rows), func(i int, _ *rand.Rand) string { return marks[i%len(marks)] + "," + rows[i] })
	}
	marked := markedAs("excluded", "train", "train", "test")

	_, err := resolveTable(t, t.TempDir(), automaticTable, "split,a,b,y", marked)
	const remedy = "data.test={fraction: 0.2}"
	if err == nil || !strings.Contains(err.Error(), `"excluded", which is not the name of a split`) {
		t.Errorf("got %v, want a refusal", err)
	}

	for name, c := range map[string]struct {
		column    string
		rows      []string
		overrides []string
	}{
		"the remedy":               {"split", marked, []string{remedy}},
		"the remedy over a column": {"split", marked, []string{"data.test={column: split}", remedy}},
		"a column of another name": {"stage", marked, nil},
		"a stock split":            {"split", markedAs("none", "2:1", "3:1"), nil},
	} {
		j, err := resolveTable(t, t.TempDir(), automaticTable, c.column+",a,b,y", c.rows, c.overrides...)
		noError(t, err)
		if note := j.SplitNote(); note != "" {
			t.Errorf("%s: the job has the note %q", name, note)
		}
	}
}

// A model that was split by position, as in version 0.11, does not record which rows it has not seen.
func TestOldModelIsTestedOnUnseenRows(t *testing.T) {
	const automaticTable = "name: job\ndata: {format: table, train: t.csv, target: y, splitter: 2}\nmodel: auto\n"
	const continued = "name: job\ndata: {train: t.csv}\nmodel: first.safetensors\n"
	root, old, added := t.TempDir(), measurements(1, 200), measurements(2, 100)
	first, err := resolveTable(t, root, automaticTable, "a,b,y", old)
	noError(t, err)
	trainTo(t, first, 1, "first.safetensors")
	trained := valuesBySplit(t, first, "a")[shard.Train]

	// wantUnseen continues a model on the rows, and checks that it was trained on none of the held-out ones.
	wantUnseen := func(text string, rows []string, overrides ...string) *prepare.Job {
		t.Helper()
		j, err := resolveTable(t, root, text, "a,b,y", rows, overrides...)
		noError(t, err)
		values := valuesBySplit(t, j, "a")
		if n := countShared(slices.Concat(values[shard.Test], values[shard.Validation]), trained); n > 0 {
			t.Errorf("the start model was trained on %d held-out rows", n)
		}
		if warned := warningsOf(j, "may have been trained on"); warned != nil {
			t.Errorf("warnings about %v", warned)
		}
		if warned := warningsOf(j, "does not continue exactly where that model stopped"); warned != nil {
			t.Errorf("%v are reported as changed settings", warned)
		}
		return j
	}
	wantUnseen(continued, old)
	wantUnseen(continued, slices.Concat(old, old[:100], added))
	wantUnseen(continued, added, "data.appended_at=0")
	onlyNew, err := resolveTable(t, root, continued, "a,b,y", added)
	noError(t, err)
	if warningsOf(onlyNew, "if it has seen none of the table's rows") == nil {
		t.Errorf("no warning explains how to declare all rows new: %v", onlyNew.Warnings())
	}
	wantUnseen(automaticTable, slices.Concat(old, added), fromFirst)

	for name, c := range map[string]struct {
		rows      []string
		overrides []string
	}{
		"reordered":  {rows: slices.Sorted(slices.Values(slices.Concat(old, added)))},
		"removed":    {rows: slices.Concat(old[100:], added)},
		"prepended":  {rows: slices.Concat(added, old)},
		"other seed": {old, []string{"data.test.seed=1"}},
		"folds":      {old, []string{"data.test={folds: 5, fold: 1}"}},
	} {
		j, err := resolveTable(t, root, continued, "a,b,y", c.rows, c.overrides...)
		if c.overrides == nil {
			noError(t, err)
			if !hasNoTestScore(j) {
				t.Errorf("%s: the table is tested", name)
			}
		} else if err == nil || !strings.Contains(err.Error(), "was trained on rows of t.csv") {
			t.Errorf("%s: got %v, want a refusal", name, err)
		}
	}
	for seed := range uint64(3) {
		if j, err := resolveTable(t, root, continued, "a,b,y", measurements(10+seed, 400)); err != nil || j.Test == nil {
			t.Errorf("a table of new rows is not tested: %v", err)
		}
	}

	refitted, err := resolveTable(t, root, automaticTable, "a,b,y", old, "data.refit=true")
	noError(t, err)
	trainTo(t, refitted, 1, "refitted.safetensors")
	if _, err := resolveTable(t, root, continued, "a,b,y", old, "model=refitted.safetensors"); err == nil || !strings.Contains(err.Error(), "data.refit") {
		t.Errorf("a refitted model gives %v, want a refusal", err)
	}

	// A model without quantiles is recognized by the extremes of its columns.
	wide := generate(400, func(i int, r *rand.Rand) (row string) {
		for range 6 {
			row += fmt.Sprintf("%.1f,", 10*r.NormFloat64())
		}
		return row + fmt.Sprint(i%2)
	})
	standard, err := resolveTable(t, root, automaticTable, "a,b,c,d,e,f,y", wide[:200], "data.normalise=standard")
	noError(t, err)
	trainTo(t, standard, 1, "standard.safetensors")
	if j, err := resolveTable(t, root, continued, "a,b,c,d,e,f,y", wide[200:], "model=standard.safetensors"); err != nil || j.Test == nil {
		t.Errorf("the new wide rows are not tested: %v", err)
	}
	slices.Reverse(wide)
	if j, err := resolveTable(t, root, continued, "a,b,c,d,e,f,y", wide, "model=standard.safetensors"); err != nil || !hasNoTestScore(j) {
		t.Errorf("the reversed table is tested or refused: %v", err)
	}

	// The third model must not be tested on the training rows of the first or the second.
	second := wantUnseen(continued, slices.Concat(old, added))
	wantStratified(t, second)
	if got := second.Test.Manifest.Records; got != 60 {
		t.Errorf("the test set has %d rows, want a fifth of the old and of the added rows", got)
	}
	trainTo(t, second, 1, "second.safetensors")
	trained = append(trained, valuesBySplit(t, second, "a")[shard.Train]...)
	wantStratified(t, wantUnseen(continued, slices.Concat(old, added, measurements(3, 100)), "model=second.safetensors"))
}
