package outfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func TestModelsOfOtherDataAreMovedAside(t *testing.T) {
	for _, c := range []struct {
		trained  string // the data files, in order
		recorded bool
		want     string // the model files, each with its data
	}{
		{"m.2025.csv m.2026.csv", true, "m.2025:m.2025.csv m:m.2026.csv"},
		{"m.2025.csv m.2026.csv ./m.2026.csv", true, "m.2025:m.2025.csv m:./m.2026.csv"},
		{"продажи.csv клиенты.csv", true, "m:клиенты.csv продажи:продажи.csv"},
		{"a/m.csv b/m.csv c/m.csv", true, "m.1:a/m.csv m.2:b/m.csv m:c/m.csv"},
		{"m.2025.csv m.2026.csv", false, "m.1:m.2025.csv m:m.2026.csv"},
		{"a/m.csv b/m.csv", false, "m.1:a/m.csv m:b/m.csv"},
	} {
		t.Chdir(t.TempDir())
		tables := fstest.MapFS{}
		for data := range strings.FieldsSeq(c.trained) {
			tables[strings.TrimPrefix(data, "./")] = &fstest.MapFile{}
		}
		if err := os.CopyFS(".", tables); err != nil {
			t.Fatal(err)
		}

		var log strings.Builder
		for data := range strings.FieldsSeq(c.trained) {
			m := DerivedModel{Path: "m" + ModelSuffix, Data: data, Records: "origins"}
			if err := m.MoveOtherAside(&log); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(m.Path, []byte(data), 0o600); err != nil {
				t.Fatal(err)
			}
			if c.recorded {
				m.Remember()
			}
		}

		models, _ := filepath.Glob("*" + ModelSuffix)
		for i, name := range models {
			data, _ := os.ReadFile(name)
			models[i] = strings.TrimSuffix(name, ModelSuffix) + ":" + string(data)
		}
		if got := strings.Join(models, " "); got != c.want || strings.Count(log.String(), "\n") != len(models)-1 {
			t.Errorf("%s: got %s, want %s; the log has %q", c.trained, got, c.want, &log)
		}
	}
}

func TestRecordsOfDeletedModelsArePruned(t *testing.T) {
	records := t.TempDir()
	train := func() DerivedModel {
		t.Chdir(t.TempDir())
		m := DerivedModel{Path: "m" + ModelSuffix, Data: "m.csv", Records: records}
		if err := os.WriteFile(m.Path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		m.Remember()
		return m
	}

	kept := train().record()
	deleted := train()
	pruned := deleted.record()
	if err := os.Remove(deleted.Path); err != nil {
		t.Fatal(err)
	}

	newest := train().record()
	if !exists(kept) || exists(pruned) || !exists(newest) {
		t.Errorf("the records exist: %t, %t, %t; want the first and the last", exists(kept), exists(pruned), exists(newest))
	}
}
