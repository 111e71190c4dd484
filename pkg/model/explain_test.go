package model

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// The effects of the columns add up to the difference from a record that says nothing, which
// is the same for all.
func TestEffectsAddUp(t *testing.T) {
	m := open(t, "testdata/flats.safetensors", Options{})
	file := filepath.Join(t.TempDir(), "new.csv")
	if err := os.WriteFile(file, []byte("area,city,age\n50,Bern,10\n120,Basel,3\n25,Bern,80\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := m.StreamFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var base []float64
	for x, err := range m.Explain(t.Context(), s, "") {
		if err != nil {
			t.Fatal(err)
		}
		rest := x.Values[0]
		for _, e := range x.Effects {
			rest -= e.Size
		}
		base = append(base, rest)
		if len(x.Effects) != 3 || x.Effects[0].Name != "area" || x.Effects[1].Value != "Bern" && x.Effects[1].Value != "Basel" {
			t.Errorf("effects %+v", x.Effects)
		}
	}
	if len(base) != 3 || math.Abs(base[1]-base[0]) > 0.01*math.Abs(base[0]) || math.Abs(base[2]-base[0]) > 0.01*math.Abs(base[0]) {
		t.Errorf("predictions without the effects are %v, want the same", base)
	}
	for _, err := range m.Explain(t.Context(), s, "cheap") {
		if err == nil || !strings.Contains(err.Error(), "predicts numbers") {
			t.Errorf("a class of a model of numbers: %v", err)
		}
	}
}

// A column that the rent depends on matters more than one that it does not.
func TestImportances(t *testing.T) {
	m := open(t, "testdata/flats.safetensors", Options{})
	dir := t.TempDir()
	rows := "id,area,city,age,rent\n" + strings.Repeat("1,20,Bern,10,500\n2,90,Basel,10,1800\n3,45,Bern,10,1000\n4,70,Basel,10,1500\n5,50,Chur,10,1100\n", 10)
	if err := os.WriteFile(filepath.Join(dir, "flats.csv"), []byte(rows), 0o600); err != nil {
		t.Fatal(err)
	}
	spec := m.Job().Data
	spec.Train.Path = "flats.csv"
	train, _, err := dataset.Build(t.Context(), spec, dir)
	if err != nil {
		t.Fatal(err)
	}
	train.Fit = m.Data().Fit
	s, err := dataset.StreamSplit(spec, dir, train)
	if err != nil {
		t.Fatal(err)
	}
	as, columns, err := m.Importances(t.Context(), s)
	if err != nil || len(columns) != 3 || columns[0].Column != "area" {
		t.Fatalf("%+v, %v", columns, err)
	}
	if columns[0].Loss < 2*as.Loss || columns[2].Metrics["mae"] != as.Metrics["mae"] {
		t.Errorf("as they are %+v, shuffled %+v", as, columns)
	}
	unlabelled, err := m.StreamFile(filepath.Join(dir, "flats.csv"))
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := m.Importances(t.Context(), unlabelled); err == nil {
		t.Error("records without targets were measured")
	}
	if _, _, err := open(t, "testdata/crosses.safetensors", Options{}).Importances(t.Context(), s); err == nil || !strings.Contains(err.Error(), "for some records instead") {
		t.Errorf("a model of images: %v", err)
	}
}

// Cells appear as they were given, marked if the model read a replacement.
func TestEffectsShowCells(t *testing.T) {
	type row = map[string]any
	for name, c := range map[string]struct {
		data, model, file string
		values            any
		want              []Effect
	}{
		"table": {"format: csv, columns: {c: category, y: category}", "flatten", "n,c\n123456.0,west\n", row{"n": "123456.0", "c": "west"},
			[]Effect{{Name: "n", Value: "123456.0"}, {Name: "c", Value: "west", Unknown: true}}},
		"missing": {"format: csv, columns: {c: category, y: category}", "flatten", "c,n\nNA,?\n", row{"n": "?", "c": "NA"},
			[]Effect{{Name: "n", Value: "?", Missing: true}, {Name: "c", Value: "NA", Missing: true}}},
		"ids": {"format: csv, columns: {n: id, c: id, y: category}", "{embedding: 2}, flatten", "n,c\n9,a\n", row{"n": 9, "c": "a"},
			[]Effect{{Name: "n", Value: "9", Unknown: true}, {Name: "c", Value: "a"}}},
		"text": {"format: csv, columns: {n: ignore, c: text, y: category}, length: 3", "{embedding: 2}, flatten", "c\nb new\n", "b new",
			[]Effect{{Name: "b", Column: "c"}, {Name: "new", Unknown: true, Column: "c"}}},
		"series": {"format: series, window: 2, columns: {c: ignore, y: category}", "flatten", "n,y\n,no\n0.50,yes\n",
			[]row{{"n": nil, "y": "no"}, {"n": "0.50", "y": "yes"}},
			[]Effect{{Name: "n, 1 before", Missing: true}, {Name: "y, 1 before", Value: "no"}, {Name: "n, 0 before", Value: "0.50"}, {Name: "y, 0 before", Value: "yes"}}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for name, text := range map[string]string{"t.csv": "n,c,y\n1,a,no\n2,b,yes\n3,a,no\n5,b,yes\n", "new.csv": c.file} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			m := untrainedModel(t, dir, "data: {train: t.csv, target: y, missing: mean, unknown: zero, "+c.data+"}\nmodel: ["+c.model+", {dense: 4}, tanh, {dense: 2}]")
			file, err := m.StreamFile(filepath.Join(dir, "new.csv"))
			if err != nil {
				t.Fatal(err)
			}
			values, err := dataset.NewValues(m.Job().Data, m.Data())
			if err != nil {
				t.Fatal(err)
			}
			no, yes := effectsOf(t, m, file, "no"), effectsOf(t, m, values.Stream(c.values), "yes")
			for _, got := range [][]Effect{no, yes} {
				if diff := cmp.Diff(c.want, got, cmpopts.IgnoreFields(Effect{}, "Size")); diff != "" {
					t.Fatalf("effects (-want +got):\n%s", diff)
				}
			}
			for i := range no {
				if math.Abs(no[i].Size+yes[i].Size) > 1e-5*math.Abs(no[i].Size) {
					t.Errorf("%s has effect %v on no and %v on yes; want opposites", no[i].Name, no[i].Size, yes[i].Size)
				}
			}
		})
	}
}

func TestStreamLabeledReadsTheTargets(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "t.csv")
	if err := os.WriteFile(file, []byte("n,y\n1,no\n2,yes\n3,no\n5,yes\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m := untrainedModel(t, dir, "data: {train: t.csv, format: csv, target: y, columns: {y: category}}\nmodel: [{dense: 2}]")

	s, err := m.StreamLabeled(Files{Path: file})
	if err != nil {
		t.Fatal(err)
	}
	_, columns, err := m.Importances(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	if len(columns) != 1 {
		t.Errorf("got the importances %v, want that of column n", columns)
	}

	if s, err = m.StreamFile(file); err != nil {
		t.Fatal(err)
	}
	if _, _, err := m.Importances(t.Context(), s); err == nil || !strings.Contains(err.Error(), "StreamLabeled") {
		t.Errorf("a stream without targets gives %v, want the advice to use StreamLabeled", err)
	}
}

// untrainedModel returns a classifier with its initial weights.
func untrainedModel(t *testing.T, dir, sections string) *Model {
	t.Helper()
	spec, err := job.Decode("job.yaml", []byte(sections+"\nname: t\nloss: cross_entropy\noptimizer: sgd\nepochs: 1\nglobal_batch: 2\nlanes: 1\n"), nil)
	if err != nil {
		t.Fatal(err)
	}
	data, _, err := dataset.Build(t.Context(), spec.Data, dir)
	if err != nil {
		t.Fatal(err)
	}
	m, err := New(Parts{Name: "t", Job: spec, Data: data}, Options{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return m
}

func effectsOf(t *testing.T, m *Model, s *dataset.Stream, class string) (effects []Effect) {
	t.Helper()
	for x, err := range m.Explain(t.Context(), s, class) {
		if err != nil {
			t.Fatal(err)
		}
		effects = append(effects, x.Effects...)
	}
	return effects
}
