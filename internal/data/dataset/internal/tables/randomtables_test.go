package tables

import (
	"encoding/json"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

const randomDir = "../../testdata/random"

// Random tables of every common dtype give the values that went into pandas and polars, in every
// file format. make.py in randomDir writes them.
func TestRandomTablesOfPandasAndPolars(t *testing.T) {
	files, _ := filepath.Glob(randomDir + "/*-p*")
	if len(files) != 12 {
		t.Fatalf("%d files", len(files))
	}
	for _, file := range files {
		name := filepath.Base(file)
		t.Run(name, func(t *testing.T) {
			seed, _, _ := strings.Cut(name, "-")
			var want map[string][]any
			if text, err := os.ReadFile(filepath.Join(randomDir, seed+".json")); err != nil || json.Unmarshal(text, &want) != nil {
				t.Fatal("cannot read the values", err)
			}
			o := CSV{Header: true, Quotes: true, sniff: true, Columns: map[string]string{}}
			for column := range want {
				excel, duration := strings.HasSuffix(name, ".xlsx"), strings.HasPrefix(column, "duration_")
				switch {
				case excel && column == "time_zoned", duration && (excel || strings.HasSuffix(name, "polars.csv")):
					delete(want, column) // the writer cannot store it
				case strings.HasPrefix(column, "word_"), strings.HasPrefix(column, "time_"):
					o.Columns[column] = core.ColCategory
				}
			}
			compareTable(t, name, WithDefaults(&o), want)
		})
	}
}

func compareTable(t *testing.T, name string, o *CSV, want map[string][]any) {
	rows, err := tablefile.Open(t.Context(), datafile.Dir{Root: randomDir}, tablefile.File{Field: "data.train", Name: name, Training: true}, ReadOptions(o), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	for err := rows.Next(); err != io.EOF; err = rows.Next() {
		if err != nil {
			t.Fatal(err)
		}
		for column, values := range want {
			at := slices.Index(rows.Names, column)
			if at < 0 {
				t.Fatalf("no column %s in %q", column, rows.Names)
			}
			if !sameValue(rows, at, values[rows.Number]) {
				t.Errorf("row %d, %s: read %q, want %v", rows.Number, column, rows.Field(at), values[rows.Number])
				delete(want, column)
			}
		}
	}
	if n := len(want["number_int8"]); rows.Number+1 != int64(n) {
		t.Errorf("%d rows, want %d", rows.Number+1, n)
	}
}

// sameValue reports whether a field of the current row is read as want, which is nil if it is missing.
func sameValue(rows *tablefile.Rows, at int, want any) bool {
	field := rows.Field(at)
	if missing := rows.Missing(at, field); missing || want == nil {
		return missing && want == nil
	}
	switch kind, _, _ := strings.Cut(rows.Names[at], "_"); kind {
	case "word":
		_, known := encoder.NewCategories([]string{want.(string)}).Find(field)
		return known
	case "time":
		var times cell.Times
		v, err := times.Read(field)
		return err == nil && times.Dates() && math.Abs(times.Value(v)-want.(float64)) < 1e-5
	case "single":
		v, err := rows.Parse(at, field)
		return err == nil && float32(v) == float32(want.(float64))
	}
	v, err := rows.Parse(at, field)
	return err == nil && v == want
}
