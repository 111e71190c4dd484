package dataset

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// Large files are read ahead by several goroutines, and small ones are not. Both give the same records.
func TestLargeTablesDoNotDependOnCores(t *testing.T) {
	const header = "x,k,z,y\n"
	files := map[string]string{}
	var whole strings.Builder
	for i := range 9000 {
		row := fmt.Sprintf("%v,%s,%d,%.2f\n", float64(i-4000)/7e6, []string{"a", `"b, c"`, "\"d\ne\""}[i%3], -(i % 100), float64(i)/4)
		switch i {
		case 5000:
			row += header + ",,,\n"
		case 7000:
			row = "1 234.5,a, 3 ,1,a remark\r\n"
		}
		whole.WriteString(row)
		part := fmt.Sprintf("parts/%d.csv", i/1500)
		if files[part] == "" {
			files[part] = header
		}
		files[part] += row
	}
	files["whole.csv"], files["bad.csv"] = header+whole.String()+"Total,,,1\n", header+whole.String()+"1,\"a,2,3\n"
	root := writeTree(t, files)
	section := map[string]any{"format": "table", "train": "parts", "target": "y", "missing": "mean", "missing_words": []any{"-99"},
		"test": map[string]any{"fraction": 0.2}, "columns": map[string]any{"k": "category"}}
	_, train, test := build(t, section, root)
	if low := train.Fit.Columns[2].Low; low != -98 {
		t.Errorf("-99 is missing, but the least value is %v", low)
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, cores := range []int{1, 5} {
		runtime.GOMAXPROCS(cores)
		_, gotTrain, gotTest := build(t, with(section, map[string]any{"train": "whole.csv"}), root)
		if diff := cmp.Diff([]any{train.Fit.Columns, train.Shards, test.Shards}, []any{gotTrain.Fit.Columns, gotTrain.Shards, gotTest.Shards}); diff != "" {
			t.Errorf("%d cores: %s", cores, diff)
		}
	}
	_, _, err := Build(t.Context(), decodeSpec(t, with(section, map[string]any{"train": "bad.csv"})), root)
	if want := "line 12004: the row has a quote that is not closed"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestProfileDoesNotDependOnCores(t *testing.T) {
	const rows = 20_000 // several batches
	root := writeTree(t, map[string]string{"t.csv": rowsOf("n,k,phone,twice,y", rows, func(i int) string {
		return fmt.Sprintf("%d,%s,+49170%07d,%d,%d", i, []string{"a", "b", "", "a"}[i%4], i, 2*noise(0, i), noise(0, i))
	})})
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	var tables []*profile.Table
	for _, cores := range []int{1, 5} {
		runtime.GOMAXPROCS(cores)
		table, err := Profile(t.Context(), decodeSpec(t, tableSection(nil)), root)
		if err != nil {
			t.Fatal(err)
		}
		tables = append(tables, table)
	}
	if diff := cmp.Diff(tables[0], tables[1]); diff != "" {
		t.Error(diff)
	}
	c := tables[0].Columns
	got := fmt.Sprintln(tables[0].Rows, c[0].Reason, c[1].Missing, c[1].Examples, c[2].Reason, c[3].Distinct, c[3].Leak)
	if want := `20000 identifier: row numbers 5000 [{a 10000} {b 5000}] identifier: unique codes 1000 the column is a monotone function of the target "y"` + "\n"; got != want {
		t.Errorf("got %swant %s", got, want)
	}
}

// Rows of other splits are skipped without a look at their fields if they begin with a number, and
// quantile columns are encoded a batch behind the rows.
func TestSplitsOfManyBatches(t *testing.T) {
	tier.From(t, tier.CI)
	tier.Compute(t)
	const header, rows = "id,x,z,y", 80_000
	table := func(id string) string {
		return rowsOf(header, rows, func(i int) string {
			row := fmt.Sprintf("%s%d,%d,%d,%d", id, i, i, noise(0, i), i%7)
			if i%9001 == 9000 {
				row += "\n,,,\n" + header
			}
			return row
		}) + "Total,1,1,1\n"
	}
	section := tableSection(map[string]any{"normalise": "quantile", "columns": map[string]any{"id": "ignore"},
		"test": map[string]any{"fraction": 0.1}, "validation": map[string]any{"fraction": 0.05}})
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	var results [][]any
	for id, cores := range map[string]int{"": 5, "no. ": 1} {
		runtime.GOMAXPROCS(cores)
		all, seen, err := Inspect(t.Context(), decodeSpec(t, section), writeTree(t, map[string]string{"t.csv": table(id)}))
		if err != nil {
			t.Fatal(err)
		}
		if n := all.Train.Records + all.Test.Records + all.Validation.Records; n != rows {
			t.Errorf("%d records, want %d", n, rows)
		}
		if x, fit := seen.Train.Columns[1], all.Train.Fit.Columns[0]; x.Name != "x" || *x.Low != fit.Low || *x.High != fit.High {
			t.Errorf("the summary has %+v, the fit %v to %v", x, fit.Low, fit.High)
		}
		results = append(results, []any{all, seen.Train.Columns, seen.Test.Columns})
	}
	if diff := cmp.Diff(results[0], results[1]); diff != "" {
		t.Error(diff)
	}
}
