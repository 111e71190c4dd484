package dataset

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

func TestTableBytesAreALowEstimate(t *testing.T) {
	table := func(note, gap string) []byte {
		text := []byte("a,b,note,y\n")
		for i := range 1500 {
			text = fmt.Appendf(text, "%d,%d,%s,1\n%d.5,%s,%[3]s,2\n", i%7, i%11, note, i%5, gap)
		}
		return text
	}
	short := table("x", "3")
	root := folder(t, map[string][]byte{"1.csv": short, "2.csv": short, "t.csv.gz": packed(short), "gaps.csv": table("x", ""),
		"unlabeled.csv": append(table("x", "3"), strings.Repeat("1,2,x,\n", 3000)...),
		"long.csv":      table(`"`+strings.Repeat("some words\n", 9)+`"`, "3"), "t.parquet": tableFile(t, "same-v2.parquet")})

	for train, options := range map[string]map[string]any{
		"1.csv": nil, "?.csv": nil, "t.csv.gz": nil, "long.csv": nil, "gaps.csv": {"missing": "drop"},
		"unlabeled.csv": {"missing": "median"},
		"2.csv":         {"inputs": map[string]any{"x": []any{"a"}}},
		"t.parquet":     {"missing": "mean", "columns": map[string]any{"count": "number", "price": "number", "city": "ignore", "member": "ignore", "day": "ignore"}},
	} {
		section := map[string]any{"format": "csv", "train": train, "target": "y", "columns": map[string]any{"note": "ignore"}}
		maps.Copy(section, options)
		spec, m, _ := build(t, section, root)
		got, err := TableBytes(t.Context(), spec, root)
		if size := m.Records * m.RecordBytes(); err != nil || got < size*9/10 || got > size*101/100 {
			t.Errorf("%s: estimated %d bytes of %d: %v", train, got, size, err)
		}

		spec.Train.Take = 1
		if got, _ := TableBytes(t.Context(), spec, root); got != 0 {
			t.Errorf("%s: estimated %d bytes for one row", train, got)
		}
	}
}
