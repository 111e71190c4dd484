package model

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding/charmap"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// saved describes how a table is written.
type saved struct {
	separator, decimal string
	header, legacy     bool // legacy is windows-1250 instead of UTF-8
}

// tableRow has the columns kg, price, town and y.
type tableRow struct {
	kg, price float64
	town      string
	y         int
}

func randomSaved(r *rand.Rand) saved {
	s := []saved{{separator: ",", decimal: "."}, {separator: ";", decimal: ","}, {separator: "\t", decimal: "."}, {separator: ";", decimal: "."}, {separator: "|", decimal: ","}}[r.IntN(5)]
	s.header, s.legacy = r.IntN(2) == 0, r.IntN(2) == 0
	return s
}

// randomRows favors numbers with three decimals, which look like thousands.
func randomRows(r *rand.Rand, n int) []tableRow {
	number := func() float64 {
		scale := []int{1, 10, 1000, 1000}[r.IntN(4)]
		return float64(scale+r.IntN(9*scale)) / float64(scale)
	}
	rows := make([]tableRow, n)
	for i := range rows {
		rows[i] = tableRow{number(), number(), []string{"Łódź", "Köln", "Ulm"}[(i+n)%3], r.IntN(500)}
	}
	return rows
}

func (s saved) write(t *testing.T, path string, rows []tableRow, target bool) {
	t.Helper()
	columns := 3
	if target {
		columns++
	}
	var lines []string
	if s.header {
		lines = append(lines, strings.Join([]string{"kg", "price", "town", "y"}[:columns], s.separator))
	}
	number := func(v float64) string { return strings.Replace(strconv.FormatFloat(v, 'f', -1, 64), ".", s.decimal, 1) }
	for _, row := range rows {
		lines = append(lines, strings.Join([]string{number(row.kg), number(row.price), row.town, strconv.Itoa(row.y)}[:columns], s.separator))
	}
	text, err := strings.Join(lines, "\n")+"\n", error(nil)
	if s.legacy {
		text, err = charmap.Windows1250.NewEncoder().String(text)
	}
	if err == nil {
		err = os.WriteFile(path, []byte(text), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// model fits a job to the rows as s saves them. Its weights are the seeded initial ones.
func (s saved) model(t *testing.T, dir string, rows []tableRow, sayDecimal bool) *Model {
	t.Helper()
	s.write(t, filepath.Join(dir, "train.csv"), rows, true)
	more := ""
	if !s.header {
		more += ", header: false, names: [kg, price, town, y]"
	}
	if s.legacy {
		more += ", encoding: windows-1250"
	}
	if sayDecimal {
		more += fmt.Sprintf(", decimal: %q", s.decimal)
	}
	spec, err := job.Reader{}.Decode("job.yaml", []byte("name: m\ndata: {format: csv, train: train.csv, target: y, columns: {town: category}"+more+
		"}\nmodel: [dense: 4, tanh, dense: 1]\nloss: mse\noptimizer: {adam: 0.01}\nepochs: 1\nglobal_batch: 16\n"), nil)
	if err != nil {
		t.Fatal(err)
	}
	data, err := dataset.BuildAll(t.Context(), spec.Data, dir)
	if err != nil {
		t.Fatal(err)
	}
	m, err := New(Parts{Job: spec, Data: data.Train}, Options{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return m
}

// A record's prediction is that of its values, whatever the other rows of its file are and however
// this file and the training file were saved. Only a number that its own dialect leaves ambiguous
// may be refused instead.
func TestPredictionDependsOnTheRecordAlone(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "new.csv")
	for seed := range tier.Below[uint64](tier.CI, 10, 40) {
		r := rand.New(rand.NewPCG(seed, 28))
		training, trained := randomRows(r, 30), randomSaved(r)
		reference := saved{separator: ",", decimal: ".", header: true}.model(t, dir, training, false)
		sayDecimal := seed%2 == 0
		m := trained.model(t, dir, training, sayDecimal)
		for range 8 {
			rows, s := randomRows(r, 1+r.IntN(3)), randomSaved(r)
			s.header, s.legacy = s.header || trained.header, s.legacy && trained.legacy // neither can be detected
			if sayDecimal && s.separator == trained.separator {
				s.decimal = trained.decimal // the job declares it for files with this separator
			}
			s.write(t, file, rows, r.IntN(2) == 0)
			conventional := s.separator+s.decimal == ",." || s.separator+s.decimal == ";,"
			n := 0
			for got, err := range m.PredictFile(t.Context(), file) {
				row := rows[n]
				if n++; err != nil {
					if conventional || !strings.Contains(err.Error(), "may be") {
						t.Fatalf("seed %d: trained on %+v, %v as %+v: %v", seed, trained, rows, s, err)
					}
					continue
				}
				want, err := reference.Predict(map[string]any{"kg": row.kg, "price": row.price, "town": row.town})
				if err != nil {
					t.Fatal(err)
				}
				if !cmp.Equal(got.Values, want[0].Values) {
					t.Fatalf("seed %d: trained on %+v, row %d of %v as %+v gives %v, want %v", seed, trained, n, rows, s, got.Values, want[0].Values)
				}
			}
			if n != len(rows) {
				t.Fatalf("seed %d: %d predictions for %v as %+v", seed, n, rows, s)
			}
		}
	}
}
