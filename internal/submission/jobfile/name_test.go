package jobfile

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestNamesOfJobAndModel(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct{ path, set, job, model string }{
		{"shop/Sales 2024.csv", "", "sales-2024", "sales-2024"},
		{"examples/intents/data/", "", "intents", "data"},
		{"orders/data/train.jsonl", "", "orders", "train"},
		{"orders/*.csv", "", "orders", "model"},
		{"../data/train.csv", "", "train", "train"},
		{"orders/train.csv", "name=mine", "mine", "mine"},
		{"https://anna:secret@example.com/train.csv", "", "train", "train"},
		{filepath.Join(t.TempDir(), "train.csv"), "", "train", "train"},
	} {
		for byFolder, want := range map[bool]string{true: c.job, false: c.model} {
			f := File{Path: c.path, Auto: &Auto{Target: "y"}, Overrides: strings.Fields(c.set), NameByFolder: byFolder}
			spec, _, err := f.Decode()
			if err != nil {
				t.Fatal(err)
			}
			if spec.Name != want || f.ModelName(spec) != c.model {
				t.Errorf("%s: job %s and model %s, want %s and %s", c.path, spec.Name, f.ModelName(spec), want, c.model)
			}
		}
	}
}
