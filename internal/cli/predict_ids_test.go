package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const keyedJob = `name: keyed
data: {format: table, train: t.csv, target: y}
model: [{dense: 1}]
loss: mse
optimizer: sgd
epochs: 1
global_batch: 4
lanes: 1
`

func TestPredictionsKeepTheIDsOfJSON(t *testing.T) {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "t.csv"), "x,y\n1,2\n4,1\n2,7\n9,3\n")
	write(t, filepath.Join(dir, "job.yaml"), keyedJob)
	model, records := begin(t, filepath.Join(dir, "job.yaml")), filepath.Join(dir, "new.json")
	hasBadRecord := true
	check := func(line string, want ...string) {
		t.Helper()
		got, err := typed(t, append(strings.Fields(line), model, "--records", records)...)
		if strings.HasPrefix(line, "predict") && hasBadRecord {
			if !failedRecords(err, "1 of 3") {
				t.Errorf("%s: error %v, want one for the bad record", line, err)
			}
			err = nil
		}
		for _, w := range want {
			if err != nil || !strings.Contains(got, w) {
				t.Errorf("%s: no %q in\n%s\n%v", line, w, got, err)
			}
		}
	}

	for _, text := range []string{
		`{"007": {"x": 1}, "8b": {"x": "bad"}, "9c": {"x": 3}}`,
		`{"x": {"007": 1, "8b": "bad", "9c": 3}, "z": {"007": 0, "8b": 0, "9c": 0}}`,
		`{"columns": ["x"], "index": ["007", "8b", "9c"], "data": [[1], ["bad"], [3]]}`,
	} {
		write(t, records, text)
		check("predict", "id 007  ", "id 8b  error: ", "id 9c  ")
		check("predict --format csv", "line,id,", "\n1,007,", "\n2,8b,", "\n3,9c,")
		check("predict --format json", `{"record":0,"id":"007",`, `{"record":1,"id":"8b","error"`)
		check("predict --json", `{"record":2,"id":"9c",`)
		check("predict --json --keep id", `"id":"007","kept":{"id":"007"}`, `"kept":{"id":"8b"}`)
		check("predict --format csv --keep x,id", "\n3,9c,3,9c,")
		check("explain --json", `"id":"007"`)

		out := filepath.Join(dir, "out.parquet")
		check("predict --out " + out)
		if got, err := typed(t, "data", out); err != nil || !strings.Contains(got, "\nid ") {
			t.Errorf("the Parquet file has no column id: %v\n%s", err, got)
		}
	}

	hasBadRecord = false
	write(t, records, `{"1a": {"x": 1, "id": "inner"}, "2b": {"x": 2, "id": "other"}}`)
	check("predict --format csv --keep id", "line,record_id,id,", "\n1,1a,inner,")

	write(t, records, `[{"x": 1}]`)
	check("predict --format csv", "line,value,")
	if _, err := typed(t, "predict", model, "--records", records, "--keep", "id"); err == nil || !strings.Contains(err.Error(), `has no column "id"`) {
		t.Errorf("records without ids: got %v", err)
	}

	records = filepath.Join(dir, "parts")
	if err := os.Mkdir(records, 0o755); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(records, "a.json"), `[{"x": 1}]`)
	write(t, filepath.Join(records, "b.json"), `{"1a": {"x": 1}, "2b": {"x": 2}}`)
	check("predict --json", `"id":"1a"`, `"id":"2b"`)
	check("predict --format csv", "warning: the ids of the records are left out")
}
