package cli

import (
	"encoding/csv"
	"encoding/json"
	"net/http"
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
		if !failedRecords(err, "1 of 13") {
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
	if _, err := typed(t, "explain", model, "--records", records); err == nil || !strings.Contains(err.Error(), "lists the columns") {
		t.Errorf("explain: %v", err)
	}
}

func TestServeGivesScoresAsTensors(t *testing.T) {
	url := served(t, tableModel(t, anomalyJob), "--name", "m")
	rows := postRecords(t, url+"/predict", []byte("day,x,y,kind,tags\n2024-02-01,1e12,4,a,q\n2024-02-01,3,1e4,a,q\n")).Predictions
	response, err := http.Post(url+"/v2/models/m/infer", "application/json", strings.NewReader(`{"inputs": [
		{"name": "day", "datatype": "BYTES", "shape": [2], "data": ["2024-02-01", "2024-02-01"]},
		{"name": "x", "datatype": "FP64", "shape": [2], "data": [1e12, 3]},
		{"name": "y", "datatype": "FP64", "shape": [2], "data": [4, 1e4]},
		{"name": "kind", "datatype": "BYTES", "shape": [2], "data": ["a", "a"]},
		{"name": "tags", "datatype": "BYTES", "shape": [2], "data": ["q", "q"]}]}`))
	if err != nil || len(rows) != 2 {
		t.Fatal(rows, err)
	}
	defer response.Body.Close()
	type tensor struct {
		Name  string
		Shape []int
		Data  []any
	}
	var got struct{ Outputs []tensor }
	if err := json.NewDecoder(response.Body).Decode(&got); err != nil {
		t.Fatal(err)
	}
	want := []tensor{{"score", []int{2}, []any{rows[0]["score"], rows[1]["score"]}}, {"column", []int{2}, []any{"x", "y"}}}
	if diff := cmp.Diff(want, got.Outputs); diff != "" {
		t.Error(response.Status, diff)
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
	if _, err := typed(t, "tune", "My Houses.csv", "--lr"); err == nil || !strings.HasPrefix(err.Error(), "tune needs a job file") {
		t.Errorf("tune of a table: %.200v", err)
	}
	for want, args := range map[string][]string{
		"--anomalies trains without a target":                {"My Houses.csv", "--target", "price"},
		"--anomalies cannot be combined":                     {"My Houses.csv", "--horizon", "3"},
		"--anomalies needs a table":                          {"jobs"},
		"data.refit: is not supported for anomaly detection": {"My Houses.csv", "--set", "data.refit=true", "--set", "data.test={fraction: 0.2}"},
	} {
		if _, err := typed(t, append([]string{"validate", "--anomalies"}, args...)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: error %v, want %q", args, err, want)
		}
	}
}

func TestARowWithoutValuesIsAnsweredInItsPlace(t *testing.T) {
	const records = "day,x,y,kind,tags\n2024-02-01,3,4,a,q\n,,,,\n2024-02-02,3,4,a,q\n"
	model, file := tableModel(t, anomalyJob), filepath.Join(t.TempDir(), "new.csv")
	write(t, file, records)
	out, err := typed(t, "predict", model, "--records", file, "--json")
	if lines := strings.Split(out, "\n"); !failedRecords(err, "1 of 3") || len(lines) < 3 || !strings.Contains(lines[1], `"error"`) || !strings.Contains(lines[2], `"score"`) {
		t.Errorf("predict: %v\n%s", err, out)
	}
	if rows := postRecords(t, served(t, model)+"/predict", []byte(records)).Predictions; len(rows) != 3 || rows[1]["error"] == nil || rows[2]["score"] == nil {
		t.Errorf("serve: %v", rows)
	}
}
