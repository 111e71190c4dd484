package cli

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
)

// `lockstep data` shows the data as training sees it.
func TestData(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "job.yaml")
	write(t, file, strings.Replace(pricesJob, "price}\n", "price, test: {fraction: 0.5}, columns: {town: category}}\n", 1))
	table := "Prices;;\ntown;area;price\n"
	for i := range 60 {
		table += []string{"Ulm", "Bonn"}[i%2] + ";7,5;" + []string{"10", "20", "30"}[i%3] + "\n"
	}
	write(t, filepath.Join(dir, "prices.csv"), table)
	out, err := typed(t, "data", file)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`training data: prices.csv in utf-8, fields separated by ";"`,
		"left out: 1 above the names of the columns, in line 1",
		"area    number    0        7.5 to 7.5, mean 7.5",
		"test data: prices.csv",
		"to beat: always predicting ",
		"warning: data.columns.area: prices.csv: has the same value in all rows, which tells nothing; set columns.area: ignore",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("lockstep data prints\n%s\nwithout %q", out, want)
		}
	}
	if out, err = typed(t, "validate", file); err != nil || !strings.Contains(out, "warning: data.columns.area: ") {
		t.Errorf("lockstep validate prints %s, error %v", out, err)
	}
	var seen dataset.Summary
	if out, err = typed(t, "data", file, "--json"); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(out), &seen); err != nil || seen.Train.Records+seen.Test.Records != 60 || len(seen.Warnings) != 1 {
		t.Errorf("lockstep data --json prints %s, error %v", out, err)
	}
	out, err = typed(t, "data", file, "--json", "--set", "data.target=cost")
	if err == nil || !strings.Contains(out, `{"problems":[{`) {
		t.Errorf("lockstep data --json prints %s of a bad job, error %v", out, err)
	}
}
