package dataset

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A table is the same whether it is written as CSV or JSON, in any of its forms.
func TestTablesAsJSON(t *testing.T) {
	records := []string{`{"area": 100, "where": "north", "age": 10, "price": 1000}`, `{"area": 200, "where": "south, far", "age": 20, "price": "3000"}`,
		`{"area": 300.0, "where": "north", "age": null, "price": 2000}`}
	lists := `[["area", "where", "age", "price"], [100, "north", 10, 1000], [200, "south, far", 20, 3000], [300, "north", null, 2000]]`
	root := writeFiles(t, map[string][]byte{"houses.csv": []byte(houses), "houses.jsonl": []byte(strings.Join(records, "\n")),
		"list.json": []byte("[\n" + strings.Join(records, ",\n") + "\n]\n"), "lists.json": []byte(lists),
		"both.json": []byte(`{"test": [[1]], "train": ` + lists + `}`)})
	spec, m, _ := build(t, csvSection, root)
	want := all(t, open(t, spec, root, m, ""))
	for _, file := range []string{"houses.jsonl", "list.json", "lists.json", "both.json"} {
		spec, m, _ := build(t, with(csvSection, map[string]any{"train": file}), root)
		if diff := cmp.Diff(want, all(t, open(t, spec, root, m, ""))); diff != "" {
			t.Errorf("%s (-CSV +JSON):\n%s", file, diff)
		}
	}
}

// What is wrong with a record is said with its line, or its number if records have no lines.
func TestBadJSON(t *testing.T) {
	good := `{"area": 1, "where": "north", "age": 10, "price": 1000}`
	for text, want := range map[string]string{
		good + "\n" + `{"area": "big", "where": "north", "price": 1}`:     `t.json: line 2: column "area": "big" is not a number`,
		good + "\n" + `{"area": 1,`:                                       "t.json: line 2: is not valid JSON; correct it",
		"[" + good + `, {"area": "1,5", "where": "north", "price": 1}]`:   `t.json: record 1: column "area": "1,5"`,
		"[\n" + good + ",\n{\"area\": None}]":                             "t.json: is not valid JSON: line 3: invalid character 'N'",
		"[" + good + ",\n{\"where\": \"Köln, K\xf6ln, Düren, Münster\"}]": "t.json: is not valid JSON: line 2 is not UTF-8",
		`{"a": [` + good + `], "b": [[1]]}`:                               "t.json: has several lists of records (a, b), and none is called train",
		`[{"area": 1, "where": "north", "age": 1, "cost": 1}]`:            `t.json has no column "price"; its columns are area, where, age, cost`,
	} {
		root := writeFiles(t, map[string][]byte{"t.json": []byte(text)})
		_, _, err := Build(t.Context(), decodeSpec(t, with(csvSection, map[string]any{"train": "t.json"})), root)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngives %v\nwant %s", text, err, want)
		}
	}
}

// Classes of a test set may end in a full stop that the training set does not have, but not
// if it tells two classes apart.
func TestClassesWithAFullStop(t *testing.T) {
	section := map[string]any{"format": "csv", "train": "a.csv", "test": "b.csv", "target": "income", "columns": map[string]any{"income": "category"}}
	for train, want := range map[string][]int32{"age,income\n30,<=50K\n40,>50K\n": {1, 0}, "age,income\n30,<=50K\n40,>50K\n50,>50K.\n": {2, 0},
		"age,income\n30,<=50K.\n40,>50K.\n": {1, 0}} {
		root := writeFiles(t, map[string][]byte{"a.csv": []byte(train), "b.csv": []byte("age,income\n41,>50K.\n31,<=50K.\n")})
		spec, _, test := build(t, section, root)
		if diff := cmp.Diff(want, all(t, open(t, spec, root, test, "")).Targets[0].I32); diff != "" {
			t.Errorf("%s(-want +got):\n%s", train, diff)
		}
	}
}

func TestNaNIsMissingInChats(t *testing.T) {
	chats := func(input string) any {
		return tableData(t, "a.jsonl", `{"instruction": "a", "input": `+input+`, "output": "b"}`, Language{}).sequences(t)
	}
	if diff := cmp.Diff(chats("null"), chats("NaN")); diff != "" {
		t.Error(diff)
	}
}
