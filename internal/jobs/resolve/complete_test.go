package resolve_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// The submit method of a client sends a job file, which must get the defaults of the command line.
func TestJobFilesGetTheDefaultsOfCommands(t *testing.T) {
	root, table := t.TempDir(), "day,units\n"
	for month := range 84 {
		table += fmt.Sprintf("%d-%02d-01,%d\n", 2010+month/12, 1+month%12, 100+month+month%12*5)
	}
	if err := os.WriteFile(filepath.Join(root, "sales.csv"), []byte(table), 0o600); err != nil {
		t.Fatal(err)
	}

	for further, want := range map[string]bool{
		"":                                 true,
		"model: auto":                      true,
		"model: {auto: {one_line: false}}": false,
	} {
		j, err := resolveTwice(t, root, "data: {train: sales.csv, target: units, time: day, horizon: 2}\n"+further)
		if err != nil {
			t.Fatalf("%q: %v", further, err)
		}
		for _, field := range []string{"data.refit", "data.smoothing"} {
			if got := j.Spec.Has(field); got != want {
				t.Errorf("%q: %s is set: %t, want %t", further, field, got, want)
			}
		}
	}
}
