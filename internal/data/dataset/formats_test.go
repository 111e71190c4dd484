package dataset

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
)

const tablesDir = "testdata/tables"

func tableFile(tb testing.TB, name string) []byte {
	tb.Helper()
	data, err := os.ReadFile(filepath.Join(tablesDir, name))
	if err != nil {
		tb.Fatal(err)
	}
	return data
}

func zstdPacked(data []byte) []byte {
	z, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1)) // the option is valid
	return z.EncodeAll(data, nil)
}

func writeTree(tb testing.TB, files map[string]string) string {
	tb.Helper()
	dir := tb.TempDir()
	for name, text := range files {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			tb.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			tb.Fatal(err)
		}
	}
	return dir
}

// readTable returns the names and the rows of a table, with | between fields, and then its notes.
func readTable(tb testing.TB, root, name string, o CSV) (lines []string, err error) {
	o.Header, o.Quotes = o.Names == nil, true
	rows, err := tablefile.Open(tb.Context(), datafile.Dir{Root: root}, tablefile.File{Field: "data.train", Name: name, Training: true}, tables.ReadOptions(tables.WithDefaults(&o)), tables.NamedColumns(&o))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	lines = append(lines, strings.Join(rows.Names, "|"))
	for err := rows.Next(); err != io.EOF && len(lines) < 1000; err = rows.Next() {
		if err != nil {
			return lines, err
		}
		lines = append(lines, strings.Join(rows.Fields(), "|"))
	}
	for _, n := range rows.Notes {
		lines = append(lines, fmt.Sprintf("%s:%d: %s", n.File, n.Line, n.Message))
	}
	return lines, nil
}

func TestEveryFormatGivesTheSameRecords(t *testing.T) {
	names, _ := filepath.Glob(tablesDir + "/same-*")
	files := map[string][]byte{"same.csv": tableFile(t, "same.csv"), "parquet.zst": zstdPacked(tableFile(t, "same-v2.parquet")),
		"xlsx.gz": packed(tableFile(t, "same-report.xlsx")), "named.csv": tableFile(t, "same-polars.parquet")}
	for _, name := range names {
		files[filepath.Base(name)] = tableFile(t, filepath.Base(name))
	}
	if len(files) < 13 {
		t.Fatalf("only %d files", len(files))
	}
	root := writeFiles(t, files)
	section := map[string]any{"format": "csv", "train": "same.csv", "target": "y", "missing": "mean", "test": map[string]any{"fraction": 0.5},
		"unknown": "zero", "columns": map[string]any{"city": "category", "day": "date"}}
	_, train, test := build(t, section, root)
	for name := range files {
		t.Run(name, func(t *testing.T) {
			_, gotTrain, gotTest := build(t, with(section, map[string]any{"format": "table", "train": name}), root)
			if diff := cmp.Diff([]any{train.Format, train.Shards, test.Shards}, []any{gotTrain.Format, gotTrain.Shards, gotTest.Shards}); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// A mistyped target must not hide the file's separator, or the error would list all columns as one.
func TestMissingColumnListsTheRealColumns(t *testing.T) {
	for _, header := range []string{"area;where;age;prize", `"area";"where";"age";"prize"`, "area\twhere\tage\tprize"} {
		root := writeFiles(t, map[string][]byte{"houses.csv": []byte(header + "\n")})
		_, _, err := Build(t.Context(), decodeSpec(t, csvSection), root)
		if want := `has no column "price"; did you mean "prize"?`; !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s gives %v, want %s", header, err, want)
		}
	}
}

func TestTypedValues(t *testing.T) {
	for name, want := range map[string][]string{
		"types.parquet": {
			"decimal|u64|u32|i8|half|zoned|date|time|null|uuid|binary|tags|nested|place.x|place.near|map",
			`-0.05|18446744073709551615|4294967295|-128|0.1|2024-07-01 00:00:00.5+00:00|1960-02-29|13:45:00||00000000-0000-0000-0000-000000000001|` +
				`data:application/octet-stream;base64,/wA=|["a", "b \"c\""]|[[1, null], [], null]|1.5|["p"]|[{"key": "k", "value": 1}, {"key": "l", "value": null}]`,
			"|0|0|0|||||||text|[]|[[2]]|||[]",
			"12345678901234567890.10||||-2|1969-12-31 22:59:59.25+00:00|2024-01-01|00:00:01|||||||[]|",
		},
		"types.xlsx": {"x|time|old|text|y", "0.3|13:45:00|1900-01-31|007|=A2*2", "1e-09||2024-02-29|two\nlines|#N/A",
			"types.xlsx:0: sheet \"Sheet\" is read; use `--set data.sheet=NAME` to read a different one. The sheets are Sheet, texts",
			"types.xlsx:0: 1 formula may not have been calculated; open the workbook in a spreadsheet program and save it"},
		"times.parquet": {"waits|trip.stops|trip.wait", "[90.5]|2|90.5"},
		"times.xlsx":    {"hour|wait", "2024-01-01 01:00:00|90.5"},
		"fortran.npy":   {"c1|c2|c3", "-3|-2|-1", "0|1|2", "3|4|5", "6|7|8"},
	} {
		got, err := readTable(t, tablesDir, name, CSV{})
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%s: %v\n%s", name, err, diff)
		}
	}
}

func TestRunsOfBooleans(t *testing.T) {
	want := []string{"odd"}
	for length := 1; length <= 40; length++ {
		want = append(want, slices.Repeat([]string{[]string{"False", "True"}[length%2]}, length)...)
	}
	got, err := readTable(t, tablesDir, "runs.parquet", CSV{})
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v\n%s", err, diff)
	}
}

func TestSheets(t *testing.T) {
	for _, c := range []struct {
		o    CSV
		want string
	}{
		{tables.Sniffing(CSV{}), "sheet \"Sales\" is read; use `--set data.sheet=NAME` to read a different one. The sheets are About, Sales"},
		{tables.Sniffing(CSV{}), "|count|price|city|member|day|y\n|-3000|1.125|Köln|True|2024-01-30 06:30:00|0\n"},
		{CSV{Sheet: "about"}, "Sales of 2024"},
		{CSV{Sheet: "Sale"}, `has no sheet "Sale"; its sheets are About, Sales`},
	} {
		lines, err := readTable(t, tablesDir, "same-report.xlsx", c.o)
		if got := fmt.Sprintln(strings.Join(lines, "\n"), err); !strings.Contains(got, c.want) {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestNumbersStoredAsText(t *testing.T) {
	_, train, _ := build(t, map[string]any{"format": "table", "train": "types.xlsx", "sheet": "texts", "target": "y"}, tablesDir)
	if x, y := train.Fit.Columns[0], train.Fit.Target[0]; x.Low != 0.5 || x.High != 1.125 || y.Low != 2.125 {
		t.Errorf("x is from %v to %v, and y from %v", x.Low, x.High, y.Low)
	}
}

func TestSeveralFilesAreOneTable(t *testing.T) {
	root := writeTree(t, map[string]string{
		"parts/2.csv": "x,y\n1,2\n", "parts/10.csv": "Y;x;z\n4,5;3;9\n", "parts/11.csv": "", "parts/_SUCCESS": "x", "parts/.2.csv.crc": "x", "parts/README.md": "x",
		"hive/year=2024/city=A%2FB/0.csv": "x,y\n1,2\n", "hive/year=2025/city=__HIVE_DEFAULT_PARTITION__/0.csv": "x,y\n3,4\n",
		"odd/a.csv": "x,y\n1,2\n", "odd/b.csv": "id,y\n1,2\n", "a[1].csv": "x,y\n5,6\n", "cat.csv": "\ufeffx,y\n1,2\n\ufeffx,y\n3,4\n",
	})
	parts := "x|y 1|2 3|4,5 parts/10.csv:0: column \"z\" is ignored, because parts/2.csv does not have it"
	for name, want := range map[string]string{
		"parts": parts, "parts/*.csv": parts, "p*/?.csv": "x|y 1|2", "a[1].csv": "x|y 5|6", "cat.csv": "x|y 1|2 3|4",
		"hive": "x|y|year|city 1|2|2024|A/B 3|4|2025|", "hive/year=2025/**/*.csv": "x|y|city 3|4|",
		"*.xlsx": "*.xlsx: no file matches this pattern; paths are relative to the data root, which defaults to the job file's directory",
	} {
		lines, err := readTable(t, root, name, CSV{Target: "y"})
		got := strings.Join(lines, " ")
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %s\nwant %s", name, got, want)
		}
	}
	const odd = `^odd/b\.csv: .*no column "x".* odd/a\.csv .* id, y\..*train-\*\.csv`
	if _, err := readTable(t, root, "odd", CSV{Target: "y"}); err == nil || !matches(odd, err.Error()) {
		t.Errorf("files with different columns: error %v, want a match of %s", err, odd)
	}
	spec, train, _ := build(t, map[string]any{"format": "table", "train": "parts/*.csv", "target": "y"}, root)
	if got := train.Fit.Target[0]; got.Low != 2 || got.High != 4.5 {
		t.Errorf("each file has its own notation, but the target is from %v to %v", got.Low, got.High)
	}
	files, err := spec.FilesBelow(t.Context(), root)
	if diff := cmp.Diff([]string{filepath.Join(root, "parts", "10.csv"), filepath.Join(root, "parts", "2.csv")}, files); diff != "" || err != nil {
		t.Errorf("files to upload: %v\n%s", err, diff)
	}
}

func TestFolderOfSplitsOrCopies(t *testing.T) {
	for names, warns := range map[string]bool{"test.csv train.csv": true, "train/0.csv valid/0.csv": true, "a.csv a.csv.gz": true, "a.csv a.tsv": true,
		"train-0.csv train-1.csv": false, "contest.csv latest.csv trains.csv values.csv": false, "a.001 a.002": false, "x/a.csv y/a.csv": false} {
		files := map[string]string{}
		for name := range strings.FieldsSeq(names) {
			files["test_data/"+name] = "x,y\n1,2\n"
		}
		lines, err := readTable(t, writeTree(t, files), "test_data", CSV{Target: "y"})
		if err != nil || strings.Contains(lines[len(lines)-1], "are read as one table") != warns {
			t.Errorf("%s: got %q, %v", names, lines, err)
		}
	}
}

// typedFiles returns a table with the columns x, of whole floats, and y as Parquet and as NumPy.
func typedFiles(t *testing.T) map[string][]byte {
	t.Helper()
	return map[string][]byte{"t.parquet": tableFile(t, "whole.parquet"), "t.npy": tableFile(t, "whole.npy")}
}

func TestWholeFloatsGiveTheFitOfTheirCSV(t *testing.T) {
	files := typedFiles(t)
	files["t.csv"] = []byte("x,y\n41.0,1\n-1.0,2\n")
	root := writeFiles(t, files)
	_, want, _ := build(t, tableSection(nil), root)
	for name := range files {
		if _, got, _ := build(t, tableSection(object{"train": name}), root); !cmp.Equal(want.Fit, got.Fit) {
			t.Errorf("%s: %s", name, cmp.Diff(want.Fit, got.Fit))
		}
		build(t, tableSection(object{"test": name, "columns": object{"x": "category"}}), root) // -1 is the category -1.0
	}
}

func TestTypedFilesKeepPercentages(t *testing.T) {
	files := typedFiles(t)
	files["t.csv"] = []byte("x,y\n15%,1\n20%,2\n")
	root := writeFiles(t, files)
	for _, changes := range []object{{"test": "t.parquet"}, {"test": "t.npy"}, {"train": "t.[cp]*"}} {
		if _, _, err := Build(t.Context(), decodeSpec(t, tableSection(changes)), root); err == nil || !strings.Contains(err.Error(), "has a different unit") {
			t.Errorf("%v: got %v", changes, err)
		}
	}
}

func TestRemarksAndTotals(t *testing.T) {
	o := CSV{Target: "y", Columns: map[string]string{"k": "category"}}
	for text, want := range map[string]string{
		"k,y\na,1\nb,2\nTotal,3\n,\n":          "k|y a|1 b|2 t.csv:4: the last row begins with \"Total\", and is left out as the sum of the others; use `--set data.totals=keep` if it is a record",
		"k,y\na,1\nb,2\nTotal,3\n,\nc,4\n":     "k|y a|1 b|2 Total|3 c|4",
		"k,y\na,1\nb,2\nTotal,7\n":             `k|y a|1 b|2 Total|7 t.csv:4: the last row begins with "Total" but is not the sum of the others, so it is kept as a record; remove it if it is a total`,
		"k,y,z\na,1,1\nb,2,1\nTotal,7,\n":      "k|y|z a|1|1 b|2|1 t.csv:4: the last row begins with \"Total\", and is left out as the sum of the others; use `--set data.totals=keep` if it is a record",
		"k;y\na;1,5\nb;1.000,5\nSumme;1.002\n": "k|y a|1,5 b|1.000,5 t.csv:4: the last row begins with \"Summe\", and is left out as the sum of the others; use `--set data.totals=keep` if it is a record",
		"k,y\nsum,1\nb,2\nsum,3\n":             "k|y sum|1 b|2 sum|3",
		"k,y\na,1\nb,2,check this\n":           `k|y a|1 b|2 t.csv:3: "check this" is ignored, like everything else after the last column`,
		"k,y,Notes\na,1\nb,2,late\n":           "k|y|Notes a|1| b|2|late t.csv:0: column \"Notes\" is ignored, because it seems to hold remarks; use `--set data.columns.Notes=text` to learn from it, or give it the type ignore to confirm",
		"k,y\na,1\nb,2,5\n":                    "line 3: the row has 3 fields",
		"y,k\n1,a\n2,Paris, France\n":          "line 3: the row has 3 fields",
		"y,k,x\n1,a,2\n2,b\n":                  "line 3: the row has 2 fields",
	} {
		lines, err := readTable(t, writeTree(t, map[string]string{"t.csv": text}), "t.csv", o)
		if got := strings.Join(lines, " "); err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %s, %v\nwant %s", text, got, err, want)
		}
	}
}

func TestCorruptAndOversizedTables(t *testing.T) {
	parquet, book, array := tableFile(t, "same-v2.parquet"), tableFile(t, "same-pandas.xlsx"), tableFile(t, "fortran.npy")
	bomb := bytes.Clone(book) // the central directory declares a sheet of 2 GiB
	copy(bomb[bytes.LastIndex(bomb, []byte("xl/worksheets/sheet1.xml"))-22:], "\x00\x00\x00\x80")
	for want, data := range map[string][]byte{
		"corrupt Parquet file (it has no footer)":                 parquet[:len(parquet)/2],
		"corrupt Parquet file":                                    []byte("PAR1\x15\x02\x19\xfc\xff\xff\xff\xff\x07\x09\x00\x00\x00PAR1"), // a list of 2^31 fields
		"corrupt Excel workbook":                                  book[:len(book)/2],
		"to 2048 MiB when it is decompressed, which is too large": bomb,
		"without a password":                                      []byte("\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1\x00\x00"),
		"pickled Python objects":                                  tableFile(t, "objects.npy"),
		"declares 99999999999 rows of 6 bytes":                    bytes.Replace(array, []byte("(4, 3), }          "), []byte("(99999999999, 3), }"), 1),
		"check whether the array is transposed":                   bytes.Replace(array, []byte("(4, 3), }          "), []byte("(4, 99999999999), }"), 1),
		"zstd file is incomplete":                                 tableFile(t, "same-pandas.csv.zst")[:100],
		"unpacks to more than 1032 times":                         []byte("\x28\xb5\x2f\xfd\x80\x00\x00\x00\x00\x80\x0b\x00\x00a"),
	} {
		_, err := readTable(t, writeFiles(t, map[string][]byte{"t": data}), "t", CSV{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// FuzzTypedTables checks that no file makes a reader panic, and that errors name the file.
func FuzzTypedTables(f *testing.F) {
	for _, name := range []string{"types.parquet", "same-v2.parquet", "same-int96.parquet", "same-lz4.parquet", "times.parquet", "types.xlsx", "same-records.npy", "fortran.npy", "same-pandas.csv.zst"} {
		f.Add(tableFile(f, name))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := readTable(t, writeFiles(t, map[string][]byte{"table": data}), "table", tables.Sniffing(CSV{})); err != nil && !strings.Contains(err.Error(), "table") {
			t.Error(err)
		}
	})
}

func TestParquetPeriodsAndMissingTextsAreNamed(t *testing.T) {
	const period, text = `column "month" has the pandas type period[M]`, `column "country": the text "NA" counts as missing`
	section := map[string]any{"format": "table", "train": "lookalikes.parquet", "target": "y", "missing": "mean", "columns": map[string]any{"country": "category"}}
	wantWarnings(t, section, tablesDir, period, text)
	wantWarnings(t, with(section, map[string]any{"missing_words": []any{""}}), tablesDir, period)
	wantWarnings(t, with(section, map[string]any{"columns": map[string]any{"country": "category", "month": "ignore"}}), tablesDir, text)
	wantWarnings(t, with(section, map[string]any{"columns": map[string]any{"country": "ignore"}}), tablesDir, period)
	table, err := Profile(t.Context(), decodeSpec(t, map[string]any{"format": "table", "train": "lookalikes.parquet", "target": "y"}), tablesDir)
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(table.Warnings); !strings.Contains(got, period) || strings.Count(got, text) != 1 {
		t.Errorf("the profile has the warnings %s", got)
	}
}
