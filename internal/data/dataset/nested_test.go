package dataset

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func profileSection(t *testing.T, section object, root string) *profile.Table {
	t.Helper()
	table, err := Profile(t.Context(), decodeSpec(t, section), root)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// requestOf returns the stream of JSON Lines that a server gets as records.
func requestOf(t *testing.T, spec Spec, m *shard.Manifest, lines string) *Stream {
	t.Helper()
	values, err := NewValues(spec, m)
	if err != nil {
		t.Fatal(err)
	}
	var records []any
	for line := range strings.Lines(lines) {
		records = append(records, json.RawMessage(line))
	}
	return values.Stream(records...)
}

// nestedFiles returns the same records in every format.
func nestedFiles(t *testing.T) map[string][]byte {
	files := map[string][]byte{}
	for _, name := range []string{"t.csv", "t.jsonl", "t.parquet"} {
		var err error
		if files[name], err = os.ReadFile("testdata/nested/" + name); err != nil {
			t.Fatal(err)
		}
	}
	var indented bytes.Buffer
	if err := json.Indent(&indented, []byte(asArray(t, string(files["t.jsonl"]))), "", "\t"); err != nil {
		t.Fatal(err)
	}
	files["t.json"] = indented.Bytes()
	return files
}

func TestNestedRecordsGiveEqualTensorsInEveryFormat(t *testing.T) {
	files := nestedFiles(t)
	root := writeFiles(t, files)
	train := func(name string) (Spec, *shard.Manifest, []string) {
		section := tableSection(object{"train": name, "target": "order.value", "columns": object{"seen": "text", "items": "list"}})
		table, inputs, columns := profileSection(t, section, root), object{}, ""
		for i, c := range table.Columns {
			if columns += c.Name + ":" + c.Type + " "; c.Task == "" {
				inputs[fmt.Sprint("x", i)] = c.Name
			}
		}
		spec, m, _ := build(t, with(with(section, table.Options()), object{"missing": "median", "missing_indicator": true, "inputs": inputs}), root)
		s, err := StreamSplit(spec, root, m)
		return spec, m, append(streamedRecords(t, s, err), columns)
	}
	same := func(what string, want, got []string) {
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s:\n%s", what, diff)
		}
	}
	spec, m, trained := train("t.csv")
	s, err := StreamRecords(spec, filepath.Join(root, "t.csv"), m)
	want := streamedRecords(t, s, err)
	for name := range files {
		_, _, got := train(name)
		same("training on "+name, trained, got)
		s, err := StreamRecords(spec, filepath.Join(root, name), m)
		same("new records in "+name, want, streamedRecords(t, s, err))
	}
	same("a request", want, streamedRecords(t, requestOf(t, spec, m, string(files["t.jsonl"])), nil))
	for i, line := range bytes.Split(files["t.jsonl"], []byte("\n"))[:12] {
		s, err := StreamInput(spec, bytes.NewReader(line), "one", m)
		same(string(line), want[i:i+1], streamedRecords(t, s, err))
	}
}

func TestWhichMembersAreColumns(t *testing.T) {
	const plain, sparse = `{"c": {"a": #, "b": {"d": 1}}, "y": #}`, `{"c": {"a": 1, "k#": 1, "l#": 1}, "y": #}`
	for _, c := range []struct {
		row           string
		rows          int
		job           object
		want, warning string
	}{
		{plain, 3, nil, "c.a c.b.d y", ""},
		{plain, 3, object{"rules": 4}, "c y", ""},
		{plain, 3, object{"columns": object{"c": "text"}}, "c y", ""},
		{plain, 3, object{"columns": object{"C": "ignore"}}, "C y", ""},
		{plain, 3, object{"columns": object{"c.b": "category"}}, "c.a c.b y", ""},
		{plain, 3, object{"columns": object{"c": "ignore", "c.b.d": "number"}}, "c c.b.d y", ""},
		{plain, 3, object{"target": "c"}, "c y", ""},
		{plain, 3, object{"test": object{"fraction": 0.3, "group": "c"}}, "c y", ""},
		{plain + "\n" + `{"c": [], "y": 1}`, 3, nil, "c.a c.b.d y", ""},
		{plain + "\n" + `{"c": 7, "y": 1}`, 3, nil, "c y", "both objects and other values"},
		{plain + "\n" + `{"c.a": 7, "y": 1}`, 3, nil, "c.a c.b.d y", "both a key with a dot"},
		{sparse, 60, nil, "c y", "many keys"},
		{sparse, 5100, nil, "c y", "many keys"},
		{sparse, 60, object{"target": "c.a"}, "y c.a", ""},
		{`{"y": #, "c": ` + strings.Repeat(`{"c":`, 200) + "1" + strings.Repeat("}", 201), 3, nil, "y c" + strings.Repeat(".c", 128), ""},
	} {
		text := rowsOf("", c.rows, func(i int) string { return strings.ReplaceAll(c.row, "#", fmt.Sprint(i)) })
		table := profileSection(t, tableSection(c.job), writeFiles(t, map[string][]byte{"t.csv": []byte(text)}))
		var names []string
		for _, column := range table.Columns {
			names = append(names, column.Name)
		}
		if got := strings.Join(names, " "); got != c.want || !strings.Contains(fmt.Sprint(table.Warnings), c.warning) {
			t.Errorf("%s with %v: %s, want %s; %v", c.row, c.job, got, c.want, table.Warnings)
		}
	}
}

func TestMembersOfNewRecords(t *testing.T) {
	root := writeTree(t, map[string]string{"t/1.jsonl": `[{"c": {"a": 1}, "y": 1}, {"c": {"a": 3}, "y": 2}]`, "t/2.jsonl": `{"c": null, "y": 2}`})
	spec, m, _ := build(t, tableSection(object{"train": "t", "missing": "mean", "normalise": "none"}), root)
	for record, want := range map[string]string{
		`{"c": {"a": 5}}`: "[5]", `{"c.a": 5}`: "[5]", `{"C": {"A": 5}}`: "[5]", `{"c.a": 5, "c": {"a": 6}}`: "[5]", `{"c": null}`: "[2]", `{"c": {"typo": 5}}`: "[2]",
	} {
		file, err := StreamInput(spec, strings.NewReader(record), "one", m)
		if err != nil {
			t.Fatal(err)
		}
		for i, s := range []*Stream{file, requestOf(t, spec, m, record)} {
			if got, warnings := streamedInputs(t, s); len(got) != 1 || got[0] != want || strings.Contains(warnings, "member") != strings.Contains(record, "typo") {
				t.Errorf("%s in stream %d: %v, want %s; %s", record, i, got, want, warnings)
			}
		}
	}
	if b, r := encodedValue(t, spec, m, object{"c": object{"a": 5}}); r.Err != nil || b.Inputs[0].F32[0] != 5 {
		t.Errorf("a Go value: %v, %v", b.Inputs, r.Err)
	}
	for _, record := range []object{{"c": 5}, {"d": nil}, {"c.a": object{"b": 1}}} {
		if _, r := encodedValue(t, spec, m, record); r.Err == nil {
			t.Errorf("%v is accepted", record)
		}
	}
}

func TestEveryTaskReadsMembers(t *testing.T) {
	const row = `{"s": {"date": "2024-01-%02d", "shop": "s%d", "item": "i%d", "amount": %d}}`
	write := func(header, format string) string {
		return writeTree(t, map[string]string{"t.csv": rowsOf(header, 56, func(i int) string { return fmt.Sprintf(format, 1+i/2, i%2, i%9, i*i%17) })})
	}
	flat, nested := write("s.date,s.shop,s.item,s.amount", "2024-01-%02d,s%d,i%d,%d"), write("", row)
	for name, section := range ledgerTasks() {
		for _, field := range []string{"target", "time", "by", "user", "item", "rating"} {
			if column, ok := section[field].(string); ok {
				section[field] = "s." + column
			}
		}
		if columns, ok := section["columns"].(object); ok {
			section["columns"] = object{}
			for column, kind := range columns {
				section["columns"].(object)["s."+column] = kind
			}
		}
		if test, ok := section["test"].(object); ok {
			test["time"] = "s.date"
		}
		t.Run(name, func(t *testing.T) { compareTask(t, section, flat, nested) })
	}
}

// A model of release 0.6 has edition 8.
func TestModelsOfEdition8KeepTheirReading(t *testing.T) {
	const records = `{"c": {"a": 1}, "n": "\\N", "l": [{"a":1}], "y": 1}` + "\n" + `{"c": {"a": 2}, "n": "x", "l": [], "y": 2}`
	job := object{"columns": object{"c": "category", "n": "category", "l": "list"}}
	_, m, _ := encodedTable(t, records, with(job, object{"rules": 4}))
	s, err := StreamInput(decodeSpec(t, tableSection(job)).TrainedBy(8), strings.NewReader(records), "new", m)
	if err != nil {
		t.Fatal(err)
	}
	if got, warnings := streamedInputs(t, s); fmt.Sprint(got) != "[[1 0 1 0 1] [0 1 0 1 0]]" || warnings != "[][]" {
		t.Errorf("%v, %s", got, warnings)
	}
}

func TestSpellingsOfObjectsGiveEqualTensors(t *testing.T) {
	write := func(value string) string {
		return writeTree(t, map[string]string{"t.csv": rowsOf("", 20, func(i int) string {
			return fmt.Sprintf(`{"c": %s, "y": %d}`, strings.ReplaceAll(value, "#", fmt.Sprint(i%4)), i*i%7)
		})})
	}
	for one, other := range map[string]string{
		`[{"a": #, "b": "x"}]`: `[{"b":"x","d":null,"a":#.0}]`,
		`{"b#": 1, "a": 2}`:    `[{"key": "b#", "value": 1}, {"key": "a", "value": 2}]`, // as Parquet gives a map
	} {
		for _, kind := range []string{"text", "category", "list"} {
			compareTask(t, tableSection(object{"columns": object{"c": kind}}), write(one), write(other))
		}
	}
}

// A DataFrame with dicts comes as JSON Lines, whose other cells are strings.
func TestDecimalCommasInJSONStrings(t *testing.T) {
	const records = `{"a": "1,250", "b": "1,250", "c": {"d": "1.000,5"}, "y": 1.250}` + "\n" + `{"a": "2,5", "b": "3", "c": {"d": "2"}, "y": 2}`
	job := object{"normalise": "none"}
	_, m, _ := encodedTable(t, records, job)
	for text, want := range map[string]string{
		records:                                "[[1.25 1250 1000.5] [2.5 3 2]]",
		`{"a": "1,250", "b": 1, "c.d": 1.250}`: "[[1.25 1 1.25]]",
	} {
		s, err := StreamInput(decodeSpec(t, tableSection(job)), strings.NewReader(text), "new", m)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := streamedInputs(t, s); fmt.Sprint(got) != want {
			t.Errorf("%s: %v, want %s", text, got, want)
		}
	}
}
