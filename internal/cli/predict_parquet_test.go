package cli

import (
	"bytes"
	"encoding/csv"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
)

// Predictions for a pattern name their files, and Parquet has the table that CSV has.
func TestPredictSeveralFilesToParquet(t *testing.T) {
	dir := t.TempDir()
	job, out := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "out.parquet")
	write(t, job, strings.NewReplacer("MODEL", "dense: 1", "format: csv", "format: table").Replace(sidesJob))
	write(t, filepath.Join(dir, "sides.csv"), "x,side\n1,left\n2,right\n3,left\n4,right\n")
	write(t, filepath.Join(dir, "new-1.csv"), "id,x\n7,1\n")
	write(t, filepath.Join(dir, "new-2.csv"), "x,id\n2,8\nmany,9\n")
	args := []string{"predict", begin(t, job), "--records", filepath.Join(dir, "new-*.csv"), "--keep", "id"}
	text, err := typed(t, append(args, "--format", "csv")...)
	if !failedRecords(err, "1 of 3") {
		t.Fatal(err)
	}
	reader := csv.NewReader(strings.NewReader(text))
	reader.FieldsPerRecord = -1
	want, _ := reader.ReadAll()
	if len(want) < 4 || filepath.Base(want[2][0]) != "new-2.csv" || want[2][1] != "2" || want[2][2] != "8" {
		t.Fatalf("predictions:\n%s", text)
	}
	if _, err := typed(t, append(args, "--out", out)...); !failedRecords(err, "1 of 3") {
		t.Fatal(err)
	}
	data, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	rows, err := parquetfile.Open(bytes.NewReader(data), int64(len(data)))
	if err != nil || !slices.Equal(rows.Names(), want[0]) {
		t.Fatalf("%v, want the columns %q", err, want[0])
	}
	for _, row := range want[1:4] {
		if got, err := rows.Next(); err != nil || !slices.Equal(got, row) {
			t.Errorf("got %q, %v; want %q", got, err, row)
		}
	}
}
