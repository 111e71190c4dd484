package serve

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// checkRecords fits an automatic job to a file, and checks that each of its records, given as JSON,
// gets one prediction in that file, in a file of its own and over HTTP.
func checkRecords(t *testing.T, dir, file, fields string, records []string) {
	spec, err := job.Decode("job.yaml", fmt.Appendf(nil, "{name: m, model: auto, data: {format: table, train: %s, %s}}", file, fields), nil)
	must(t, err)
	path := untrainedModel(t, spec, dir)
	m, err := model.Open(path, model.Options{Threads: 1})
	must(t, err)
	defer m.Close()

	values := func(predictions iter.Seq2[model.Prediction, error]) (all []float64) {
		for p, err := range predictions {
			must(t, err)
			all = append(all, p.Values...)
		}
		return all
	}
	want := values(m.PredictFile(t.Context(), filepath.Join(dir, file)))
	if len(want) != len(records) || slices.Min(want) == slices.Max(want) {
		t.Fatalf("%d records have the predictions %v", len(records), want)
	}

	s := start(t, path)
	for i, record := range records {
		alone := values(m.PredictInput(t.Context(), strings.NewReader(record), "one"))
		served := decoded[struct{ Predictions []struct{ Values []float64 } }](t, send(s, "/predict", record)).Predictions[0].Values
		if !slices.Equal(alone, want[i:i+1]) || !slices.Equal(served, alone) {
			t.Errorf("%s: %v in its file, %v alone, %v over HTTP", record, want[i], alone, served)
		}
	}
}

// jsonObject writes an object whose values are JSON already.
func jsonObject(members map[string]string) string {
	var parts []string
	for _, key := range slices.Sorted(maps.Keys(members)) {
		parts = append(parts, fmt.Sprintf("%q: %s", key, members[key]))
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// randomRecord returns a record with each type of column. A gap is an absent key, null or NaN.
func randomRecord(r *rand.Rand) map[string]string {
	record := map[string]string{
		"spend":  fmt.Sprintf("%.2f", 100*r.Float64()),
		"city":   fmt.Sprintf(`"town %c"`, 'a'+r.IntN(3)),
		"member": fmt.Sprint(r.IntN(2) == 0),
		"day":    fmt.Sprintf(`"2024-03-%02d"`, 1+r.IntN(28)),
		"review": fmt.Sprintf(`"it was w%d and w%d"`, r.IntN(3), r.IntN(3)),
		"tags":   fmt.Sprintf(`["t%d", "u%d"]`, r.IntN(3), r.IntN(2)),
		"place":  fmt.Sprintf("[%.2f, %.2f]", r.Float64(), r.Float64()),
		"coupon": fmt.Sprintf(`{"code%d": %d.5}`, r.IntN(2), r.IntN(20)),
		"items":  fmt.Sprintf(`[{"sku": "s%d"}]`, r.IntN(3)),
	}
	for _, key := range slices.Sorted(maps.Keys(record)) {
		switch r.IntN(10) {
		case 0, 1:
			delete(record, key)
		case 2:
			record[key] = "null"
		case 3:
			record[key] = "NaN"
		}
	}

	record["y"] = fmt.Sprintf("%.3f", r.Float64())
	return record
}

func TestRecordsOfJSONGetOnePredictionEverywhere(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var rows []map[string]string
	var records []string
	byID, byColumn := map[string]string{}, map[string]string{}
	for i := range 60 {
		rows = append(rows, randomRecord(r))
		records = append(records, jsonObject(rows[i]))
		byID[fmt.Sprintf("u%02d", i)] = records[i]
		maps.Copy(byColumn, rows[i]) // for its keys
	}
	for key := range byColumn {
		cells := map[string]string{}
		for i, row := range rows {
			cells[fmt.Sprintf("%02d", i)] = cmp.Or(row[key], "null")
		}
		byColumn[key] = jsonObject(cells)
	}

	keys := slices.Sorted(maps.Keys(byColumn))
	var complete, lists []string // the records of a frame have all keys
	for _, row := range rows {
		var values []string
		for _, key := range keys {
			row[key] = cmp.Or(row[key], "null")
			values = append(values, row[key])
		}
		complete = append(complete, jsonObject(row))
		lists = append(lists, "["+strings.Join(values, ", ")+"]")
	}

	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "parts"), 0o700))
	list := "[" + strings.Join(records, ",\n") + "]"
	for name, text := range map[string]string{
		"lines.jsonl":   strings.Join(records, "\n"),
		"list.json":     list,
		"wrapped.json":  `{"rows": ` + list + "}",
		"ids.json":      jsonObject(byID),
		"columns.json":  jsonObject(byColumn),
		"split.json":    fmt.Sprintf(`{"columns": ["%s"], "data": [%s]}`, strings.Join(keys, `", "`), strings.Join(lists, ", ")),
		"parts/1.json":  "[" + records[0] + "]",
		"parts/2.jsonl": strings.Join(records[1:58], "\n"),
		"parts/3.jsonl": strings.Join(records[58:], "\n"),
	} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}

	const fields = "target: y, columns: {review: text, tags: list, place: vector, items: list}"
	for _, name := range []string{"lines.jsonl", "list.json", "wrapped.json", "ids.json", "parts"} {
		t.Run(name, func(t *testing.T) { checkRecords(t, dir, name, fields, records) })
	}
	for _, name := range []string{"columns.json", "split.json"} {
		t.Run(name, func(t *testing.T) { checkRecords(t, dir, name, fields, complete) })
	}
}

func TestRecordsOfOtherFormatsGetOnePredictionEverywhere(t *testing.T) {
	const tables, nested = "../../data/dataset/testdata/tables", "../../data/dataset/testdata/nested"
	rows, err := csv.NewReader(strings.NewReader(read(t, tables+"/same.csv"))).ReadAll()
	must(t, err)

	var records []string
	for _, row := range rows[1:] {
		record := map[string]string{}
		for at, field := range row {
			if json.Valid([]byte(field)) {
				record[rows[0][at]] = field
			} else if field != "" {
				record[rows[0][at]] = fmt.Sprintf("%q", field)
			}
		}
		records = append(records, jsonObject(record))
	}

	const fields = "target: y, columns: {count: number, price: number, city: category, day: date}"
	for _, name := range []string{"same.csv", "same-pandas.csv.zst", "same-polars.parquet", "same-pandas.xlsx", "same-records.npy"} {
		t.Run(name, func(t *testing.T) { checkRecords(t, tables, name, fields, records) })
	}
	t.Run("structs of Parquet", func(t *testing.T) {
		checkRecords(t, nested, "t.parquet", "target: order.value", slices.Collect(strings.Lines(read(t, nested+"/t.jsonl"))))
	})
}
