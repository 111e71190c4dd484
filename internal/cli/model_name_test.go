package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTwoTablesKeepTheirModels(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("LOCKSTEP_HOME", t.TempDir())
	train := func(table string, factor int) string {
		write(t, table, pricesCSV(factor))
		return typedLine(t, "train "+table+" --target price --workers 1 --threads 1 --set epochs=1")
	}

	train("sales.2025.csv", 1)
	first := contentOf(t, "sales.safetensors")
	out := train("sales.2026.csv", 2)
	if !strings.Contains(out, "moved to sales.2025.safetensors") || !bytes.Equal(contentOf(t, "sales.2025.safetensors"), first) {
		t.Errorf("the first model was not kept:\n%s", out)
	}
	if bytes.Equal(contentOf(t, "sales.safetensors"), first) {
		t.Error("the second model does not have the usual name")
	}
}

func TestModelWithoutARecordIsJudgedByItsTrainingData(t *testing.T) {
	t.Chdir(t.TempDir())
	home := t.TempDir()
	t.Setenv("LOCKSTEP_HOME", home)
	write(t, filepath.Join(home, "origins"), "") // a file in place of the folder, so that no record can be written
	train := func(folder string, factor int) (models int) {
		if err := os.MkdirAll(folder, 0o700); err != nil {
			t.Fatal(err)
		}
		write(t, folder+"/s.csv", pricesCSV(factor))
		typedLine(t, "train "+folder+"/s.csv --target price --workers 1 --threads 1 --set epochs=1")
		names, _ := filepath.Glob("*.safetensors") // the pattern is well formed
		return len(names)
	}

	train("p", 1)
	if models := train("p", 1); models != 1 {
		t.Errorf("training on the same data again left %d models", models)
	}
	first := contentOf(t, "s.safetensors")
	// These prices are twice as high, so their standardized records have the same digest.
	if train("q", 2) != 2 || !bytes.Equal(contentOf(t, "s.1.safetensors"), first) {
		t.Error("the model of the other data was not kept")
	}
}

func TestJobFilesKeepTheModelsOfOtherTables(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("LOCKSTEP_HOME", t.TempDir())
	for i, year := range []string{"2025", "2026", "2027"} {
		write(t, "sales."+year+".csv", pricesCSV(i+1))
		typedLine(t, "init sales."+year+".csv --target price --out "+year+".yaml")
	}

	for _, c := range []struct{ args, movedTo string }{
		{"sales.2025.csv --target price", ""},
		{"2026.yaml", "sales.2025.safetensors"},
		{"2027.yaml", "sales.2026.safetensors"},
		{"sales.2027.csv --target price", ""}, // the same table
		{"2027.yaml", ""},
		{"2027.yaml --set data.train=sales.2025.csv", ""}, // the same job file
	} {
		out := typedLine(t, "train "+c.args+" --workers 1 --threads 1 --set epochs=1")
		if strings.Contains(out, "moved to "+c.movedTo) != (c.movedTo != "") {
			t.Errorf("%+v:\n%s", c, out)
		}
	}
}
