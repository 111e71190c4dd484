package dataset

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// jsonLines returns n copies of a record, each with its number in place of #.
func jsonLines(n int, record string) string {
	return rowsOf("", n, func(i int) string { return strings.ReplaceAll(record, "#", fmt.Sprint(i)) })
}

// inferredColumns describes the columns that a new job finds in a table, and returns its rules.
func inferredColumns(t *testing.T, root, name string) (columns []string, rules int) {
	t.Helper()
	section := tableSection(object{"train": name})
	rules = NeededRules(t.Context(), decodeSpec(t, section), root)
	section["rules"] = rules

	table := profileSection(t, section, root)
	for _, c := range table.Columns {
		columns = append(columns, fmt.Sprintln(strings.ToLower(c.Name), c.Type, c.Missing, c.Distinct))
	}
	build(t, with(with(section, table.Options()), object{"missing": "median"}), root)

	slices.Sort(columns)
	return columns, rules
}

func TestJSONFilesGiveTheColumnsOfTheirConcatenation(t *testing.T) {
	full := jsonLines(60, `{"age": #.5, "basket": {"total": #.25, "k#": null}, "y": #.5}`)
	for name, record := range map[string]string{
		"null":           `{"age": #.5, "basket": null, "y": #.5}`,
		"absent":         `{"age": #.5, "y": #.5}`,
		"another key":    `{"age": #.5, "tip": #.5, "y": #.5}`,
		"another member": `{"age": #.5, "basket": {"tax": #.5}, "y": #.5}`,
		"plain":          `{"age": #.5, "basket": "none yet", "y": #.5}`,
		"a map together": `{"age": #.5, "basket": {"m#": 1}, "y": #.5}`,
		"capitals":       `{"AGE": #.5, "Basket": {"Total": #.25}, "tip": #.5, "y": #.5}`,
	} {
		t.Run(name, func(t *testing.T) {
			part := jsonLines(60, record)
			root := writeTree(t, map[string]string{"all.jsonl": full + strings.ToLower(part),
				"first/1.jsonl": part, "first/2.jsonl": full, "last/1.jsonl": full, "last/2.jsonl": part})

			want, _ := inferredColumns(t, root, "all.jsonl")
			for _, folder := range []string{"first", "last"} {
				got, _ := inferredColumns(t, root, folder)
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("%s:\n%s", folder, diff)
				}
			}
		})
	}
}

func TestFoldersOfJSONByRules(t *testing.T) {
	root := writeTree(t, map[string]string{"t/1.json": `{"c": null, "y": 1}`, "t/2.json": `{"c": {"a": 2}, "y": 3}`,
		"odd/1.json": `{"c": 1, "y": 1}`, "odd/about.json": `{"license": "MIT"}`})
	for rules, want := range map[int][]string{0: {"c|y", "|1", `{"a": 2}|3`}, 6: {"c.a|y", "|1", "2|3"}} {
		if got, err := readTable(t, root, "t", CSV{Rules: rules}); err != nil || !slices.Equal(got, want) {
			t.Errorf("rules %d: %q, %v", rules, got, err)
		}
		if _, err := readTable(t, root, "odd", CSV{Rules: rules}); !strings.Contains(fmt.Sprint(err), `about.json: the table has no column "c"`) {
			t.Errorf("rules %d: a file of another table gives %v", rules, err)
		}
	}
}

func TestLayoutsThatRelease07CannotReadNeedRules6(t *testing.T) {
	for text, want := range map[string]int{
		`{"data": [{"a": 1, "y": 2}, {"a": 3, "y": 4}]}`:    5,
		`{"1": {"a": 1, "y": 2}, "2": {"a": 3, "y": 4}}`:    6,
		`{"a": {"0": 1, "1": 3}, "y": {"0": 2, "1": 4}}`:    6,
		`{"columns": ["a", "y"], "data": [[1, 2], [3, 4]]}`: 6,
	} {
		root := writeTree(t, map[string]string{"t.json": text})
		if columns, rules := inferredColumns(t, root, "t.json"); len(columns) != 2 || rules != want {
			t.Errorf("%s has rules %d and the columns %q, want rules %d", text, rules, columns, want)
		}
	}
}

func TestAMapOfMapsIsOneColumn(t *testing.T) {
	root := writeTree(t, map[string]string{"t.jsonl": rowsOf("", 200, func(i int) string {
		return fmt.Sprintf(`{"user": {"age": %d.5, "visits": {"shop%d": {"item%d": 1}}}, "y": %d}`, i, i%19, i%23, i%7)
	})})
	if columns, rules := inferredColumns(t, root, "t.jsonl"); len(columns) != 3 || rules != 6 {
		t.Errorf("rules %d give %q", rules, columns)
	}
	if old := profileSection(t, tableSection(object{"train": "t.jsonl"}), root); len(old.Columns) != 202 {
		t.Errorf("the default rules give %d columns", len(old.Columns))
	}
}

func TestLimitOnJSONColumns(t *testing.T) {
	wide := "{" + strings.ReplaceAll(jsonLines(10_000, `"k#": 1,`), "\n", "") + `"y": 1}` + "\n"
	root := writeTree(t, map[string]string{"sparse.jsonl": jsonLines(10_000, `{"k#": 1, "y": 1}`), "one.json": wide, "dense.jsonl": strings.Repeat(wide, 10)})
	for name, want := range map[string]int{"sparse.jsonl": 6, "one.json": 6, "dense.jsonl": 5} {
		if got := NeededRules(t.Context(), decodeSpec(t, tableSection(object{"train": name})), root); got != want {
			t.Errorf("%s needs rules %d, want %d", name, got, want)
		}
	}

	if _, err := readTable(t, root, "sparse.jsonl", CSV{Rules: 6}); !strings.Contains(fmt.Sprint(err), "10000 if most records lack") {
		t.Errorf("rules 6 give %v", err)
	}
	if _, err := readTable(t, root, "one.json", CSV{}); err != nil {
		t.Errorf("the default rules give %v", err)
	}
}

func TestAbsentKeysOfNewRecords(t *testing.T) {
	const training = `{"spend": 1, "coupon": 4, "y": 1}` + "\n" + `{"spend": 3, "y": 2}`
	fills := object{"missing": "mean", "normalise": "none"}
	flags := with(fills, object{"missing_indicator": true})
	for _, c := range []struct {
		job                   object
		record, want, warning string
	}{
		{flags, `{"spend": 3}`, "[3 4 1]", "[]"},
		{flags, `{"spend": 3, "request": 7}`, "[3 4 1]", "[]"},
		{flags, `{"spend": 3, "cuopon": 4}`, "[3 4 1]", `rename "cuopon"`},
		{flags, `{"coupon": 4}`, `has no column "spend"`, ""},
		{with(fills, object{"rules": 6}), `{"coupon": 4}`, `has no column "spend"`, ""},
		{with(fills, object{"rules": 6}), `{"spend": 3}`, "[3 4]", "[]"},
		{flags, `{"amount": 3, "coupon": 4}`, `has no column "spend"`, ""},
		{fills, `{"spend": 3}`, "[3 4]", `"coupon": its key is absent`},
		{fills, `{"spend": 3, "cuopon": 4}`, `has no column "coupon"`, ""},
		{fills, `{"other": 3}`, `has no column "spend"`, ""},
		{object{"missing": "drop"}, `{"spend": 3}`, `has no column "coupon"`, ""},
	} {
		spec, m, _ := encodedTable(t, training, c.job)
		got, warnings := streamedInputs(t, requestOf(t, spec, m, c.record))
		if !strings.Contains(got[0], c.want) || !strings.Contains(warnings, c.warning) {
			t.Errorf("the request %s with %v: %s, %s", c.record, c.job, got, warnings)
		}

		file, err := StreamInput(spec, strings.NewReader(c.record), "one", m)
		if err != nil {
			t.Fatal(err)
		}
		if c.warning == "" {
			got = []string{fmt.Sprint(file.Each(t.Context(), func(*Record) error { return nil }))}
		} else {
			got, warnings = streamedInputs(t, file)
		}
		if !strings.Contains(got[0], c.want) || !strings.Contains(warnings, c.warning) {
			t.Errorf("the file %s with %v: %s, %s", c.record, c.job, got, warnings)
		}
	}
}

func TestEmptyRecordOfOptionalKeys(t *testing.T) {
	const training = `{"spend": 1, "y": 1}` + "\n" + `{"tags": ["a"], "y": 2}`
	spec, m, _ := encodedTable(t, training, object{"rules": 6, "missing": "mean", "normalise": "none", "columns": object{"tags": "list"}})
	streams := []*Stream{requestOf(t, spec, m, "{}")}
	for _, text := range []string{"{}", "[{}]", "{}\n{ }"} {
		file, err := StreamInput(spec, strings.NewReader(text), "one", m)
		if err != nil {
			t.Fatal(err)
		}
		streams = append(streams, file)
	}

	for i, s := range streams {
		if got, warnings := streamedInputs(t, s); !strings.Contains(got[0], "[1 0]") || warnings != strings.Repeat("[]", len(got)) {
			t.Errorf("stream %d: %s, %s", i, got, warnings)
		}
	}
}

func TestGapsOfHeldOutRowsMakeAKeyOptional(t *testing.T) {
	const rows = 4
	for at := range rows {
		training := rowsOf("", rows, func(i int) string {
			if i == at {
				return fmt.Sprintf(`{"spend": %d, "y": %d}`, i, i)
			}
			return fmt.Sprintf(`{"spend": %d, "coupon": 4, "tags": ["a"], "y": %d}`, i, i)
		})
		spec, m, _ := encodedTable(t, training, object{
			"rules": 6, "missing": "mean", "normalise": "none", "columns": object{"tags": "list"}, "test": object{"fraction": 0.5},
		})

		got, warnings := streamedInputs(t, requestOf(t, spec, m, `{"spend": 1}`))
		if m.Records == rows || !strings.Contains(got[0], "[1 4 0]") || warnings != "[]" {
			t.Errorf("a gap in row %d, with %d training rows: %s, %s", at, m.Records, got, warnings)
		}
	}
}

func TestWarningOfManyObjectsIsShort(t *testing.T) {
	record := func(value string) string {
		return "{" + strings.ReplaceAll(jsonLines(100, `"k#": `+value+","), "\n", "") + `"y": 1}` + "\n"
	}
	root := writeTree(t, map[string]string{"t.jsonl": record(`{"a": 1}`) + record(`"none"`)})
	got := fmt.Sprint(profileSection(t, tableSection(object{"train": "t.jsonl"}), root).Warnings)
	if !strings.Contains(got, "k30 and 69 more") {
		t.Error(got)
	}
}

func TestMapsShareAWarning(t *testing.T) {
	root := writeTree(t, map[string]string{"t.jsonl": jsonLines(200, `{"a": {"k#": 1}, "b": {"k#": 1}, "c": {"k#": 1}, "y": #.5}`)})
	got := fmt.Sprint(profileSection(t, tableSection(object{"train": "t.jsonl"}), root).Warnings)
	if strings.Count(got, "has many keys") != 1 || !strings.Contains(got, "The same holds for b, c") {
		t.Error(got)
	}
}
