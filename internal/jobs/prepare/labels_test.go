package prepare

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestColumnsOfLabels(t *testing.T) {
	dir := t.TempDir()
	rows := "x,a,b,c,gaps\n" + strings.Repeat("1,1,1,0,1\n2,1,0,0,\n3,1,1,0,0\n4,0,0,1,0\n", 10)
	if err := os.WriteFile(filepath.Join(dir, "t.csv"), []byte(rows), 0o600); err != nil {
		t.Fatal(err)
	}
	splits := []string{"data.test=t.csv", "data.validation=t.csv", "data.columns={x: number, gaps: ignore}"}

	j, err := autoJob(t, dir, append(splits, "data.target=[a, b, c]")...)
	if err != nil {
		t.Fatal(err)
	}
	if b := j.Baselines(); len(b) != 1 || b[0].Answer != "a|b" || j.BaselineMetrics()["micro_f1"] != 10.0/14 {
		t.Errorf("got the baselines %v, want a|b with 10/14", b)
	}
	fields, err := j.Spec.With(job.Setting{Path: "edition"})
	if err != nil {
		t.Fatal(err)
	}
	if !j.Spec.TuneThresholds || fields.FeatureLevel() != 14 {
		t.Errorf("the job's fields have the feature level %d:\n%s", fields.FeatureLevel(), j.Spec.Canonical())
	}

	for _, separate := range [][]string{{"data.target=[a, b]", "data.columns.a=category"}, {"data.target=[a, gaps]", "data.columns={x: number}"}} {
		j, err := autoJob(t, dir, append(splits, separate...)...)
		if err != nil {
			t.Fatal(err)
		}
		if len(j.Spec.Net.Outputs) != 2 {
			t.Errorf("%s gives the outputs %v", separate, j.Spec.Net.Outputs)
		}
	}
}

func TestLabelsWrittenAsTruthValuesHaveTwoDistinctValues(t *testing.T) {
	dir := t.TempDir()
	rows := "x,a,b\n" + strings.Repeat("1.5,TRUE,TRUE\n2.5,TRUE,FALSE\n3.5,FALSE,FALSE\n", 20)
	if err := os.WriteFile(filepath.Join(dir, "t.csv"), []byte(rows), 0o600); err != nil {
		t.Fatal(err)
	}
	spec, err := job.Decode("job.yaml", []byte("name: labels\ndata: {train: t.csv, target: [a, b]}\n"), nil)
	if err != nil {
		t.Fatal(err)
	}
	_, table, err := Complete(t.Context(), spec, dir)
	if err != nil {
		t.Fatal(err)
	}
	if c := table.Column("a"); c.Distinct != 2 || c.Missing != 0 {
		t.Errorf("got %d distinct and %d missing values, want 2 and 0", c.Distinct, c.Missing)
	}
}
