package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// inFolderWithHouses changes to a new folder with the table "My Houses.csv" and the folder jobs.
func inFolderWithHouses(t *testing.T) {
	t.Chdir(t.TempDir())
	table := "rooms,town,price\n"
	for i := range 200 {
		table += fmt.Sprintf("%d,town%d,%d\n", 1+i%7, i%3, i*i%101)
	}
	if err := os.WriteFile("My Houses.csv", []byte(table), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir("jobs", 0o700); err != nil {
		t.Fatal(err)
	}
}

func TestInitWritesTheJobOfOneLine(t *testing.T) {
	inFolderWithHouses(t)
	line := []string{"My Houses.csv", "--target", "price", "--quantiles", "0.9,0.1", "--set", "epochs=2"}
	out, err := typed(t, append([]string{"init", "--out", "jobs/job.yaml"}, line...)...)
	if err != nil || !strings.Contains(out, "town    category") {
		t.Fatalf("%v\n%s", err, out)
	}
	want, err := typed(t, append([]string{"validate", "--resolved"}, line...)...)
	if err != nil || !strings.Contains(want, "name: my-houses") || !strings.Contains(want, "[0.1, 0.9]") {
		t.Fatalf("%v\n%s", err, want)
	}
	got, err := typed(t, "validate", "--resolved", "jobs/job.yaml")
	if want = strings.Replace(want, `"My Houses.csv"`, `"../My Houses.csv"`, 1); err != nil || got != want {
		t.Errorf("%v\nthe file has\n%s\nthe line\n%s", err, got, want)
	}
	if _, err := typed(t, append([]string{"init", "--out", "jobs/job.yaml"}, line...)...); err == nil || !strings.Contains(err.Error(), "--force") {
		t.Errorf("an existing file was replaced: %v", err)
	}
}

func TestMistakesInOneLine(t *testing.T) {
	inFolderWithHouses(t)
	for want, args := range map[string][]string{
		"My Houses.csv is not a job file, so --target":  {"train", "My Houses.csv"},
		`data.target: My Houses.csv has no column "prz`: {"train", "My Houses.csv", "--target", "przce"},
		"loss.quantile.quantiles[0]: expected a number": {"validate", "My Houses.csv", "--target", "price", "--quantiles", "10"},
		"--set epochs=x: epochs: expected":              {"init", "My Houses.csv", "--target", "price", "--set", "epochs=x"},
	} {
		if _, err := typed(t, args...); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v: error %v, want %q", args, err, want)
		}
	}
}

// The coordinator warns of a search, unless the command has completed the job, which then has none.
func TestIgnoredSearchGetsOneWarning(t *testing.T) {
	inFolderWithHouses(t)
	address := "-c=" + startCoordinator(t)
	const search = "search: {fields: {epochs: [1, 2]}}"
	for _, c := range []struct {
		rest string
		want int
	}{
		{"model: auto, " + search, 1},
		{"model: [dense: 1], loss: mse, optimizer: sgd, epochs: 1, global_batch: 8, " + search, 1},
		{"model: auto", 0},
	} {
		text := "{name: search, data: {format: table, train: My Houses.csv, target: price, columns: {town: category}}, " + c.rest + "}"
		if err := os.WriteFile("job.yaml", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := typed(t, "submit", "job.yaml", address); err != nil || strings.Count(out, "trained once") != c.want {
			t.Errorf("%s: %v\n%s", c.rest, err, out)
		}
	}
}
