package provenance

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// table has a header and rows.
type table [][]string

func newTable(first, rows int) table {
	t := table{{"a", "b", "c", "town", "note", "y"}}
	for i := first; i < first+rows; i++ {
		t = append(t, []string{fmt.Sprint(i * 37 % 1009), fmt.Sprint(i * i % 911), fmt.Sprint(i * 71 % 499), []string{"Ulm", "Bonn", "Kiel"}[i%3], fmt.Sprint("n", i), []string{"no", "yes"}[i*i%7%2]})
	}
	return t
}

// edited returns a copy in which edit has changed each row, the header too.
func (t table) edited(edit func(i int, row []string) []string) (all table) {
	for i, row := range t {
		all = append(all, edit(i, slices.Clone(row)))
	}
	return all
}

func (t table) with(row, column int, value string) table {
	all := t.edited(func(_ int, row []string) []string { return row })
	all[row][column] = value
	return all
}

func (t table) without(column int) table {
	return t.edited(func(_ int, row []string) []string { return slices.Delete(row, column, column+1) })
}

func (t table) sorted() table {
	return append(t[:1:1], slices.SortedStableFunc(slices.Values(t[1:]), func(a, b []string) int { return cmp.Compare(a[0], b[0]) })...)
}

type files map[string]table

func (f files) write(t *testing.T) (root string) {
	root = t.TempDir()
	for name, rows := range f {
		var text strings.Builder
		for _, row := range rows {
			text.WriteString(strings.Join(row, ",") + "\n")
		}
		hubtest.Write(t, root, name, text.String())
	}
	return root
}

// verifier records a job with these fields of data, and returns a function that says how other files differ.
func verifier(t *testing.T, data string, trained files) func(files) string {
	spec, err := job.Decode("job.yaml", []byte("name: tiny\ndata: {format: table, train: train.csv, target: y, "+data+"}\n"+
		"model: [dense]\nloss: cross_entropy\noptimizer: sgd\nepochs: 1\nglobal_batch: 8"), nil)
	if err != nil {
		t.Fatal(err)
	}
	recorded, err := prepare.Outline(t.Context(), spec, trained.write(t))
	if err != nil {
		t.Fatal(err)
	}
	p, err := model.ProvenanceOf(recorded)
	if err != nil {
		t.Fatal(err)
	}

	return func(now files) string {
		root := now.write(t)
		spec, err := Job(job.Reader{}, p, Sources{Root: root})
		if err != nil {
			t.Fatal(err)
		}
		j, err := Locate(t.Context(), spec, root, p)
		if err != nil && !errors.As(err, new(*Unreadable)) {
			return "error: " + err.Error()
		} else if err != nil {
			return err.Error()
		}
		return strings.Join(Compare(j, p, &recorded.Train.Manifest.Fit), "\n")
	}
}

// checkLine requires one line that begins with want; "" requires no differences.
func checkLine(t *testing.T, change, got, want string) {
	t.Helper()
	if !strings.HasPrefix(got, want) || strings.Contains(got, "\n") || want == "" && got != "" {
		t.Errorf("%s:\ngot  %s\nwant %s", change, got, want)
	}
}

const someTypes = "columns: {town: category, note: ignore, y: category}"

func TestChangesOfATableWithHeldOutRows(t *testing.T) {
	rows := newTable(0, 200)
	differences := verifier(t, "splitter: 2, test: {fraction: 0.2}, validation: {fraction: 0.1}, columns: {a: number, b: number, c: number, town: category, note: ignore, y: category}", files{"train.csv": rows})
	inGrams := rows.edited(func(i int, row []string) []string {
		if i > 0 {
			row[1] += "000"
		}
		return row
	})
	withRemarks := rows.edited(func(i int, row []string) []string { return append(row, fmt.Sprint("remark", i)) })

	for _, c := range []struct {
		change string
		rows   table
		want   string
	}{
		{"none", rows, ""},
		{"rows added", newTable(0, 210), "data.train has 210 records, expected 200, including the held-out ones: 10 added"},
		{"rows removed", rows[:194], "data.train has 193 records, expected 200, including the held-out ones: 7 removed"},
		{"rows sorted", rows.sorted(), `data.train has as many records as expected, but its training rows have other statistics in the columns "a", "b", "c": the rows are in another order`},
		{"one number", rows.with(2, 1, "300"), `data.train probably has changed values in the column "b"`},
		{"one category", rows.with(2, 3, "Ulm"), "data.train has changed values, or"},
		{"a new class", rows.with(2, 5, "maybe"), `data.train has changed values: its target now has "maybe"`},
		{"another unit", inGrams, `data.train has changed values: the column "b" ranges from 1000 to 900000`},
		{"a word among numbers", rows.with(2, 1, "soon"), `data.train has the columns that the job expects, but cannot be read: data.train: renamed.csv: line 3: column "b"`},
		{"an ignored value", rows.with(2, 4, "other"), ""},
		{"an ignored column removed", rows.without(4), ""},
		{"an input removed", rows.without(1), `data.train lacks the column "b"`},
		{"the target removed", rows.without(5), `data.train lacks the column "y"`},
		{"a column renamed", rows.with(0, 1, "mass"), `data.train has the column "b" renamed to "mass"; apart from that, its records are the recorded ones`},
		{"a column replaced", rows.with(0, 1, "mass").with(2, 1, "300"), `data.train lacks the column "b", and has the column "mass", which the job does not name`},
		{"a column added", withRemarks, `data.train has the new column "remark0"; apart from that`},
		{"another table", table{{"p", "q"}, {"1", "2"}}, "error: found no file for data.train"},
	} {
		checkLine(t, c.change, differences(files{"renamed.csv": c.rows}), c.want)
	}
}

func TestChangesOfColumnsThatTheJobDoesNotName(t *testing.T) {
	rows := newTable(0, 200)
	differences := verifier(t, someTypes, files{"train.csv": rows})
	for _, c := range []struct {
		change string
		rows   table
		want   string
	}{
		{"removed", rows.without(1), `data.train lacks the column "b"`},
		{"renamed", rows.with(0, 1, "mass"), `data.train lacks the column "b", and has the new column "mass"`},
		{"added", rows.edited(func(i int, row []string) []string { return append(row, row[0]+"1") }), `data.train has the new column "a1"`},
		{"swapped", rows.edited(func(_ int, r []string) []string { return append([]string{r[1], r[0]}, r[2:]...) }), "data.train has its columns in another order"},
		{"a new category", rows.with(2, 3, "Jena"), `data.train has changed values: the column "town" now has "Jena"`},
		{"rows sorted", rows.sorted(), "data.train has as many records as expected, and its columns have the recorded statistics: the rows are in another order, or"},
	} {
		checkLine(t, c.change, differences(files{"train.csv": c.rows}), c.want)
	}
}

func TestIgnoredColumnThatDecidesTheSplitCounts(t *testing.T) {
	rows := newTable(0, 200)
	differences := verifier(t, "test: {fraction: 0.2, group: note}, "+someTypes, files{"train.csv": rows})
	checkLine(t, "removed", differences(files{"train.csv": rows.without(4)}), `data.train lacks the column "note"`)
}

func TestChangesOfSplitsWithTheirOwnFiles(t *testing.T) {
	train, test := newTable(0, 3000), newTable(3000, 50)
	differences := verifier(t, "test: test.csv, "+someTypes, files{"train.csv": train, "test.csv": test})
	for _, c := range []struct {
		change string
		now    files
		want   string
	}{
		{"no test file", files{"train.csv": train}, "error: found no file for data.test"},
		{"no training file", files{"test.csv": test}, "error: found no file for data.train"},
		{"a column that only the test file keeps", files{"train.csv": train.without(3), "test.csv": test}, `data.train lacks the column "town"`},
		{"an ignored column that only the test file keeps", files{"train.csv": train.without(4), "test.csv": test}, ""},
		{"sorted rows", files{"train.csv": train.sorted(), "test.csv": test},
			"data.train has as many records as expected, and its columns have the recorded statistics, but every shard differs: the rows are probably in another order"},
		{"a category", files{"train.csv": train.with(2, 3, "Ulm"), "test.csv": test}, "data.train differs in 1 of its"},
		{"a test value", files{"train.csv": train, "test.csv": test.with(2, 1, "5")}, "data.test has as many records as expected, but they are in another order or have other values"},
	} {
		checkLine(t, c.change, differences(c.now), c.want)
	}
}
