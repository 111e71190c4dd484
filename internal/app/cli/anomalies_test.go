package cli

import (
	"encoding/csv"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const anomalyJob = "data: {format: csv, train: t.csv, normalise: quantile_tails, columns: {day: date, kind: category, tags: list}}\n" +
	"model: [{dense: 4}, dense]\nloss: huber\nrecipe: {denoising_autoencoder: {mask: 0.3}}"

func TestPredictListsTheMostUnusualRows(t *testing.T) {
	model, dir := tableModel(t, anomalyJob), t.TempDir()
	records := filepath.Join(dir, "new.csv")
	write(t, records, "id,day,x,y,kind,tags\n"+strings.Repeat("usual,2024-02-01,3,4,a,q\n", 9)+
		"large,2024-02-01,3,1e4,a,q\nbad,2024-02-01,many,4,a,q\nhuge,2024-02-01,1e12,4,a,q\nusual,2024-02-01,3,4,a,q\n")
	predict := func(args ...string) string {
		t.Helper()
		out, err := typed(t, append([]string{"predict", model, "--records", records, "--keep", "id"}, args...)...)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	table := func(top string) [][]string {
		reader := csv.NewReader(strings.NewReader(predict("--top", top, "--format", "csv")))
		reader.FieldsPerRecord = -1
		rows, _ := reader.ReadAll()
		return rows
	}
	var got []string
	for _, row := range table("2")[:3] {
		got = append(got, row[0], row[1], row[3])
	}
	if diff := cmp.Diff(strings.Fields("line id column  13 huge x  11 large y"), got); diff != "" {
		t.Error(diff)
	}
	if all := table("all"); len(all) < 14 || all[13][1] != "bad" || len(all[13]) != len(all[0]) {
		t.Errorf("the row with an error is not the last: %q", all)
	}
	if text := predict("--top", "1"); !strings.HasPrefix(text, "line 13  huge  score ") || !strings.Contains(text, " x (") || strings.Contains(text, "large") {
		t.Error(text)
	}
	if text := predict("--top", "1", "--json"); !strings.Contains(text, `"columns":[{"name":"x","fraction":`) {
		t.Error(text)
	}
	predict("--out", filepath.Join(dir, "scores.parquet"))
	if data, err := os.ReadFile(filepath.Join(dir, "scores.parquet")); err != nil || !strings.Contains(string(data), "expected_3") {
		t.Errorf("the Parquet file lacks a column: %v", err)
	}
}

func TestInitWritesTheJobOfAnomalies(t *testing.T) {
	inFolderWithHouses(t)
	if out, err := typed(t, "init", "My Houses.csv", "--anomalies", "--out", "job.yaml"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	want, err := typed(t, "validate", "--resolved", "My Houses.csv", "--anomalies")
	if err != nil || !strings.Contains(want, "denoising_autoencoder") || strings.Contains(want, "target") {
		t.Fatalf("%v\n%s", err, want)
	}
	if got, err := typed(t, "validate", "--resolved", "job.yaml"); err != nil || got != want {
		t.Errorf("%v\nthe file has\n%s\nthe line\n%s", err, got, want)
	}
	for want, args := range map[string][]string{
		"--anomalies trains without a target": {"My Houses.csv", "--target", "price"},
		"--anomalies scores single rows":      {"My Houses.csv", "--horizon", "3"},
		"--anomalies needs a table":           {"jobs"},
	} {
		if _, err := typed(t, append([]string{"validate", "--anomalies"}, args...)...); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v: error %v, want %q", args, err, want)
		}
	}
}
