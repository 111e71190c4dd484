package dataset

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// drawnTable has the first columns of a, b, y. A row is nil if all of its values are missing.
type drawnTable struct {
	names []string
	rows  [][]string
}

// drawTable returns rows with distinct values of a. Some tables are long enough to be parsed in blocks.
func drawTable(random *rand.Rand, columns int) drawnTable {
	d := drawnTable{names: []string{"a", "b", "y"}[:columns]}
	n := []int{4, 12, 30, 30, 30, 6000}[random.IntN(6)]
	for i := range n {
		for i > 1 && random.IntN(5) == 0 || i == 0 && len(d.rows) < 3 && random.IntN(3) == 0 {
			d.rows = append(d.rows, nil)
		}
		d.rows = append(d.rows, []string{fmt.Sprint(10_001 + i), fmt.Sprint(50 + random.IntN(9)), fmt.Sprint(70 + random.IntN(9))}[:columns])
	}
	d.rows = append(d.rows, make([][]string, random.IntN(3))...)
	return d
}

// cells returns a row with missing in place of its missing values.
func (d drawnTable) cells(row []string, missing string) []string {
	if row == nil {
		return slices.Repeat([]string{missing}, len(d.names))
	}
	return row
}

// writtenTable is a table in some format.
type writtenTable struct {
	data    []byte
	lines   int   // up to the last that is not empty, without the header
	places  []int // the line of each row that is a new record; 0 if the format has none
	warning bool  // a line after the header is not such a row
}

// sequence returns the places of rows that follow each other from a line on.
func sequence(first, rows int) (places []int) {
	for i := range rows {
		places = append(places, first+i)
	}
	return places
}

// filledRows counts the rows up to the last that has values.
func (d drawnTable) filledRows() (n int) {
	for n = len(d.rows); d.rows[n-1] == nil; {
		n--
	}
	return n
}

// asText writes CSV with a title, empty lines and repeated headers. last ends the last line.
func (d drawnTable) asText(random *rand.Rand, separator, end, last string) (w writtenTable) {
	header := strings.Join(d.names, separator)
	lines := []string{header}
	if len(d.names) > 1 && random.IntN(2) == 0 {
		lines = []string{"Report", "", header}
	}
	for i, row := range d.rows {
		if extra := random.IntN(40); len(d.names) > 1 && extra < 2 && i < d.filledRows() {
			lines, w.warning = append(lines, []string{"", header}[extra]), true
		}
		if lines = append(lines, strings.Join(d.cells(row, ""), separator)); i < d.filledRows() {
			w.places = append(w.places, len(lines))
		}
	}
	w.warning = w.warning || len(d.names) > 1 && d.filledRows() < len(d.rows)
	w.data, w.lines = []byte(strings.Join(lines, end)+last), len(lines)-1
	return w
}

func (d drawnTable) asJSON(random *rand.Rand, asLines bool) (w writtenTable) {
	var lines []string
	for _, row := range d.rows {
		if asLines && random.IntN(40) == 0 {
			lines, w.warning = append(lines, ""), true
		}
		var members []string
		for at, value := range d.cells(row, "null") {
			members = append(members, fmt.Sprintf("%q: %s", d.names[at], value))
		}
		if row == nil && random.IntN(2) == 0 {
			members = nil
		}
		lines = append(lines, "{"+strings.Join(members, ", ")+"}")
		w.places = append(w.places, len(lines))
	}
	if w.data, w.lines = []byte(strings.Join(lines, "\n")+"\n"), len(lines); !asLines {
		w.data, w.places = []byte("["+strings.Join(lines, ",\n")+"]"), make([]int, len(lines))
	}
	return w
}

func (d drawnTable) asParquet(*rand.Rand) writtenTable {
	var columns []parquetfile.Column
	for _, name := range d.names {
		columns = append(columns, parquetfile.Column{Name: name, Type: parquetfile.TypeOf([]string{"1"})})
	}
	var file bytes.Buffer
	w, _ := parquetfile.NewWriter(&file, columns) // reading reports any error
	for _, row := range d.rows {
		_ = w.Write(d.cells(row, ""))
	}
	_ = w.Close()
	return writtenTable{data: file.Bytes(), lines: len(d.rows), places: sequence(1, len(d.rows))}
}

func (d drawnTable) asArray(*rand.Rand) writtenTable {
	header := fmt.Sprintf("{'descr': [('%s', '<f8')], 'fortran_order': False, 'shape': (%d,), }\n", strings.Join(d.names, "', '<f8'), ('"), len(d.rows))
	data := append(binary.LittleEndian.AppendUint16([]byte("\x93NUMPY\x01\x00"), uint16(len(header))), header...)
	for _, row := range d.rows {
		for _, field := range d.cells(row, "NaN") {
			v, _ := strconv.ParseFloat(field, 64)
			data = binary.LittleEndian.AppendUint64(data, math.Float64bits(v))
		}
	}
	return writtenTable{data: data, lines: len(d.rows), places: sequence(1, len(d.rows))}
}

// asSheet writes a workbook, in which empty rows at the end do not exist.
func (d drawnTable) asSheet(random *rand.Rand) writtenTable {
	rows := []string{"'" + strings.Join(d.names, "|'")}
	if len(d.names) > 1 && random.IntN(2) == 0 {
		rows = []string{"", "'Report", "", "", rows[0]}
	}
	places := sequence(len(rows)+1, d.filledRows())
	for _, row := range d.rows[:d.filledRows()] {
		rows = append(rows, strings.Join(row, "|"))
	}
	return writtenTable{data: []byte(workbookOf(rows, "")), lines: len(rows) - 1, places: places}
}

func tableWriters() map[string]func(drawnTable, *rand.Rand) writtenTable {
	return map[string]func(drawnTable, *rand.Rand) writtenTable{
		"lf.csv":    func(d drawnTable, r *rand.Rand) writtenTable { return d.asText(r, ",", "\n", "\n") },
		"crlf.csv":  func(d drawnTable, r *rand.Rand) writtenTable { return d.asText(r, ";", "\r\n", "") },
		"cr.csv":    func(d drawnTable, r *rand.Rand) writtenTable { return d.asText(r, ",", "\r", "\n") },
		"t.tsv":     func(d drawnTable, r *rand.Rand) writtenTable { return d.asText(r, "\t", "\n", "\n") },
		"t.jsonl":   func(d drawnTable, r *rand.Rand) writtenTable { return d.asJSON(r, true) },
		"t.json":    func(d drawnTable, r *rand.Rand) writtenTable { return d.asJSON(r, false) },
		"t.parquet": drawnTable.asParquet, "t.npy": drawnTable.asArray, "t.xlsx": drawnTable.asSheet,
	}
}

func TestEveryLineIsARecordOrHasAReason(t *testing.T) {
	t.Parallel()
	for name, write := range tableWriters() {
		for seed := range tier.Below(tier.CI, 4, tier.Pick(12, 200)) {
			random := rand.New(rand.NewPCG(2, uint64(seed)))
			d := drawTable(random, 3)
			w := write(d, random)
			spec := decodeSpec(t, object{"format": "table", "train": name, "target": "y", "missing": []string{"mean", "drop"}[seed%2], "test": object{"fraction": 0.5}})
			_, seen, err := Inspect(t.Context(), spec, writeFiles(t, map[string][]byte{name: w.data}))
			if err != nil {
				t.Fatalf("%s, seed %d: %v", name, seed, err)
			}
			records := seen.Train.Records + seen.Test.Records
			for _, p := range seen.Parts() { // each counts the lines of the whole file, and the rows that it drops
				lines := records
				for _, s := range slices.Concat(seen.Train.Skipped, seen.Test.Skipped) {
					if strings.HasPrefix(s.Reason, "without") {
						lines += s.Count
					}
				}
				for _, s := range p.Skipped {
					if !strings.HasPrefix(s.Reason, "without") {
						lines += s.Count
					}
				}
				if filled := len(slices.DeleteFunc(slices.Clone(d.rows), func(row []string) bool { return row == nil })); records != int64(filled) || lines != int64(w.lines) {
					t.Errorf("%s, seed %d: %d of %d records and %d of %d lines; left out: %v", name, seed, records, filled, lines, w.lines, p.Skipped)
				}
			}
		}
	}
}

// newRecordsOf lists the new records of a file as LINE:A, with ! after an error, and returns the warnings of its reader.
func newRecordsOf(t *testing.T, section object, name string, data []byte) (records []string, warnings string) {
	t.Helper()
	root := writeFiles(t, map[string][]byte{"t.csv": []byte("a,b,y\n1,5,2\n30000,90,7\n"), "new-" + name: data})
	spec, m, _ := build(t, with(object{"format": "table", "train": "t.csv", "target": "y"}, section), root)
	s, err := StreamRecords(spec, filepath.Join(root, "new-"+name), m)
	if err == nil {
		s.Keep = []string{"a"}
		err = s.Each(t.Context(), func(r *Record) error {
			if r.Number != int64(len(records)) {
				t.Errorf("%s: record %d has the number %d", name, len(records), r.Number)
			}
			records = append(records, fmt.Sprint(r.Line, ":", strings.TrimPrefix(strings.Join(r.Kept, ""), "NaN"), map[bool]string{true: "!"}[r.Err != nil]))
			for _, w := range r.Warnings {
				if w.Field == "records" {
					warnings += fmt.Sprintf("line %d: %s\n", w.Line, w.Message)
				}
			}
			return nil
		})
	}
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return records, warnings
}

func TestEveryNewRecordIsInItsPlace(t *testing.T) {
	t.Parallel()
	for name, write := range tableWriters() {
		for seed := range tier.Below(tier.CI, 3, tier.Pick(18, 200)) {
			random := rand.New(rand.NewPCG(3, uint64(seed)))
			d, missing := drawTable(random, 1+seed%3), []string{"mean", "drop"}[seed%2]
			w, section := write(d, random), object{"missing": missing, "rules": 1 + random.IntN(3)}
			if len(d.names) == 1 {
				section["columns"] = object{"b": "ignore"}
			}
			var want []string
			for i, line := range w.places {
				want = append(want, fmt.Sprint(line, ":", d.cells(d.rows[i], map[string]string{"drop": "!"}[missing])[0]))
			}
			got, warnings := newRecordsOf(t, section, name, w.data)
			if !slices.Equal(got, want) || (warnings != "") != w.warning {
				t.Errorf("%s, seed %d: got %.400s with the warnings %q, want %.400s", name, seed, fmt.Sprint(got), warnings, fmt.Sprint(want))
			}
		}
	}
}

func TestLinesOfNewRecords(t *testing.T) {
	for _, c := range []struct{ text, records, warning string }{
		{"a,b\n1,5\n-,-\n2,6\n", "2:1 3:- 4:2", ""},
		{"a,b\n1,5\n---,---\n2,6\n--,--\n3,7\n", "2:1 3:---! 4:2 5:-- 6:3", ""},
		{"a,b\n---,---\n1,5\n", "3:1", "line 2: border lines of the table are skipped and get no prediction"},
		{"a,b\r1,5\r\n2,6\n3,7\r4,8\n", "2:1 3:2 4:3 5:4", ""},
		{"|a|b|\n|-|---|\n|1|5|\n| | |\n|2|6|\n", "3:1 4: 5:2", ""},
		{"a,b\n1,5\n2,6\nTotal,11\n", "2:1 3:2", `line 4: the last row begins with "Total"`},
		{"a,b\n1,5\nx,6\n,\n", "2:1 3:x!", "line 4: the empty rows from here to the end of the file get no prediction"},
		{"a,b,c\n1,5,\"x\n2,6,y\n,,\n3,7,z\n", "2:! 3:2 4: 5:3", ""},
		{"a,b,c\n1,5,\"x\n2,6,y\n3,7,\"z\"\n4,8,z\n", "2:! 3:2 4:3 5:4", ""},
		{"a\tc\tb\n1\t\"x\t5\n2\ty\t6\n3\t24\"\t7\n4\tz\t8\n", "2:1 5:4", "line 2: a quotation mark joins the 3 lines up to line 4"},
		{"a,b,c\n1,5,\"x\ny, z, or w\"\n", "2:1", ""},
	} {
		records, warnings := newRecordsOf(t, object{"missing": "mean"}, "t.csv", []byte(c.text))
		if got := strings.Join(records, " "); got != c.records || !strings.HasPrefix(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%q: got %s with the warnings %q", c.text, got, warnings)
		}
	}
}

func TestAProfileLosesNoRowsSilently(t *testing.T) {
	rows := func(n int, format string) (text string) {
		for i := range n {
			text += fmt.Sprintf(format, 500+i%7)
		}
		return text
	}
	for text, want := range map[string]string{
		"k,y\n" + rows(3, "p,%d\n") + rows(9, "p,%d,check\n"):                                         `k 12 [] [{ t.csv: line 5: "check" is ignored`,
		"k,y\n" + rows(12, "p,%d,\n"):                                                                 "k 12 [] []",
		"Sales\nk,y\n" + rows(2, "p,%d\n") + rows(10, "p,%d,\n"):                                      "k 12 [1 above the names of the columns, in line 1] []",
		"k,y\n" + rows(12, "p%d,two words,\n"):                                                        "k 12 [] [",
		"Sales,draft\nk,x,y,z\n" + rows(12, "p,1,%d,2\n"):                                             "k 12 [1 above the names of the columns, in line 1] []",
		"k,y\n" + rows(7, "p,%d,4,5\n"):                                                               `p 6 [1 above the names of the columns, in line 1] [{ t.csv: the row that begins with "p" is read as the header, which leaves out`,
		"k,y\r" + rows(11, "p,%d\r") + "q,1\n":                                                        "k 12 [] []",
		"k,y\r\"two\nlines\",1\r" + rows(11, "p,%d\r"):                                                "k 12 [] []",
		"k\r\ty\r\n" + rows(12, "p\r\t%d\r\n"):                                                        "k 12 [] []",
		"k,y\n\"best,1\n" + rows(4, "p,%d\n") + "24\",2\n" + rows(6, "p,%d\n"):                        "k 7 [] [{ t.csv: line 2: a quotation mark joins the 6 lines up to line 7",
		"y,k\n" + rows(3, "%d,\"one\ntwo\"\n") + "1,\"one\n2, 3\"\n" + rows(8, "%d,\"p, q and r\"\n"): "y 12 [] []",
	} {
		p, err := Profile(t.Context(), decodeSpec(t, object{"format": "table", "train": "t.csv", "columns": object{}}), writeTree(t, map[string]string{"t.csv": text}))
		if err != nil {
			t.Errorf("%q: %v", text, err)
		} else if got := fmt.Sprint(p.Columns[0].Name, " ", p.Rows, " ", p.Skipped, " ", p.Warnings); !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestRowsThatAreTooLongGetARemedy(t *testing.T) {
	for text, want := range map[string]string{
		"k,y\nMazda,1,2\nFiat,3,4\nFord,5,6\n":                 "line 2: the row has 3 fields, but the table has 2 columns",
		",time,y\n0,May,3:14,18\n1,May,3:15,\n2,May,3:16,19\n": "add the missing column name to the header, for example for a column",
		"k,y\r\np,1\r\np,2\rp,3\r\np,4\r\n":                    "line 3: the row has 3 fields, but the table has 2 columns; the file mixes line endings",
	} {
		_, err := Profile(t.Context(), decodeSpec(t, object{"format": "table", "train": "t.csv", "columns": object{}}), writeTree(t, map[string]string{"t.csv": text}))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}
