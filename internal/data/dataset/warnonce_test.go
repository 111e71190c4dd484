package dataset

import (
	"fmt"
	"strings"
	"testing"
)

func TestSplitsShareAWarning(t *testing.T) {
	table := func(row func(i int) string) []byte { return []byte(lines("x,y", 200, row)) }
	plain := func(i int) string { return fmt.Sprintf("%d,%d", i*i%211, i*7%31) }
	heldOut := map[string]any{"test": map[string]any{"fraction": 0.2}, "validation": map[string]any{"fraction": 0.2}}
	western := func(first int) []byte {
		return []byte(lines("gr\xf6\xdfe,y", 200, func(i int) string { return plain(first + i) }))
	}
	gaps := []byte(lines("t,y", 200, func(i int) string {
		if i%20 == 10 {
			return fmt.Sprintf("%d,", i)
		}
		return fmt.Sprintf("%d,%d", i, i*i%211)
	}))

	for _, c := range []struct {
		name        string
		files       map[string][]byte
		section     map[string]any
		about, also string
	}{
		{"one file, one encoding", map[string][]byte{"t.csv": western(0)}, heldOut, "windows-1252", ""},
		{"two files", map[string][]byte{"t.csv": western(0), "u.csv": western(300)}, map[string]any{"test": "u.csv"}, "windows-1252", " (also in u.csv)"},
		{"few records", map[string][]byte{"t.csv": table(plain)},
			map[string]any{"test": map[string]any{"fraction": 0.02}, "validation": map[string]any{"fraction": 0.01}}, "its metrics are unreliable", " (also in the test set: 4 records)"},
		{"windows", map[string][]byte{"t.csv": gaps},
			with(heldOut, map[string]any{"format": "series", "time": "t", "window": 3, "missing": "drop"}), "windows are left out", " (also in the validation set: "},
	} {
		t.Run(c.name, func(t *testing.T) {
			section := with(map[string]any{"format": "csv", "train": "t.csv", "target": "y"}, c.section)
			_, seen, err := Inspect(t.Context(), decodeSpec(t, section), writeFiles(t, c.files))
			if err != nil {
				t.Fatal(err)
			}

			var found []string
			for _, w := range seen.Warnings {
				if strings.Contains(w.Message, c.about) {
					found = append(found, w.Message)
				}
			}
			if len(found) != 1 || !strings.Contains(found[0], c.also) || c.also == "" && strings.Contains(found[0], "(also") {
				t.Errorf("got %q, want one warning with %q", found, c.also)
			}
		})
	}
}
