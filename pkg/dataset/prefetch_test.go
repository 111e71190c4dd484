package dataset

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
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
	if want := "line 12004: has a quote that is not closed"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}
